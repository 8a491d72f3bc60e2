"""Goal: a node that has never been up to date serves nothing, and sends its clients elsewhere.

Method: real servers.  Requests have timeouts beyond that of the test, so one that waits fails it.
"""
import json
import shutil
import socket
import threading

from harness import Cluster, Stream, equal, fails, free_port, prefix, wait_for
from harness.relay import Relay
from harness.programs import client
from native_test import SERVICE, failure
from replacement import get, members, start

ELSEWHERE = "UNAVAILABLE", "there is no address available"


def check_etcd_api_refuses(node):
    for method, fields in [(node.kv.Range, {"key": b"old", "serializable": True}), (node.kv.Range, {"key": b"old"}),
                           (node.kv.Put, {"key": b"k"}), (node.kv.Txn, {}), (node.lease.LeaseGrant, {"TTL": 9}),
                           (node.cluster.MemberList, {}), (node.maintenance.Status, {}),
                           (node.maintenance.HashKV, {}), (node.auth.AuthStatus, {}), (node.lock.Lock, {"name": b"l"}),
                           (node.auth.Authenticate, {"name": "root", "password": "p"})]:
        with fails(*ELSEWHERE):
            method(**fields)
    with fails(*ELSEWHERE):
        list(node.maintenance.Snapshot())
    for method in node.watch.Watch, node.lease.LeaseKeepAlive:
        with Stream(method) as stream, fails(*ELSEWHERE):
            stream.receive()
    equal(get(node.grpc_port, "/v3/kv/range", b'{"key":"b2xk","serializable":true}')[0], 503)
    for path in "/health?serializable=true", "/readyz/serializable_read", "/readyz?exclude=linearizable_read":
        equal((path, get(node.grpc_port, path)[0]), (path, 503))


def check_all_apis_refuse(node):
    check_etcd_api_refuses(node)
    for method, path in [("GET", "kv/old?consistency=stale&"), ("GET", "kv?consistency=stale&"), ("GET", "kv/old?"),
                         ("PUT", "kv/k?"), ("GET", "watch?prefix=o&wait=1s&"), ("GET", "leases?"),
                         ("GET", "admin/snapshot?consistency=stale&"), ("GET", "keyspaces/other/kv?")]:
        status, body = node.http(method, f"/api/v1/{path}timeout=1h")
        equal((path, status, json.loads(body)["error"]["retryable"]), (path, 503, True))
    status, error = failure(node.stub(SERVICE).ListLeases, header={"timeout_ms": 3_600_000})
    equal((status, error.committed), ("UNAVAILABLE", "no"))
    equal([node.http("GET", path)[0] for path in ("/readyz", "/livez", "/metrics", "/api/v1/cluster/status")],
          [503, 200, 200, 200])
    equal(get(node.grpc_port, "/livez")[0], 200)


def wipe(node):
    node.kill()
    shutil.rmtree(node.data_dir)
    node.start()


def test_a_wiped_node_refuses():
    with Cluster(3) as cluster:
        cluster[0].kv.Put(key=b"old", value=b"v")
        node = cluster.followers()[0]
        wipe(node)
        check_all_apis_refuse(node)
        assert b"wiped" in node.http("GET", "/api/v1/kv/old")[1]
        assert "wiped" in client(node, "member", "list", code=3)
        listed = json.loads(client(node, "member", "list", "--format=json", others=[cluster.leader()]))
        equal(len(listed["members"]), 3)
        for _ in range(6):
            equal(cluster.etcdctl("get", "old", "--consistency=s"), "old\nv\n")
            cluster.etcdctl("put", "new", "v")


def test_a_wiped_member_without_peers_refuses():
    with members(2) as nodes:
        start(*nodes)
        nodes[1].kill()
        wipe(nodes[0])
        # It cannot tell that the cluster exists, so requests that need a leader wait, unless the client retries.
        with fails(*ELSEWHERE):
            nodes[0].kv.Range(key=b"k", serializable=True)
        with fails(*ELSEWHERE):  # well before the server's timeout
            nodes[0].kv.Put(key=b"k", metadata=[("client-api-version", "3.7")], timeout=6.5)
        equal(get(nodes[0].grpc_port, "/livez")[0], 503)
        nodes[1].start()
        check_etcd_api_refuses(nodes[0])


def test_a_joining_node_refuses_until_it_has_caught_up():
    is_fast = threading.Event()

    def throttle(pieces):
        for piece in pieces:
            is_fast.wait(len(piece) / 50_000)
            yield piece

    with Cluster() as cluster:
        leader, node = cluster[0], cluster.make_node()
        for _ in range(40):
            revision = leader.kv.Put(key=b"old", value=bytes(100_000)).header.revision
        with Relay(int(node.raft_address.split(":")[1]), lambda link: link.forward(throttle)) as relay:
            node.flags += ["--advertise-address", relay.address]
            node.start()
            check_all_apis_refuse(node)
            leader.cluster.MemberAdd(peerURLs=["http://" + relay.address], isLearner=True)
            wait_for("the node to join", lambda: node.status()["cluster_id"] == leader.status()["cluster_id"])
            check_all_apis_refuse(node)
            is_fast.set()

            def first_event():
                with Stream(node.watch.Watch) as stream:
                    stream.send(create_request=prefix(b"o"))
                    equal(stream.receive().header.revision, revision)
                    leader.kv.Put(key=b"other")
                    return stream.receive().events[0]
            equal(wait_for("a watch", first_event).kv.key, b"other")
            equal(len(leader.cluster.MemberRemove(ID=int(node.status()["node"]["id"], 16)).members), 1)


def test_the_first_request_waits_for_a_new_cluster():
    with Cluster(0) as cluster:
        nodes = [cluster.make_node() for _ in range(2)]
        for node in nodes:
            node.flags += ["--initial-members", ",".join(f"{one.name}={one.raft_address}" for one in nodes)]
        nodes[0].start()
        for _ in range(2):  # together, they outlast the time in which all requests wait
            with fails(*ELSEWHERE):
                nodes[0].maintenance.Status()
        store = nodes[0].stub(SERVICE)
        calls = [store.ListLeases.future(header={"timeout_ms": 3_600_000}) for _ in range(600)]
        calls.append(nodes[0].kv.Put.future(key=b"k"))
        pieces = nodes[0].kv.RangeStream(key=b"k")
        nodes[1].start()
        equal({call.code().name for call in calls}, {"OK"})
        assert list(pieces)


def test_a_ready_node_listens_on_all_ports():
    """strace makes each listener slow to start."""
    with Cluster(0, options={"max_connections": 1000}) as cluster:
        node, last_port = cluster.make_node("--bootstrap"), free_port()
        node.settings["apis"] = [{"name": f"api{port}", "plugin": "api-http", "listen": f"127.0.0.1:{port}"}
                                 for port in (node.http_port, node.grpc_port, last_port)]
        command = ["strace", "-D", "-o/dev/null", "-etrace=listen", "-einject=listen:delay_enter=500ms",
                   *node.command()]
        node.command = lambda: command
        node.start()
        node.wait_ready()
        socket.create_connection(("127.0.0.1", last_port)).close()
        node.kill()  # LeakSanitizer does not work under strace
