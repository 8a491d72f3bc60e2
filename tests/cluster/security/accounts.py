"""Clusters with users, and HTTP requests as these users."""
import contextlib
import json
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import TIMEOUT, Cluster, basic, equal, wait_for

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
    """Waits until the leader has heard from all members."""
    request = ("PUT", "/auth", {"state": state, "force": True})
    wait_for(f"auth to be {state}", lambda: outcome(node, node.authorization, *request) == "ok")


class Client:
    """One connection to the HTTP API.  `source` is the client's own address."""

    def __init__(self, node, authorization, source="127.0.0.1"):
        self.authorization = authorization
        self.connection = node.connect(node.http_port)
        self.connection.source_address = (source, 0)

    def start(self, method, path, body=None, headers=None):
        """Sends a request without waiting for the response."""
        headers = dict(headers or {})
        if self.authorization:
            headers["Authorization"] = self.authorization
        if isinstance(body, dict):
            body, headers["Content-Type"] = json.dumps(body), "application/json"
        self.connection.request(method, "/api/v1" + path, body, headers)

    def send(self, *request):
        self.start(*request)
        return self.receive()

    def receive(self):
        """Returns the status and the body, which is parsed if it is JSON."""
        self.response = self.connection.getresponse()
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
        client.start("GET", "/watch?" + query, None, {"Accept": "application/x-ndjson"})
        yield from map(json.loads, client.connection.getresponse())


class Load:
    """Calls each function repeatedly on its own thread.  Leaving the block raises their errors."""

    def __init__(self, functions):
        self.rounds, self._stopped = [0] * len(functions), False
        self._pool = ThreadPoolExecutor(len(functions))
        self._futures = [self._pool.submit(self._repeat, *item) for item in enumerate(functions)]

    def _repeat(self, index, function):
        while not self._stopped:
            function()
            self.rounds[index] += 1

    def wait(self, rounds=3):
        """Waits until every function has run this many more times."""
        wanted = [count + rounds for count in self.rounds]
        wait_for("the load", lambda: all(
            count >= goal or future.done()
            for count, goal, future in zip(self.rounds, wanted, self._futures)))

    def __enter__(self):
        return self

    def __exit__(self, error_type, *_):
        self._stopped = True
        self._pool.shutdown(wait=False)
        for future in self._futures if not error_type else []:
            future.result(2 * TIMEOUT)
