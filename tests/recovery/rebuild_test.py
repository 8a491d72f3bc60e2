"""Goal: `member rebuild` gives an empty node its role and its replicas back, and removes no other node.

Method: real servers lose their data directories.
"""
import json
import shutil

from harness import Cluster, equal, wait_for
from harness.api import ok, refusal, request
from harness.keyspaces import add_host, await_agreement, create, nodes_of
from harness.programs import client, run_client


def wipe(node, peer):
    shutil.rmtree(node.data_dir)
    node.flags = ["--peers", peer.raft_address]
    node.start()


def test_a_voter_is_rebuilt():
    with Cluster(3) as cluster:
        first, victim = cluster[0], cluster[2]
        create(first, "events")
        create(first, "pair", nodes=[first.name, victim.name])
        for name in "default", "events", "pair":
            client(first, "--keyspace", name, "put", "k", name)
        # A move has no dry run, so it must not start.
        assert "--dry-run" in client(first, "keyspace", "move", "pair", victim.name, "--dry-run", code=2)
        equal(refusal(first, "POST", "/cluster/drain", {"node_id": victim.name, "dry_run": True}), (400, "invalid"))
        equal(refusal(first, "POST", "/cluster/rebalance", {"dry_run": True}), (400, "invalid"))
        assert "keep the voter" in client(first, "member", "rebuild", victim.name)
        victim.kill()
        wait_for("the outage", lambda: "node3 (unreachable)" in client(first, "keyspace", "get", "events"))
        equal(refusal(first, "POST", "/cluster/rebuild", {"node_id": victim.name, "force": True}), (409, "no_contact"))
        wipe(victim, first)
        plan = run_client(first, "member", "rebuild", victim.name, "--dry-run")
        assert "of their data: pair" in plan.stdout and "needs --force" in plan.stderr, plan
        assert "have no quorum: pair" in client(first, "member", "rebuild", victim.name, code=5)
        assert "keyspace recover pair" in client(first, "member", "rebuild", victim.name, "--force", code=5)
        await_agreement(victim, "events")
        client(first, "keyspace", "recover", "pair")
        for name in "default", "events", "pair":
            equal(ok(victim, "GET", f"/keyspaces/{name}/kv/k?raw"), name.encode())


def test_the_target_of_a_move_is_rebuilt():
    with Cluster(3) as cluster:
        first, target = cluster[0], cluster[2]
        create(first, "single", nodes=[first.name])
        client(first, "--keyspace", "single", "put", "k", "v")
        target.kill()
        client(first, "keyspace", "move", "single", first.name, target.name)
        wipe(target, first)
        client(first, "member", "rebuild", target.name)
        equal(nodes_of(first, "single"), [target.name])
        equal(ok(target, "GET", "/keyspaces/single/kv/k?raw"), b"v")


def await_no_leader(node, name):
    wait_for("the outage", lambda: ok(node, "GET", f"/keyspaces/{name}")["leader"] is None)


def test_a_leaving_voter_can_cost_the_quorum():
    with Cluster() as cluster:
        first, victim = cluster[0], add_host(cluster)
        create(first, "events")
        client(first, "--keyspace", "events", "put", "k", "v")
        victim.kill()
        await_no_leader(first, "events")
        client(first, "keyspace", "update", "events", "--replicas=1")
        wipe(victim, first)
        assert "have no quorum: events" in client(first, "member", "rebuild", victim.name, code=5)
        assert "keyspace recover events" in client(first, "member", "rebuild", victim.name, "--force", code=5)
        assert "of their data: events" in client(first, "member", "rebuild", victim.name, "--dry-run")
        client(first, "keyspace", "recover", "events")
        equal(ok(first, "GET", "/keyspaces/events/kv/k?raw"), b"v")


def test_a_leaving_voter_can_keep_the_quorum():
    with Cluster() as cluster:
        first, leaving, victim = cluster[0], add_host(cluster), add_host(cluster)
        create(first, "events", nodes=[node.name for node in cluster.nodes])
        client(first, "--keyspace", "events", "put", "k", "v")
        for node in leaving, victim:
            node.kill()
        await_no_leader(first, "events")
        client(first, "keyspace", "update", "events", "--replicas=2")
        leaving.restart()
        wait_for("the blocked move", lambda: ok(first, "GET", "/keyspaces/events").get("move_blocked"))
        wipe(victim, first)
        client(first, "member", "rebuild", victim.name)
        equal(nodes_of(first, "events"), [first.name, victim.name])
        equal(ok(victim, "GET", "/keyspaces/events/kv/k?raw"), b"v")


def test_a_removed_voter_does_not_keep_the_quorum():
    with Cluster() as cluster:
        first, hosts = cluster[0], [add_host(cluster) for _ in range(5)]
        victim, lost, *absent = hosts
        create(first, "events", nodes=[node.name for node in hosts])
        await_agreement(victim, "events")
        for node in absent:
            node.kill()
        await_no_leader(first, "events")
        catalogs = {node: (node.data_dir / "keyspaces").read_bytes() for node in hosts}

        def await_catalog(node):
            wait_for("the catalog", lambda: (node.data_dir / "keyspaces").read_bytes() != catalogs[node])

        # The group gets its quorum back only after `default` has stopped, so the catalog keeps all five.
        client(first, "keyspace", "update", "events", "--replicas=3")
        states = {one["node_id"]: one["state"] for one in ok(first, "GET", "/keyspaces/events")["replicas"]}
        behind, = (node for node in absent if states[node.name] != "leaving")
        for node in victim, lost:
            await_catalog(node)
        lost.kill()
        behind.restart()
        await_catalog(behind)
        first.kill()
        lost.start()
        for node in victim, lost, behind:
            wait_for("the removals", lambda node=node: len(
                request(node, "GET", "/keyspaces/events/cluster/status")[2].get("members", [])) == 3)
        for node in victim, lost, behind:
            node.kill()
        shutil.rmtree(lost.data_dir / "replicas")
        for node in first, lost, *absent:
            node.restart()
        wait_for("the survivors", lambda: [one["state"] for one in ok(first, "GET", "/keyspaces/events")["replicas"]
                                           if one["node_id"] in (lost.name, behind.name)] == ["lost", "voter"])
        wipe(victim, first)
        assert "have no quorum: events" in client(first, "member", "rebuild", victim.name, code=5)


def test_lost_voters_count_although_no_survivor_has_seen_them():
    with Cluster() as cluster:
        first, (victim, *others) = cluster[0], [add_host(cluster) for _ in range(7)]
        behind, origins, targets = others[:2], others[2:4], others[4:]
        create(first, "events", nodes=[node.name for node in (victim, *behind, *origins)])
        await_agreement(victim, "events")
        for node in behind:
            node.kill()
        for origin, target in zip(origins, targets, strict=True):
            client(first, "keyspace", "move", "events", origin.name, target.name)
            wait_for("the move", lambda origin=origin: origin.name not in nodes_of(first, "events"))
        for node in victim, *targets:
            node.kill()
        for node in behind:
            node.restart()
        client(first, "keyspace", "update", "events", "--replicas=3")
        for node in targets:
            shutil.rmtree(node.data_dir / "replicas")
            node.restart()
        wait_for("the survivors", lambda: [
            one["state"] for one in ok(first, "GET", "/keyspaces/events")["replicas"]].count("voter") == 2)
        wipe(victim, first)
        assert "have no quorum: events" in client(first, "member", "rebuild", victim.name, code=5)


def test_the_absent_target_of_a_move_costs_no_quorum():
    with Cluster() as cluster:
        first, (origin, victim, target) = cluster[0], [add_host(cluster) for _ in range(3)]
        create(first, "events", nodes=[first.name, origin.name, victim.name])
        target.kill()
        client(first, "keyspace", "move", "events", origin.name, target.name)
        victim.kill()
        wipe(victim, first)
        client(first, "--keyspace", "events", "put", "k", "v")
        said = client(first, "member", "rebuild", victim.name, "--give-up-after=1s", code=5)
        assert f"its move waits for {target.name}" in said, said
        target.restart()
        client(first, "member", "rebuild", victim.name)
        equal(ok(victim, "GET", "/keyspaces/events/kv/k?raw"), b"v")


def test_an_election_during_a_move_is_not_a_lost_quorum():
    with Cluster() as cluster:
        first, (other, victim, target) = cluster[0], [add_host(cluster) for _ in range(3)]
        create(first, "events", nodes=[first.name, other.name, victim.name])
        target.pause()
        client(first, "keyspace", "update", "events", "--replicas=4")
        for node in target, victim:
            node.kill()
            client(first, "member", "remove", node.name, "--force")
        for node in first, other:
            node.kill()
        for node in first, other:
            node.start()

        def has_leader():
            keyspace = request(first, "GET", "/keyspaces/events")[2]
            assert "quorum_lost" not in keyspace, keyspace
            return keyspace.get("leader")

        wait_for("the election", has_leader)


def test_a_pending_replacement_is_not_a_lost_quorum():
    with Cluster(3) as cluster:
        first, victim = cluster[0], cluster[2]
        create(first, "events")
        victim.kill()
        client(first, "member", "replace", victim.name, victim.name)
        wipe(victim, first)
        advice = "node3 runs with an empty data directory"
        wait_for("the advice", lambda: advice in client(first, "keyspace", "get", "events"))
        for command in ["member", "replace", "node3", "node3"], ["keyspace", "create", "new", "--nodes=node3"]:
            assert advice in client(first, *command, code=5)
        client(first, "member", "rebuild", victim.name)
        await_agreement(victim, "events")


def test_old_files_are_pruned_only_after_a_complete_rebuild():
    with Cluster(3) as cluster:
        first, node = cluster[0], cluster[2]
        create(first, "events")
        create(first, "pair", nodes=[first.name, node.name])
        node.stop()
        client(first, "data-dir", "set-aside", node.data_dir)
        node.flags = ["--peers", first.raft_address]
        node.start()
        prune = "data-dir", "prune", node.data_dir
        assert "has not caught up" in client(first, *prune, code=5)
        client(first, "member", "rebuild", node.name, "--force", code=5)
        assert "no complete replica of" in client(first, *prune, code=5)
        client(first, "keyspace", "recover", "pair")
        for name in "events", "pair":
            await_agreement(node, name)
        mark = node.data_dir / "old-data-1/DAMAGED"
        mark.touch()
        assert "found damaged" in client(first, *prune, code=5)
        mark.unlink()
        (staged := mark.parent / "restores/copy").mkdir(parents=True)
        assert "waits to become a keyspace" in client(first, *prune, code=5)
        staged.rmdir()
        (newer := mark.parent / "replicas/events.100").mkdir()
        (last := mark.parent / "replicas/single.101").mkdir()
        assert "an older replica of 'events' and no complete replica of 'single'" in client(first, *prune, code=5)
        last.rmdir()
        newer.rmdir()
        assert "the node has a 'pair' that is not known to continue" in client(first, *prune, code=5)
        shutil.rmtree(next(mark.parent.glob("replicas/pair.*")))
        equal(client(first, *prune), f"OK deleted {mark.parent}\n")
        equal(list(node.data_dir.glob("old-data*")), [])


def test_an_interrupted_rebuild_keeps_the_role():
    with Cluster() as cluster:
        first, host = cluster[0], add_host(cluster)
        learner = cluster.make_node("--peers", first.raft_address)
        learner.start()
        client(first, "member", "add", learner.name, learner.raft_address, "--learner")
        create(first, "events", nodes=[node.name for node in cluster.nodes])
        for node, role in (host, "host"), (learner, "learner"):
            node.kill()
            wipe(node, first)
            wait_for("the first step", lambda node=node: request(
                first, "POST", "/cluster/rebuild", {"node_id": node.name})[2].get("replaces"))
            said = client(first, "member", "rebuild", node.name, "--protocol=grpc", port=first.grpc_port)
            assert f"is a {role} with all its replicas" in said, said
            await_agreement(node, "events")


def test_a_lost_replica_elsewhere_is_no_quorum():
    with Cluster() as cluster:
        first, other, victim = cluster[0], add_host(cluster), add_host(cluster)
        for name in "copied", "events":
            create(first, name, nodes=[node.name for node in cluster.nodes])
        create(first, "shrunk", nodes=[other.name, first.name, victim.name])
        other.stop()
        shutil.copytree(other.data_dir, cluster.dir / "copy")
        other.restart()
        for name in "shrunk", "copied":
            client(first, "--keyspace", name, "put", "k", "old")
            await_agreement(other, name)
        other.kill()
        shutil.rmtree(other.data_dir)
        (cluster.dir / "copy").rename(other.data_dir)
        shutil.rmtree(*other.data_dir.glob("replicas/events.*"))
        other.restart()
        for name in "shrunk", "copied":
            client(first, "--keyspace", name, "put", "k", "v")
            wait_for("the detection", lambda name=name: "an old copy of its disk" in client(first, "keyspace", "get", name))
        assert f"removing the replica on {other.name}" in client(first, "keyspace", "update", "shrunk", "--replicas=2")
        client(first, "keyspace", "delete", "shrunk", "--force")
        plan = json.loads(client(first, "member", "rebuild", other.name, "--dry-run", "--format=json"))
        equal(plan["keyspaces"], ["copied", "events"])
        victim.kill()
        wipe(victim, first)
        assert "have no quorum: copied, events" in client(first, "member", "rebuild", victim.name, code=5)
        client(first, "member", "rebuild", victim.name, "--force", "--give-up-after=1s", code=5)
        wait_for("the loss of the quorum", lambda: ok(first, "GET", "/keyspaces/copied").get("quorum_lost"))
        client(first, "keyspace", "recover", "copied")
        equal(ok(other, "GET", "/keyspaces/copied/kv/k?raw"), b"v")
