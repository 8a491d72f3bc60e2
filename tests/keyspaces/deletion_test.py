"""Goal: a node that was down during a deletion acknowledges no write in the deleted keyspace.

Method: the node starts while the other nodes are paused, so that it has only its saved catalog at first.
"""
import contextlib
import threading

from harness import Cluster, equal, wait_for
from spaces import add_host, create, folders, ok, request, turn_auth_on


def check_restart(cluster, node):
    first = cluster[0]
    for name in "events", "kept":
        create(first, name, nodes=[node.name])
    node.stop()
    ok(cluster.leader(), "DELETE", "/keyspaces/events")
    create(first, "events", nodes=[first.name])
    others, starts = cluster.running(), node.log().count("keyspace=kept started")

    def resume():
        wait_for("the replicas", lambda: node.log().count("keyspace=kept started") > starts)
        with contextlib.suppress(AssertionError):
            wait_for("a write", lambda: statuses, timeout=0.4)
        for other in others:
            other.resume()

    def write():
        statuses.add(request(node, "PUT", "/keyspaces/events/kv/k", "v")[0])
        return folders(node) == ["kept"]

    for other in others:
        other.pause()
    statuses, resumer = set(), threading.Thread(target=resume)
    resumer.start()
    node.start()
    wait_for("the old replica to go", write)
    resumer.join()
    assert 200 not in statuses, statuses
    ok(node, "PUT", "/keyspaces/kept/kv/k", "v")


def test_a_voter_asks_first():
    with Cluster(3) as cluster:
        check_restart(cluster, cluster[2])


def test_a_secured_host_only_node_asks_first():
    with Cluster() as cluster:
        host = add_host(cluster)
        turn_auth_on(cluster)
        check_restart(cluster, host)
        assert "using the saved list" not in host.log()


def test_a_keyspace_serves_without_default():
    with Cluster() as cluster:
        host = add_host(cluster)
        create(cluster[0], "events", nodes=[host.name])
        ok(host, "PUT", "/keyspaces/events/kv/k", "v")
        cluster[0].stop()
        host.restart()
        equal(ok(host, "GET", "/keyspaces/events/kv/k?raw"), b"v")
        assert "using the saved list" in host.log()
