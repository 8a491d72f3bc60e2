"""Goal: a removed member serves nothing and holds no call, so that clients move on to the others.

Method: removes a member of a real cluster, and calls it through every API and with real clients.
"""
import json
import subprocess

from harness import CLIENT, TIMEOUT, Cluster, Receiver, Stream, equal, fails, wait_for

STALE = "consistency=stale"


def remove(node, via):
    status, body = via.http("DELETE", f"/api/v1/cluster/nodes/{node.name}")
    assert status == 200, body


def wait_until_it_knows(node):
    wait_for("the node to learn of its removal", lambda: node.http("GET", "/livez")[0] == 503)


def check_refuses(node):
    # A call that waited for a leader would end with another code.
    for method, path, body in (("GET", "kv/k", None), ("GET", f"kv/k?{STALE}", None),
                               ("PUT", "kv/k", b"v"), ("GET", f"admin/snapshot?{STALE}", None),
                               ("GET", "watch?prefix=k", None), ("GET", "leases", None)):
        status, response = node.http(method, f"/api/v1/{path}", body)
        equal((path, status), (path, 503))
        error = json.loads(response)["error"]
        equal((error["code"], error["retryable"], error["committed"]), ("closed", True, "no"))
    with fails("UNAVAILABLE", "this node was removed from the cluster: use another node"):
        node.stub("kvstore.v1.KvStore").Get(key=b"k")
    with fails("UNAVAILABLE", "there is no address available"):
        node.kv.Range(key=b"k", serializable=True)
    for probe in "/livez", "/readyz":
        for status, body in node.http("GET", probe), node.request("GET", probe):
            assert status == 503 and b"removed" in body.lower(), (probe, status, body)
    assert "was removed" in node.status()["problem"]


def test_clients_move_on():
    with Cluster(3) as cluster:
        leader, node = cluster.leader(), cluster.followers()[0]
        lease = node.lease.LeaseGrant(TTL=600).ID
        events = Receiver(node.stub("kvstore.v1.KvStore").Watch(range={"all": True}))
        with Stream(node.lease.LeaseKeepAlive) as renewals:
            renewals.send(ID=lease)
            equal(renewals.receive().ID, lease)
            events.receive()
            remove(node, via=node)
            with fails("UNAVAILABLE", "etcdserver: server stopped"):
                renewals.receive()
            with fails("UNAVAILABLE"):
                while events.receive():
                    pass
        check_refuses(node)

        for i in range(20):
            equal(cluster.etcdctl("put", f"k{i}", "v"), "OK\n")
        for protocol, port in ("http", "http_port"), ("grpc", "grpc_port"):
            servers = ",".join(f"127.0.0.1:{getattr(one, port)}" for one in (node, leader))
            subprocess.run([CLIENT, "--protocol", protocol, "--server",
                            servers, "put", "k", "v", "--no-request-id"], check=True,
                           timeout=TIMEOUT)


def test_while_down_and_after_a_restart():
    with Cluster(3) as cluster:
        leader, (node, other) = cluster.leader(), cluster.followers()
        leader.kv.Put(key=b"k", value=b"old")
        node.stop()
        remove(node, via=leader)
        node.start()
        wait_until_it_knows(node)
        check_refuses(node)

        # Its log lacks the removal, and now no member can tell it.
        for one in leader, other, node:
            one.kill()
        node.start()
        check_refuses(node)
