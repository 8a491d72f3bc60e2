"""Goal: the cluster names each keyspace that needs attention, and a remedy that works.

Method: real servers lose nodes and replicas.  The tests follow the advice of cluster-status.
"""
import json
import re
import shutil

from harness import Cluster, equal, wait_for
from harness.api import ok, request, turn_auth_on
from harness.keyspaces import add_host, create
from harness.programs import client, run_client


def await_problem(node, pattern):
    return wait_for(pattern, lambda: re.search(pattern, run_client(node, "cluster-status").stderr))


def is_flagged(cluster, name):
    return cluster.leader().metric(f'kvstore_cluster_keyspace_unavailable{{name="{name}"}}')


def test_a_keyspace_without_replicas_is_named():
    with Cluster() as cluster:
        first, host, other = cluster[0], add_host(cluster), add_host(cluster)
        create(first, "events", nodes=[host.name])
        create(first, "jobs", nodes=[other.name])
        await_problem(first, r"\A\Z")
        host.kill()
        await_problem(first, "'events' has no leader; node2 does not respond: start it")
        client(first, "member", "remove", host.name, "--force")
        for node in first, other:
            await_problem(node, "'events' has lost too many replicas")
        for flags in [], ["--protocol=grpc"]:
            status = client(first, "cluster-status", "--format=json", *flags, port=flags and first.grpc_port)
            assert "'events' has lost" in json.loads(status)["keyspace_problems"][0]
        wait_for("the metric", lambda: is_flagged(cluster, "events") and not is_flagged(cluster, "jobs"))
        assert first.is_ready()
        error = request(first, "GET", "/keyspaces/events/kv/k")[2]["error"]
        assert not error.get("hosts") and host.name not in error["message"], error

        client(first, "keyspace", "delete", "events", "--force")
        await_problem(first, r"\A\Z")
        wait_for("the series to end", lambda: is_flagged(cluster, "events") is None)
        equal(is_flagged(cluster, "default"), 0)


def test_the_advised_command_heals_a_degraded_keyspace():
    with Cluster(3) as cluster:
        first, victim = cluster[0], cluster[2]
        create(first, "events")
        victim.stop()
        shutil.rmtree(victim.data_dir / "replicas")
        victim.restart()
        command = await_problem(first, "'events' is degraded; .* run 'kvstore-client (.*)'")[1]
        wait_for("the advice of its own status", lambda: "'node3' has no replica that responds" in str(
            run_client(first, "--keyspace=events", "cluster-status")))
        client(first, *command.split(), "--wait")
        await_problem(first, r"\A\Z")
        for node in cluster.nodes[1:]:
            node.kill()
        wait_for("the loss of the leader", lambda: not first.is_ready())
        await_problem(first, "the status of the other keyspaces is unknown")


def test_an_empty_replica_does_not_hide_the_loss_of_a_secured_keyspace():
    with Cluster() as cluster:
        first, host = cluster[0], add_host(cluster)
        turn_auth_on(cluster)
        create(first, "events", nodes=[host.name])
        host.kill()
        ok(first, "POST", "/cluster/move", {"name": "events", "from": host.name})
        ok(first, "DELETE", f"/cluster/nodes/{host.name}?force")
        wait_for("the loss", lambda: ok(first, "GET", "/keyspaces/events").get("quorum_lost"))


def test_a_host_only_node_does_not_hide_the_health_of_the_members():
    with Cluster() as cluster:
        host = add_host(cluster)
        await_problem(host, "a host-only node does not know the leader")
        members = json.loads(client(host, "member", "list", "--format=json", others=[cluster[0]]))["members"]
        assert members[0].get("healthy"), members
