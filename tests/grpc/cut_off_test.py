"""Goal: a node that loses its leader or its leadership does not hold clients longer than it must.

Method: pauses the other nodes of a real cluster.
"""
import contextlib
import json

from harness import REQUIRE_LEADER, Cluster, Receiver, Stream, equal, fails, prefix, wait_for

NO_LEADER = "UNAVAILABLE", "etcdserver: no leader"


def check_calls_end_early(cluster, node):
    lease, other = (node.lease.LeaseGrant(TTL=600).ID for _ in range(2))
    node.lock.Lock(name=b"l", lease=other)
    lock = node.lock.Lock.future(name=b"l", lease=lease, metadata=REQUIRE_LEADER)
    wait_for("the contender", lambda: node.kv.Range(**prefix(b"l/")).count == 2)
    with Stream(node.lease.LeaseKeepAlive, REQUIRE_LEADER) as renewals, contextlib.closing(node.connect()) as gateway:
        renewals.send(ID=lease)
        equal(renewals.receive().TTL, 600)
        for peer in set(cluster.nodes) - {node}:
            peer.pause()
        patient = node.kv.Range.future(key=b"k")  # ends at the server's timeout
        renewals.send(ID=lease)
        gateway.request("POST", "/v3/lease/keepalive", json.dumps({"ID": lease}), {"Grpc-Metadata-Hasleader": "true"})
        observer = Receiver(node.election.Observe(name=b"e", metadata=REQUIRE_LEADER))
        pieces = Receiver(node.kv.RangeStream(**prefix(b"l/"), metadata=REQUIRE_LEADER))
        for end in renewals.receive, observer.receive, pieces.receive, lock.result:
            with fails(*NO_LEADER):
                end()
        assert b"no leader" in gateway.getresponse().read()
        assert not patient.done()
    for peer in cluster.nodes:
        peer.resume()


def test_a_follower_ends_calls_that_require_a_leader():
    with Cluster(3) as cluster:
        check_calls_end_early(cluster, cluster.followers()[0])


def test_a_former_leader_ends_calls_that_require_a_leader():
    with Cluster(3) as cluster:
        check_calls_end_early(cluster, cluster.leader())


def test_displaced_writes_go_to_the_next_leader():
    with Cluster(3) as cluster, contextlib.ExitStack() as stack:
        leader, followers = cluster.leader(), cluster.followers()
        revision = leader.kv.Put(key=b"first").header.revision
        for node in followers:
            node.pause()
        requests = [("POST", "admin/compact", {"revision": revision}), *[("PUT", "kv/k", {"value": "dg=="})] * 5]
        connections = [stack.enter_context(contextlib.closing(leader.connect(leader.http_port))) for _ in requests]
        for connection, (method, path, body) in zip(connections, requests, strict=True):
            connection.request(method, f"/api/v1/{path}?timeout=1h", json.dumps(body), {"Content-Type": "application/json"})
        wait_for("the leader to step down", lambda: leader.status()["leader"] is None)
        leader.pause()
        for node in followers:
            node.kill()  # with the entries in its socket
            node.start()
        cluster.leader()
        leader.resume()
        equal([connection.getresponse().status for connection in connections], [200] * 6)
        equal(leader.kv.Range(key=b"k").kvs[0].version, 5)


def test_an_unanswered_renewal_may_be_repeated():
    with Cluster(2) as cluster:
        node = cluster.followers()[0]
        lease = node.lease.LeaseGrant(TTL=600).ID
        cluster.leader().pause()
        for method, path in ("POST", f"leases/{lease}/keepalive"), ("GET", "leases"):
            status, body = node.http(method, f"/api/v1/{path}?timeout=100ms")
            equal((status, json.loads(body)["error"]["retryable"]), (503, True))
