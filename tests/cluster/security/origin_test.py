"""Goal: a watch shows when each change was made and by whom, equally on every node.

Method: users write through a follower.  Live and past watches are read with HTTP and the client.
"""
import itertools
import json
import os
import subprocess
import time
from datetime import datetime, timezone

from accounts import APP, ROOT, add_app, ok, secured, watch
from harness import CLIENT, OVERHEAD, TIMEOUT, equal, wait_for


def changes(lines, count):
    return list(itertools.islice((line for line in lines if line["type"] != "progress"), count))


def authors(found):
    return [(c["type"], c["key"], c.get("user"), c.get("expired")) for c in found]


def client_watch(address, count, *arguments):
    return subprocess.run(
        [CLIENT, f"--server={address}", "--user=root",
         f"--timeout={TIMEOUT}s", "watch", "--from-revision=1", f"--count={count}", *arguments],
        env=os.environ | {"KVSTORE_PASSWORD": "root secret"}, capture_output=True, text=True,
        timeout=2 * TIMEOUT)


def utc(time_ms):
    moment = datetime.fromtimestamp(time_ms // 1000, timezone.utc)
    return f"{moment:%Y-%m-%dT%H:%M:%S}.{time_ms % 1000:03}Z"


def test_time_user_and_expiry_of_each_change():
    with secured(3, {"raft.election_timeout_ms": 3000 * OVERHEAD}) as cluster:
        node = cluster.followers()[0]
        app, address = node.using(authorization=APP), f"127.0.0.1:{node.http_port}"
        live = watch(node, ROOT, "origin=true&from_revision=1")
        equal(next(live)["type"], "progress")
        started_ms = time.time() * 1000
        lease = ok(app, "POST", "/leases", {"ttl": "1h"})["id"]
        ok(app, "PUT", f"/kv/app/a?lease={lease}", b"1")
        ok(node, "DELETE", f"/leases/{lease}")
        ok(app, "PUT", "/kv/app/b?ttl=100ms", b"2")
        found = changes(live, 4)
        equal(authors(found), [("put", "app/a", "app", None), ("delete", "app/a", "root", None),
                               ("put", "app/b", "app", None), ("delete", "app/b", None, True)])
        # Only the unit and the epoch are checked.
        assert all(abs(change["time_ms"] - started_ms) < 86_400_000 for change in found), found
        for member in cluster.nodes:
            equal(changes(watch(member, ROOT, "origin=true&from_revision=1"), 4), found)
        plain = changes(watch(node, ROOT, "from_revision=1"), 4)
        assert not any(c.keys() & {"time_ms", "user", "user_id", "expired"} for c in plain), plain
        lines = client_watch(address, 4, "--origin", "--format=json").stdout.splitlines()
        equal(list(map(json.loads, lines)), found)

        ok(node, "DELETE", "/auth/users/app")
        add_app(node)
        wait_for("the new user", lambda: app.http("PUT", "/api/v1/kv/app/c", b"3")[0] == 200)
        first, *_, last = later = changes(watch(node, ROOT, "origin=true&from_revision=1"), 5)
        equal((first.get("user"), first["user_id"]), (None, found[0]["user_id"]))
        assert last["user"] == "app" and last["user_id"] != first["user_id"], last
        deleted = f"(deleted user {first['user_id']})"
        lines = client_watch(address, 5, "--origin").stdout.splitlines()
        equal([line.split("  ")[1:3] for line in lines],
              [[utc(change["time_ms"]), author] for change, author
               in zip(later, [deleted, "root", deleted, "(expired)", "app"])])
        refused = client_watch(node.address, 1, "--origin", "--protocol=grpc")
        assert "use --protocol http" in refused.stderr, refused
