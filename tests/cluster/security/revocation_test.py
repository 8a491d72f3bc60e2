"""Goal: after a revocation, its user writes nothing and sees nothing newer, whatever else fails.

Method: the user writes, reads and watches on all nodes.  Root revokes the permission during a
fault, and then writes a secret.  Everything that the user did or saw must be older than the secret.
"""
import contextlib
import http.client
import time
from functools import partial

from accounts import APP, APP_PERMISSION, ROOT, Load, login, outcome, secured, send, watch
from harness import wait_for

WRITE = ("PUT", "/kv/app/a", b"1")
SETTINGS = {"raft.trailing_entries": 0, "raft.trailing_bytes": 0}


def insist(cluster, *request):
    """Repeats a request of root until a node accepts it."""
    def attempt():
        for node in cluster.running():
            status, body = send(node, ROOT, *request)
            if status == 200:
                return body
    return wait_for(request[1], attempt)


class User:
    """Records the revisions that the user wrote or saw."""

    def __init__(self, authorization):
        self.authorization, self.revoked = authorization, False
        self.revisions = {"write": [], "read": [], "stale": [], "watch": []}

    def act(self, kind, node):
        time.sleep(0.005)
        with contextlib.suppress(OSError, http.client.HTTPException):
            self.revisions[kind] += getattr(self, kind)(node)

    def write(self, node):
        revoked = self.revoked
        status, body = send(node, self.authorization, *WRITE)
        assert not (revoked and status == 200), body
        return [body["revision"]] if status == 200 else []

    def read(self, node, consistency="linearizable"):
        revoked = self.revoked and consistency != "stale"
        status, body = send(node, self.authorization, "GET",
                            "/kv?prefix=app/&consistency=" + consistency)
        assert not (revoked and status == 200), body
        return [item["mod_revision"] for item in body["items"]] if status == 200 else []

    def stale(self, node):
        return self.read(node, "stale")

    def watch(self, node):
        """Starts in the past, so that it catches up before it follows the changes."""
        for line in watch(node, self.authorization, "prefix=app/&from_revision=1"):
            if line.get("type") == "put":
                self.revisions["watch"].append(line["revision"])
        return []


@contextlib.contextmanager
def revocation(cluster, authorization):
    """Runs the load.  The block calls the function that it gets, which revokes the permission."""
    insist(cluster, "POST", "/auth/roles/app/permissions", APP_PERMISSION)
    user, secret = User(authorization), []

    def revoke(then=lambda: None):
        insist(cluster, "PUT", "/auth/roles/app", {"permissions": []})
        user.revoked = True
        then()
        secret.append(insist(cluster, "PUT", "/kv/app/secret", b"secret")["revision"])

    with Load([partial(user.act, kind, node)
               for kind in user.revisions for node in cluster.nodes]) as load:
        wait_for("the load", lambda: all(len(seen) > 10 for seen in user.revisions.values()))
        yield revoke
        for node in cluster.nodes:
            wait_for("the denial",
                     lambda: outcome(node, authorization, *WRITE) == "permission_denied")
        load.wait(2)
    for kind, seen in user.revisions.items():
        assert max(seen) < secret[0], (kind, max(seen), secret)
    assert insist(cluster, "GET", "/kv/app/a")["mod_revision"] < secret[0]
    hashes = wait_for("all hashes", lambda: [
        body for body in [insist(cluster, "GET", "/admin/hash")] if body["complete"]])
    assert hashes[0]["agree"], hashes


def test_with_failovers():
    with secured(3) as cluster:
        token = login(cluster[0])
        with revocation(cluster, token) as revoke:
            revoke()
        with revocation(cluster, APP) as revoke:
            leader = cluster.leader()
            leader.pause()  # it resumes as a leader with old rules
            cluster.leader()
            revoke()
            leader.resume()
        with revocation(cluster, token) as revoke:
            leader = cluster.leader()
            revoke(then=leader.kill)
            leader.restart()


def test_with_a_snapshot_install_and_a_restart():
    with secured(3, SETTINGS) as cluster, revocation(cluster, login(cluster[0])) as revoke:
        behind = cluster.followers()[0]
        behind.stop()
        revoke()
        index = insist(cluster, "GET", "/cluster/status")["commit_index"]
        for node in cluster.running():
            node.restart()
        # A new leader keeps its log for a while, in case a member needs it.
        for node in cluster.running():
            wait_for("the compaction", lambda: send(
                node, ROOT, "POST", "/admin/snapshot")[1].get("first_index", 0) >= index)
        behind.restart()
        wait_for("the install", lambda: behind.metric("kvstore_snapshots_installed_total"))


def test_with_a_full_disk():
    with secured(3) as cluster, revocation(cluster, APP) as revoke:
        full = cluster.followers()[0]
        full.settings["limits.disk_reserve_bytes"] = 1 << 40
        full.restart()
        wait_for("a full disk", lambda: send(full, APP, *WRITE)[0] == 507)

        def free_space():
            wait_for("the denial", lambda: outcome(full, APP, *WRITE) == "permission_denied")
            del full.settings["limits.disk_reserve_bytes"]
            full.restart()

        revoke(then=free_space)
