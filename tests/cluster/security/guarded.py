"""A node with auth on, and users with exactly the permissions that a test asks for."""
import contextlib
import itertools
import json

from harness import Cluster

ROOT_PASSWORD = "root's password"
ACCESS = ("read", "write", "grant")
CAPABILITIES = ("maintain", "members", "backup")


def call(client, method, path, body=None, headers=None):
    """Returns the status and the decoded body of a request below /api/v1."""
    status, text = client.http(method, "/api/v1" + path, body, headers)
    return status, json.loads(text)


def succeed(client, method, path, body=None, headers=None):
    status, document = call(client, method, path, body, headers)
    assert status < 300, (method, path, status, document)
    return document


class Guarded:
    """`root` and `anonymous` are clients of the first node, as returned by Node.using()."""

    def __init__(self, cluster):
        self.cluster, self.root = cluster, cluster[0]
        self.anonymous = self.root.using(authorization=None)
        self._numbers = itertools.count(1)
        self.ownerless_lease = succeed(self.root, "POST", "/leases", {"ttl": "1h"})["id"]
        succeed(self.root, "PUT", "/auth/roles/root", {})
        succeed(self.root, "PUT", "/auth/users/root", {"roles": ["root"], "password": ROOT_PASSWORD})
        cluster.use(authorization=self._service_key("root"))
        self.turn_on()

    def turn_on(self):
        succeed(self.root, "PUT", "/auth", {"state": "on", "force": True})

    def new_name(self):
        return f"name{next(self._numbers)}"

    def user(self, *permissions, capabilities=(), **fields):
        """Returns a client for a new user.  Its `user` is the name of the user and of its role."""
        name = self.new_name()
        succeed(self.root, "PUT", f"/auth/roles/{name}",
                {"permissions": permissions, "capabilities": capabilities})
        succeed(self.root, "PUT", f"/auth/users/{name}", {"roles": [name], **fields})
        client = self.root.using(authorization=self._service_key(name))
        client.user = name
        return client

    def _service_key(self, user):
        return "Bearer " + succeed(self.root, "POST", "/auth/keys", {"user": user})["key"]

    def state(self):
        """Returns a value that changes with the keys, leases, access rules and members.

        The state hash is of no use here: it includes the time of the newest log entry.
        """
        keys, status = succeed(self.root, "GET", "/kv?count_only"), self.root.status()
        return (keys["revision"], status["compacted_revision"],
                [lease["id"] for lease in succeed(self.root, "GET", "/leases")["leases"]],
                succeed(self.root, "GET", "/auth")["rules_revision"],
                [(member["address"], member["role"]) for member in status["members"]])


@contextlib.contextmanager
def guarded(settings=None, **arguments):
    with Cluster(settings={"auth.hash_cost": 1} | (settings or {}), **arguments) as cluster:
        yield Guarded(cluster)


def may(*access, **keys):
    """Returns a permission, as in may("read", prefix="app/")."""
    return {"access": access, **keys}
