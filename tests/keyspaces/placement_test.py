"""Goal: without a command, a keyspace gets its replicas, spreads over the zones and avoids learners.

Method: real servers at their defaults join clusters that already have keyspaces.
"""
import shutil

from harness import Cluster, equal, wait_for
from harness.api import ok, request
from harness.keyspaces import add_host, create, nodes_of
from harness.programs import client, run_client


def join(cluster, *flags):
    node = cluster.make_node("--peers", cluster[0].raft_address)
    node.start()
    client(cluster[0], "member", "add", node.name, node.raft_address, *flags)
    node.wait_ready()
    return node


def await_nodes(node, name, *nodes):
    wanted = sorted(one.name for one in nodes)
    wait_for(f"{name} to be ok on {wanted}", lambda: nodes_of(node, name) == wanted
             and ok(node, "GET", "/keyspaces/" + name)["status"] == "ok")


def await_shortage(node, name, text):
    wait_for(text, lambda: text in request(node, "GET", "/keyspaces/" + name)[2].get("problem", ""))
    equal(ok(node, "GET", "/keyspaces/" + name)["status"], "degraded")
    assert text in client(node, "keyspace", "list") and text in run_client(node, "cluster-status").stderr
    assert text in ok(node, "GET", "/health")["checks"]["keyspaces"]["message"]


def test_a_keyspace_follows_its_cluster():
    with Cluster() as cluster:
        first = cluster[0]
        create(first, "events")
        create(first, "single", replicas=1)
        ok(first, "PUT", "/keyspaces/events/kv/k", "v")
        equal(ok(first, "GET", "/health")["status"], "ok")
        others = [join(cluster) for _ in range(2)]
        await_nodes(first, "events", *cluster.nodes)
        await_nodes(first, "single", first)
        first.kill()
        equal(client(others[0], "--keyspace=events", "get", "k"), "v\n")


def test_the_first_node_can_still_leave():
    with Cluster() as cluster:
        first = cluster[0]
        create(first, "events")
        second = join(cluster)
        await_nodes(first, "events", first, second)
        client(first, "member", "drain", first.name, "--wait")
        await_nodes(first, "events", second)


def test_a_number_is_remembered():
    with Cluster() as cluster:
        first = cluster[0]
        client(first, "keyspace", "create", "created", "--replicas=2")
        create(first, "updated", replicas=1)
        client(first, "keyspace", "update", "updated", "--replicas=2")
        first.restart()
        join(cluster, "--learner")
        for name in "created", "updated":
            await_shortage(first, name, "has only 1 of its 2 replicas")
        host = add_host(cluster)
        for name in "created", "updated":
            await_nodes(first, name, first, host)


def test_a_recovered_keyspace_gets_its_replicas_back():
    with Cluster() as cluster:
        first, lost = cluster[0], add_host(cluster)
        create(first, "events")
        ok(first, "PUT", "/keyspaces/events/kv/k", "v")
        lost.kill()
        client(first, "member", "remove", lost.name, "--force")
        wait_for("the loss", lambda: ok(first, "GET", "/keyspaces/events").get("quorum_lost"))
        client(first, "keyspace", "recover", "events")
        await_shortage(first, "events", "has only 1 of its 2 replicas")
        host = add_host(cluster)
        await_nodes(first, "events", first, host)
        equal(ok(host, "GET", "/keyspaces/events/kv/k?raw"), b"v")


def test_a_restored_keyspace_gets_its_replicas_back():
    with Cluster() as cluster:
        first, file = cluster[0], cluster.dir / "snapshot"
        create(first, "unstated")
        create(first, "single", replicas=1)
        client(first, "keyspace", "create", "pair", "--replicas=2")
        client(first, "snapshot", "save", file, "--all-keyspaces")
        first.stop()
        shutil.rmtree(first.data_dir)
        client(first, "snapshot", "restore", file, "--data-dir", first.data_dir)
        first.flags = ["--bootstrap"]
        first.restart()
        await_shortage(first, "pair", "has only 1 of its 2 replicas")
        host = add_host(cluster)
        for name in "unstated", "pair":
            await_nodes(first, name, first, host)
        await_nodes(first, "single", first)


def test_replicas_spread_over_the_zones():
    with Cluster(3, settings={"zone": "a"}) as cluster:
        first = cluster[0]
        create(first, "earlier")
        create(first, "pinned", nodes=[node.name for node in cluster.nodes])
        zones = dict.fromkeys((node.name for node in cluster.nodes), "a")
        for zone in "bc":
            node = cluster.make_node("--peers", first.raft_address)
            zones[node.name] = node.settings["zone"] = zone
            node.start()
            client(first, "member", "add", node.name, node.raft_address, "--host-only")

        def zones_of(name):
            return "".join(sorted(zones[node] for node in nodes_of(first, name)))

        wait_for("the moves", lambda: zones_of("earlier") == "abc")
        equal(zones_of("pinned"), "aaa")
        for name in "p", "q":
            create(first, name)
            equal(zones_of(name), "abc")
        client(first, "keyspace", "rebalance", "--wait")
        client(first, "member", "drain", first.name, "--wait")
        equal({zones_of(name) for name in ("earlier", "pinned", "p", "q")}, {"abc"})


def test_learners_get_no_replicas():
    with Cluster(3) as cluster:
        first, voters = cluster[0], cluster.nodes.copy()
        learners = [join(cluster, "--learner") for _ in range(2)]
        for name in "a", "b":
            create(first, name)
        client(first, "keyspace", "rebalance", "--wait")
        for name in "a", "b":
            await_nodes(first, name, *voters)
        assert "neither a learner" in client(first, "member", "drain", voters[2].name, code=5)

        client(first, "member", "add", learners[0].name, learners[0].raft_address)
        client(first, "member", "add", voters[2].name, voters[2].raft_address, "--learner")
        for name in "a", "b":
            await_nodes(first, name, *voters[:2], learners[0])


def test_the_replica_of_a_removed_node_is_replaced():
    with Cluster() as cluster:
        first, second, lost = cluster[0], add_host(cluster), add_host(cluster)
        create(first, "events")
        await_nodes(first, "events", first, second, lost)
        lost.kill()
        client(first, "member", "remove", lost.name, "--force")
        new = add_host(cluster)
        await_nodes(first, "events", first, second, new)
        client(first, "member", "replace", lost.name, new.name, "--wait")
