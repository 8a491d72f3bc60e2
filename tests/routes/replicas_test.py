"""Goal: zones and the default consistency work in real servers, through every API.

Method: a node that has lost its quorum serves exactly the reads that are stale.
"""
import json
import subprocess

import grpc
from api import call, ok
from harness import BUILD, TIMEOUT, Cluster, Node, Program, equal, fails, prefix, wait_for

SERVICE = "kvstore.v1.KvStore"


def command(nodes: list[Node], protocol: str, *arguments: str) -> list[str]:
    ports = [node.http_port if protocol == "http" else node.grpc_port for node in nodes]
    return [f"{BUILD}/bin/kvstore-client", f"--protocol={protocol}",
            "--server=" + ",".join(f"127.0.0.1:{port}" for port in ports), *arguments]


def client(nodes: list[Node], protocol: str, *arguments: str) -> str:
    return subprocess.check_output(command(nodes, protocol, f"--timeout={TIMEOUT}s", *arguments), text=True)


def in_zones(*zones: str) -> Cluster:
    cluster = Cluster(len(zones), settings={"leader_zones": ["eu", "us"]})
    for node, zone in zip(cluster.nodes, zones, strict=True):
        node.flags += ["--zone", zone]
    return cluster


def stale_by_default(**options: str) -> Cluster:
    cluster = Cluster(2, options={"default_consistency": "stale"} | options)
    cluster[0].settings["apis.0.options"] = cluster[0].options
    return cluster


def test_zones_in_the_status() -> None:
    with in_zones("asia", "us", "eu") as cluster:
        for protocol in "http", "grpc":
            status = json.loads(client([cluster[1]], protocol, "--format=json", "cluster-status"))
            equal(status["node"]["zone"], "us")
            equal({m["node_id"]: (m["zone"], m.get("leader_rank")) for m in status["members"]},
                  {"node1": ("asia", None), "node2": ("us", 1), "node3": ("eu", 0)})


def test_leaders_move_to_their_zone() -> None:
    with in_zones("asia", "asia", "eu") as cluster:
        client(cluster.nodes, "http", "transfer-leader", "node1")
        client(cluster.nodes, "http", "keyspace", "create", "a", "--nodes=node1,node2,node3")
        wait_for("node3 to lead both", lambda: cluster[2].metric("kvstore_raft_is_leader") == 2, 120 + TIMEOUT)


def test_nearest() -> None:
    with in_zones("eu", "us", "asia") as cluster:
        near, flags = cluster[2], ["--read-from=nearest", "--zone=asia"]
        client(cluster.nodes, "http", "put", "k", "v")
        for protocol in "http", "grpc":
            with Program(command(cluster.nodes, protocol, *flags, "watch", "k")):
                wait_for("the watch", lambda: near.metric("kvstore_engine_watches_open") == 1)
            wait_for("its end", lambda: near.metric("kvstore_engine_watches_open") == 0)
        near.pause()
        for protocol in "http", "grpc":
            equal(client(cluster.nodes, protocol, *flags, "get", "k", "--raw"), "v")


def test_default_consistency() -> None:
    with stale_by_default() as cluster:
        node, native = cluster[0], cluster[0].stub(SERVICE)
        lease = node.lease.LeaseGrant(TTL=3600).ID
        node.kv.Put(key=b"k", value=b"v", lease=lease)
        lock = node.lock.Lock(name=b"lock", lease=lease).key
        equal(len(node.kv.Range(key=lock).kvs), 1)
        cluster[1].kill()

        equal(ok(node, "GET", "/kv/k")["key"], "k")
        equal(len(ok(node, "GET", "/kv")["items"]), 2)
        equal(native.Get(key=b"k").item.value, b"v")
        equal(node.kv.Range(key=b"k").kvs[0].value, b"v")

        assert call(node, "GET", "/kv/k", consistency="linearizable", timeout="300ms")[0] in (503, 504)
        assert call(node, "GET", "/admin/snapshot", timeout="300ms")[0] in (503, 504)
        for protocol in "http", "grpc":
            equal(subprocess.call(command([node], protocol, "--timeout=1s", "get", "k")), 3)
        for method, fields in [
                (native.Get, {"key": b"k", "read": {}}),
                (node.kv.Txn, {"success": [{"request_range": {"key": b"k"}}]}),
                (node.kv.Range, prefix(b"lock/") | {"sort_target": "CREATE"}),
                (node.kv.Range, prefix(b"lock/") | {"max_create_revision": 9}),
                (node.kv.Range, {"key": lock}),
                (node.kv.Range, {"key": b"k", "revision": 2}),
                (node.election.Leader, {"name": b"lock"})]:
            try:
                method(timeout=1, **fields)
            except grpc.RpcError as error:
                assert error.code().name in ("UNAVAILABLE", "DEADLINE_EXCEEDED"), error
            else:
                raise AssertionError(f"served without a quorum: {fields}")


def test_default_max_staleness() -> None:
    with stale_by_default(default_max_staleness="1s") as cluster:
        node, native = cluster[0], cluster[0].stub(SERVICE)
        node.kv.Put(key=b"k", value=b"v")
        wait_for("a fresh read", lambda: call(node, "GET", "/kv/k")[0] == 200)
        cluster[1].kill()
        wait_for("the state to age", lambda: node.metric("kvstore_state_age_seconds") > 1)

        equal(call(node, "GET", "/kv/k")[1]["error"]["code"], "too_stale")
        for method in native.Get, node.kv.Range:
            with fails("UNAVAILABLE"):
                method(key=b"k")

        ok(node, "GET", "/kv/k", max_staleness="1h")
        ok(node, "GET", "/kv/k", consistency="stale")
        native.Get(key=b"k", read={"consistency": "STALE"})
        node.kv.Range(key=b"k", serializable=True)


def test_bad_settings() -> None:
    with Cluster(0) as cluster:
        for settings, message in [
                ({"zone": "eu west"}, '/zone: is "eu west"'),
                ({"leader_zones": ["eu"]}, "this node has no zone"),
                ({"zone": "eu", "leader_zones": ["eu"] * 17}, "more than 16"),
                ({"apis.0.options.default_consistency": "fast"}, "default_consistency"),
                ({"apis.0.options.default_max_staleness": "5s"}, "requires the default_consistency stale"),
                ({"apis.0.options": {"default_consistency": "stale", "default_max_staleness": "5x"}},
                 "invalid duration '5x'")]:
            node = cluster.make_node("--bootstrap")
            node.settings |= settings
            done = subprocess.run(list(map(str, node.command())), capture_output=True, text=True,
                                  timeout=TIMEOUT, check=False)
            assert done.returncode != 0 and message in done.stderr, done
