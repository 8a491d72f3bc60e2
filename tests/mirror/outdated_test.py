"""Goal: a fenced cluster serves old keys only on request, and a standby without its mirror serves
no user whom the primary may have deleted.

Method: real clusters at the default settings, with the real mirror.
"""
import json
from concurrent.futures import ThreadPoolExecutor

from backup.agent import Agent
from cluster.security.accounts import watch
from harness import MIB, TIMEOUT, Cluster, basic, equal, fails, wait_for
from mirrors import (Mirror, as_root, await_copy, await_equal, client, copy_once, keys, mirror, ok, put, refusal,
                     request, status, turn_auth_on)

REPLACED = (409, "standby")


def fence(old: Cluster, new: Cluster) -> None:
    mirror("promote", None, new, "--yes")
    with Mirror(old, new):
        wait_for("the fence", lambda: status(old)["role"] == "fenced")


def check_outdated(cluster: Cluster) -> None:
    for node in cluster.nodes:
        for path in ("/kv/k", "/kv/k?consistency=lease", "/kv/missing", "/kv?prefix=", "/leases", "/leases/7"):
            equal(refusal(node, "GET", path), REPLACED)
        equal(refusal(node, "POST", "/txn", {"then": [{"op": "get", "key": "k"}]}), REPLACED)
        ok(node, "GET", "/kv/k?consistency=stale")
        with fails("FAILED_PRECONDITION"):
            node.kv.Range(key=b"k")
        with fails("FAILED_PRECONDITION"):
            node.stub("kvstore.v1.KvStore").Get(key=b"k")
        equal(node.kv.Range(key=b"k", serializable=True).count, 1)

        code, text = node.http("GET", "/readyz")
        equal((code, list(json.loads(text)["checks"])), (503, ["fenced"]))
        equal([node.request("GET", path)[0] for path in ("/health", "/readyz", "/livez")], [503, 503, 200])
        equal([node.http("GET", path)[0] for path in ("/livez", "/readyz/leader?sync=true")], [200, 200])
        ok(node, "GET", "/admin/snapshot")


def test_fenced_until_the_base_has_arrived() -> None:
    with Cluster(2) as east, Cluster() as west:
        put(east, "k", "old")
        copy_once(east, west)
        equal(client(west[0], "get", "k").strip(), "old")
        put(east, "lost")
        fence(east, west)
        put(west, "k", "new")
        check_outdated(east)
        assert "1 key" in mirror("rejoin", west, east, f"--output={east.dir}/lost")
        check_outdated(east)
        with Mirror(west, east):
            await_equal(west, east)
        equal(keys(east), ["k"])
        equal(east[0].http("GET", "/readyz")[0], 200)


def test_backup_of_a_fenced_cluster() -> None:
    with Cluster() as east, Cluster() as west, Agent(east, east.dir / "to") as agent:
        agent.wait_saved()
        copy_once(east, west)
        agent.stop()
        revision = put(east, "large", "x" * 2 * MIB)["revision"]
        fence(east, west)
        agent.start().wait_saved(revision)
        client(east[0], "snapshot", "save", east.dir / "snapshot")


def test_users_of_a_standby_without_its_mirror() -> None:
    with ThreadPoolExecutor() as pool, Cluster() as east, Cluster() as west:
        turn_auth_on(east)
        ok(east[0], "PUT", "/auth/roles/app", {"permissions": [{"all": True, "access": ["read", "write"]}]})
        ok(east[0], "PUT", "/auth/users/app", {"roles": ["app"], "password": "secret"})
        ok(east[0], "PUT", "/auth/users/admin", {"roles": ["root"], "password": "secret"})
        put(east, "k")
        app, admin = (west[0].using(authorization=basic(name, "secret")) for name in ("app", "admin"))
        flags = ["--allow-open-raft-port", *as_root(east, "from", "secret"), *as_root(west, "to", "secret")]
        with Mirror(east, west, *flags) as running:
            running.await_log("copying changes")
            west.use(authorization=basic("root", "secret"))
            await_copy(east, west)
            wait_for("a read", lambda: request(app, "GET", "/kv/k")[0] == 200)
            lines = watch(app, app.authorization, "prefix=")
            next(lines)
        rest = pool.submit(list, lines)

        wait_for("the limit", lambda: request(app, "GET", "/kv/k")[0] == 503)
        equal(rest.result(TIMEOUT)[-1]["error"]["code"], "unreachable")
        for user in app, admin:
            equal(refusal(user, "GET", "/kv/k?consistency=stale"), (503, "too_stale"))
            equal(refusal(user, "POST", "/txn", {"then": [{"op": "get", "key": "k"}]}), (503, "too_stale"))
            equal(refusal(user, "PUT", "/kv/k", "v"), REPLACED)
            for path in "/cluster/status", "/mirror":
                ok(user, "GET", path)
        ok(west[0], "GET", "/kv/k")

        with Mirror(east, west, *flags):
            wait_for("a read", lambda: request(app, "GET", "/kv/k")[0] == 200)
        east[0].kill()
        wait_for("the limit", lambda: request(app, "GET", "/kv/k")[0] == 503)
        mirror("promote", None, west, "--yes", "--to-user=admin", flags[-1])
        ok(app, "GET", "/kv/k")
