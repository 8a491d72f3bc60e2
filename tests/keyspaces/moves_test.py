"""Goal: replicas move without losing a write, and the client follows them.

Method: the commands of docs/operate/keyspaces.md, against real servers.
"""
import collections
import json
import os
import shutil

from harness import CLIENT, MIB, Cluster, Program, equal, wait_for
from harness.api import ok, refusal, request
from harness.disks import fill_small_disk, use_small_disk
from harness.keyspaces import add_host, await_agreement, create, folders, nodes_of
from harness.programs import client

NAMES = ["a", "b", "c", "d"]


def test_from_three_nodes_to_six():
    with Cluster(3) as cluster:
        first = cluster[0]
        for name in NAMES:
            client(first, "keyspace", "create", name)
            client(first, "--keyspace", name, "put", "k", name)
        watch = [CLIENT, f"--server=127.0.0.1:{first.http_port}",
                 "--keyspace=a", "--format=json", "watch", "k", "--from-revision=2"]
        with Program(watch) as watcher:
            equal(json.loads(watcher.receive())["revision"], 2)
            hosts = [add_host(cluster) for _ in range(3)]
            assert "OK 6 moves done" in client(first, "keyspace", "rebalance", "--wait")
            wait_for("two replicas on each node",
                     lambda: all(len(folders(node)) == 2 for node in cluster.nodes))
            assert "the replicas are even" in client(hosts[0], "keyspace", "rebalance")

            assert "'member drain'" in client(first, "member", "remove", "node3", code=5)
            assert "whole cluster" in client(first, "--keyspace=a", "member", "remove", "node3", "--force", code=5)
            assert "'node9' is not a member" in client(first, "keyspace", "move", "a", "node9", code=1)
            # The second drain must not fill the first node again.
            for node in cluster.nodes[:3]:
                client(first, "member", "drain", node.name, "--wait")
            equal([nodes_of(first, name) for name in NAMES], [["node4", "node5", "node6"]] * 4)
            assert "drained: node1, node2, node3" in client(first, "keyspace", "list")
            client(first, "--keyspace=a", "put", "k", "a")
            equal(json.loads(watcher.receive())["revision"], 3)

        # The first host that the redirection names may be down.
        for host in hosts:
            host.kill()
            equal(client(first, "--keyspace=b", "get", "k"), "b\n")
            equal(client(host, "--keyspace=b", "get", "k", others=cluster.nodes[:3]), "b\n")
            host.restart()
        for name in NAMES:
            equal(client(first, "--keyspace", name, "get", "k"), name + "\n")
            await_agreement(hosts[0], name)
        wait_for("the files to go", lambda: not any(map(folders, cluster.nodes[:3])))
        assert not [node.name for node in cluster.nodes if "empty its data directory" in node.log()]
        client(first, "member", "drain", "node1", "--undo")
        client(first, "keyspace", "rebalance", "--wait")
        counts = collections.Counter(node for name in NAMES for node in nodes_of(first, name))
        equal(counts, dict.fromkeys(["node1", "node4", "node5", "node6"], 3))


def test_a_dead_host_does_not_hide_the_others():
    with Cluster(4) as cluster:
        dead, *others = cluster.nodes
        create(dead, "events", nodes=["node1", "node3", "node4"])
        dead.kill()
        client(dead, "--keyspace=events", "put", "k", "v", others=others)


def test_a_keyspace_without_a_quorum_says_so():
    with Cluster(3) as cluster:
        first = cluster[0]
        create(first, "events", nodes=["node3", "node1"])
        cluster[2].kill()
        wait_for("the advice", lambda: b"docs/operate/recovery.md" in first.http("GET", "/api/v1/keyspaces/events/health")[1])
        assert "events has no leader" in client(first, "keyspace", "move", "events", "node3")


def test_lost_replicas_are_built_again():
    with Cluster(3) as cluster:
        first, victim = cluster[0], cluster[2]
        create(first, "events")
        client(first, "--keyspace=events", "put", "k", "v")
        victim.stop()
        shutil.rmtree(victim.data_dir / "replicas")
        victim.restart()
        wait_for("the loss", lambda: "node3 (lost)" in client(first, "keyspace", "list"))
        equal(ok(victim, "GET", "/health")["checks"]["keyspaces"]["message"],
              "the replica of 'events' is lost")
        wait_for("the metric", lambda: any(
            node.metric('kvstore_cluster_silent_members{keyspace="events"}') for node in cluster.nodes))
        equal(client(victim, "--keyspace=events", "get", "k"), "v\n")
        client(first, "keyspace", "move", "events", "node3", "node3", "--wait")
        await_agreement(victim, "events")

        victim.kill()
        shutil.rmtree(victim.data_dir)
        client(first, "member", "remove", "node3", "--force")
        victim.flags = ["--peers", first.raft_address]
        victim.start()
        client(first, "member", "add", "node3", victim.raft_address)
        client(first, "member", "replace", "node3", "node3", "--wait")
        await_agreement(victim, "events")
        equal(ok(victim, "GET", "/keyspaces/events/kv/k?raw"), b"v")

        assert "has 1 key" in client(first, "keyspace", "delete", "events", code=5)
        client(first, "keyspace", "delete", "events", "--force")
        # Exit code 1 would mean that only the key is missing.
        assert "no keyspace 'events'" in client(first, "--keyspace=events", "get", "k", code=5)


def test_a_lost_quorum_does_not_block_the_other_moves():
    with Cluster(3) as cluster:
        first, victim = cluster[0], cluster[2]
        create(first, "alone", nodes=["node3"])
        create(first, "events")
        create(first, "pair", nodes=["node3", "node1"])
        victim.stop()
        shutil.rmtree(victim.data_dir / "replicas")
        victim.restart()
        wait_for("the losses", lambda: ["unavailable", "degraded", "unavailable"] == [
            one["status"] for one in ok(cluster.leader(), "GET", "/keyspaces")["keyspaces"][1:]])
        for command in ["move", "alone", "node3"], ["move", "pair", "node3"], ["update", "alone", "--replicas=3"]:
            assert "has lost too many replicas" in client(first, "keyspace", *command, code=5)
        said = client(first, "member", "replace", "node3", "node3", "--wait", code=5)
        assert "1 move done, but 'alone' has lost" in said and "'pair' has lost" in said, said
        await_agreement(victim, "events")
        equal(nodes_of(first, "alone"), ["node3"])

        # A client that only waits for the moves must not take the last survivor's node for empty.
        ok(first, "DELETE", "/keyspaces/events")
        assert "'pair' has lost" in ok(first, "POST", "/cluster/drain", {"node_id": "node1"})["problem"]
        assert "node1 (leaving)" in client(first, "keyspace", "get", "pair")
        wait_for("the new replica to report", lambda: ok(first, "GET", "/keyspaces/pair").get("quorum_lost"))
        for name in "node1", "node3":
            equal(refusal(first, "POST", "/cluster/drain", {"node_id": name}), (409, "quorum_loss"))


def test_a_wait_ends_if_the_move_cannot():
    with Cluster() as cluster:
        first, host = cluster[0], add_host(cluster)
        create(first, "events", nodes=[host.name])
        host.kill()
        client(first, "keyspace", "move", "events", host.name)
        client(first, "member", "remove", host.name, "--force")
        assert "a move cannot end" in client(first, "keyspace", "rebalance", "--wait", code=5)


def test_a_move_that_does_not_fit_harms_nothing():
    # After a sync of its state, "young" would be moved as a snapshot, which fits.
    with Cluster(settings={"state_sync.interval_ms": 3_600_000}) as cluster:
        first = cluster[0]
        host = cluster.make_node("--peers", first.raft_address)
        use_small_disk(host)
        host.start()
        client(first, "member", "add", host.name, host.raft_address, "--host-only")
        create(first, "small", nodes=[host.name])
        create(first, "large", nodes=[first.name])
        for number in range(600):
            ok(first, "PUT", f"/keyspaces/large/kv/{number}", os.urandom(MIB // 2))
        filler = fill_small_disk(host, 330)
        create(first, "young", nodes=[first.name])  # its state would fit, but not with its log
        for number in range(60):
            ok(first, "PUT", f"/keyspaces/young/kv/{number}", os.urandom(MIB // 2))
        wait_for("the size", lambda: ok(first, "GET", "/keyspaces/young")["keys"] == 60)
        assert "'node2' has only" in client(first, "keyspace", "move", "young", "node1", "node2", code=5)
        client(first, "keyspace", "delete", "young", "--force")
        first.stop()
        first.restart()  # it measures its files at once
        wait_for("the size", lambda: request(first, "GET", "/keyspaces/large")[2].get("keys") == 600)
        wait_for("the host", lambda: ok(first, "GET", "/keyspaces/small")["status"] == "ok")
        assert "'node2' has only" in client(first, "keyspace", "move", "large", "node1", "node2", code=5)
        assert "'node2' has only" in client(first, "member", "drain", "node1", code=5)

        host.pause()  # hides its free space
        client(first, "keyspace", "move", "large", "node1", "node2")
        host.resume()
        wait_for("the cause", lambda: "lacks the disk space" in client(first, "keyspace", "list"))
        assert "its move waits" in client(first, "member", "drain", "node1", "--wait", "--give-up-after=1s", code=5)
        ok(host, "PUT", "/keyspaces/small/kv/k", "v")
        assert "low disk space" not in host.log()
        filler.unlink()
        wait_for("the move", lambda: nodes_of(first, "large") == ["node2"], 120)


def test_a_blocked_move_is_cancelled():
    with Cluster() as cluster:
        first, host = cluster[0], add_host(cluster)
        create(first, "events", nodes=[first.name])
        files = list(first.data_dir.glob("replicas/*"))
        host.kill()
        said = client(first, "keyspace", "move", "events", "node1", "node2", "--wait", "--give-up-after=1s", code=5)
        assert "cancel it with 'kvstore-client keyspace move events node2 node1'" in said, said
        client(first, "keyspace", "move", "events", "node2", "node1", "--wait")
        equal(nodes_of(first, "events"), ["node1"])
        equal(list(first.data_dir.glob("replicas/*")), files)


def test_a_move_without_a_quorum_is_cancelled():
    with Cluster() as cluster:
        first, host = cluster[0], add_host(cluster)
        create(first, "events", nodes=[host.name])
        ok(host, "PUT", "/keyspaces/events/kv/k", "v")
        files = list(host.data_dir.glob("replicas/*"))
        host.kill()
        client(first, "keyspace", "move", "events", "node2", "node1")
        client(first, "keyspace", "move", "events", "node1", "node2")
        assert "member rebuild node2" in client(first, "member", "replace", "node2", "node2", code=5)
        host.restart()
        wait_for("the cancellation", lambda: nodes_of(first, "events") == ["node2"])
        equal(list(host.data_dir.glob("replicas/*")), files)
        equal(client(first, "--keyspace=events", "get", "k"), "v\n")


def test_a_rebuild_says_that_it_waits_for_a_majority():
    with Cluster() as cluster:
        first, _, host = cluster[0], add_host(cluster), add_host(cluster)
        create(first, "events")
        host.kill()
        wait_for("the outage", lambda: "node3 (unreachable)" in client(first, "keyspace", "list"))
        said = client(first, "keyspace", "move", "events", "node1", "node1", "--wait", "--give-up-after=5s", code=5)
        assert "cannot spare" in said and "node3 does not respond" in said, said
        host.restart()
        wait_for("the rebuild", lambda: ok(first, "GET", "/keyspaces/events")["status"] == "ok")
