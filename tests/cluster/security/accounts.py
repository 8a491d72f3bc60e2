"""Clusters with users, and HTTP requests as these users."""
import contextlib
import http.client
import json
import tempfile
from pathlib import Path

from harness import TIMEOUT, Cluster, basic, equal

ROOT = basic("root", "root secret")
APP = basic("app", "app secret")
APP_PERMISSION = {"prefix": "app/", "access": ["read", "write"]}
FAST_HASH = {"auth.hash_cost": 1}


@contextlib.contextmanager
def secured(size=1, settings=None, **arguments):
    """Returns a cluster with auth.required, root, and the user app.  Its requests are root's."""
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "root.password"
        file.touch(0o600)
        file.write_text("root secret\n")
        required = {"auth.required": True, "auth.root_password_file": str(file)}
        with Cluster(size, settings=required | FAST_HASH | (settings or {}), authorization=ROOT,
                     **arguments) as cluster:
            add_app(cluster[0])
            yield cluster


def add_app(node):
    ok(node, "PUT", "/auth/roles/app", {"permissions": [APP_PERMISSION]})
    ok(node, "PUT", "/auth/users/app", {"password": "app secret", "roles": ["app"]})


def add_root(node):
    ok(node, "PUT", "/auth/roles/root", {})
    ok(node, "PUT", "/auth/users/root", {"password": "root secret", "roles": ["root"]})


def set_state(node, state):
    ok(node, "PUT", "/auth", {"state": state, "force": True})


class Client:
    """One connection to the HTTP API.  `source` is the client's own address."""

    def __init__(self, node, authorization, source="127.0.0.1"):
        self.authorization = authorization
        self.connection = http.client.HTTPConnection("127.0.0.1", node.http_port, TIMEOUT,
                                                     (source, 0))

    def open(self, method, path, body=None, headers=None):
        """Returns the response without reading its body."""
        headers = dict(headers or {})
        if self.authorization:
            headers["Authorization"] = self.authorization
        if isinstance(body, dict):
            body, headers["Content-Type"] = json.dumps(body), "application/json"
        self.connection.request(method, "/api/v1" + path, body, headers)
        return self.connection.getresponse()

    def send(self, *request):
        """Returns the status and the body, which is parsed if it is JSON."""
        self.response = self.open(*request)
        body = self.response.read()
        is_json = self.response.getheader("Content-Type", "").startswith("application/json")
        return self.response.status, json.loads(body) if is_json and body else body

    def close(self):
        self.connection.close()


def send(node, authorization, *request, source="127.0.0.1"):
    with contextlib.closing(Client(node, authorization, source)) as client:
        return client.send(*request)


def outcome(node, authorization, *request, **options):
    """Returns "ok" or the error code."""
    status, body = send(node, authorization, *request, **options)
    return "ok" if status < 300 else body["error"]["code"]


def ok(node, *request):
    """Sends a request as the node's default user, and returns the body."""
    status, body = send(node, node.authorization, *request)
    assert status < 300, (request, status, body)
    return body


def login(node, user="app", password="app secret"):
    status, body = send(node, None, "POST", "/auth/login", {"user": user, "password": password})
    equal((status, body.get("error")), (200, None))
    return "Bearer " + body["token"]


def service_key(node, user="app", **fields):
    return "Bearer " + ok(node, "POST", "/auth/keys", {"user": user} | fields)["key"]


def watch(node, authorization, query):
    """Yields the lines of a watch.  The last one is the error, also if the watch is refused."""
    with contextlib.closing(Client(node, authorization)) as client:
        response = client.open("GET", "/watch?" + query, None, {"Accept": "application/x-ndjson"})
        yield from map(json.loads, response)
