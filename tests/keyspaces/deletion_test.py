"""Goal: no write is acknowledged in a deleted keyspace, and a deletion without --force loses none.

Method: a node that has missed the deletion starts while the others are paused, so that it has only
its saved catalog at first.  Writes race against deletions.  Relays cut off a majority.
"""
import contextlib
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import Cluster, equal, wait_for
from libraries.network import Peers
from harness.api import ok, refusal, request, turn_auth_on
from harness.keyspaces import add_host, create, folders
from harness.programs import client


def check_restart(cluster, node):
    first = cluster[0]
    create(first, "events", nodes=[first.name, node.name])
    create(first, "kept", nodes=[node.name])
    ok(node, "PUT", "/keyspaces/events/kv/k", "v")
    ok(node, "GET", "/keyspaces/events/kv/k")
    node.stop()
    ok(cluster.leader(), "DELETE", "/keyspaces/events")
    create(first, "events", nodes=[first.name])
    others, starts = cluster.running(), node.log().count("keyspace=kept started")

    def resume():
        wait_for("the replicas", lambda: node.log().count("keyspace=kept started") > starts)
        with contextlib.suppress(AssertionError):
            wait_for("a read", lambda: statuses, timeout=0.4)
        for other in others:
            other.resume()

    def read():
        statuses.add(request(node, "GET", "/keyspaces/events/kv/k?consistency=stale")[0])
        return folders(node) == ["kept"]

    for other in others:
        other.pause()
    statuses, resumer = set(), threading.Thread(target=resume)
    resumer.start()
    node.start()
    wait_for("the old replica to go", read)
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


def test_the_guard_sees_the_newest_write():
    with Cluster() as cluster:
        node = cluster[0]
        for protocol, port in ("http", node.http_port), ("grpc", node.grpc_port):
            delete = f"--protocol={protocol}", "keyspace", "delete", "events"
            create(node, "events")
            for _ in range(3):
                ok(node, "PUT", "/keyspaces/events/kv/k", "v")
                assert "has 1 key: pass --force" in client(node, *delete, port=port, code=5)
                equal(refusal(node, "DELETE", "/keyspaces/events?if_empty=true"), (409, "not_empty"))
                ok(node, "DELETE", "/keyspaces/events/kv/k")
            client(node, *delete, port=port)
            client(node, *delete, port=port, code=1)


def test_either_the_write_or_the_deletion_wins():
    with Cluster(3) as cluster, ThreadPoolExecutor() as pool:
        for number in range(10):
            path = f"/keyspaces/ks{number}"
            create(cluster[0], f"ks{number}")
            deletion = pool.submit(request, cluster[1], "DELETE", path + "?if_empty=true")
            time.sleep(number ** 2 / 200)
            status = request(cluster[2], "PUT", path + "/kv/k", "v", {"Idempotency-Key": '"first"'})[0]
            assert status in (200, 404, 421, 429, 503, 504), status
            equal(deletion.result()[0], 409 if status == 200 else 200)


def test_a_cut_off_majority_loses_no_write():
    cluster = Cluster(3)
    with Peers(cluster) as peers, cluster:
        leader, host = cluster.leader(), cluster.followers()[0]
        create(leader, "events", nodes=[host.name])
        peers.cut_off = host
        status, _, body = request(leader, "DELETE", "/keyspaces/events?timeout=4s")
        ok(host, "PUT", "/keyspaces/events/kv/k", "v")
        equal((status, body.get("error", {}).get("code")), (409, "no_contact"))
        assert host.name in body["error"]["message"], body
        peers.cut_off = None
        equal(client(leader, "--keyspace=events", "get", "k"), "v\n")
        client(leader, "keyspace", "delete", "events", "--force")
        equal(refusal(host, "PUT", "/keyspaces/events/kv/k", "v"), (404, "keyspace_not_found"))


def test_only_a_silent_majority_prevents_it():
    with Cluster() as cluster:
        first, hosts = cluster[0], [add_host(cluster) for _ in range(2)]
        for name in "a", "b":
            create(first, name)
        hosts[0].kill()
        client(first, "keyspace", "delete", "a", "--force")
        hosts[1].kill()
        equal(refusal(first, "DELETE", "/keyspaces/b?timeout=4s"), (409, "no_contact"))
        client(first, "member", "remove", hosts[0].name, "--force")
        client(first, "keyspace", "delete", "b", "--force")
