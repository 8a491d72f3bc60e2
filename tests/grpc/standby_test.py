"""Goal: a standby refuses each kind of write in each API, names the primary, and stays unchanged.

Method: a cluster with data is told to follow a source.  Its leader and its follower get the writes.
"""
import contextlib
import json

from harness import MIB, Cluster, Stream, equal, fails
from native_test import SERVICE, refused

MESSAGE = "this cluster is a read-only standby: send writes to the primary at east:8081"
LEASE = 7
LARGE = b"x" * (MIB + 1)  # is uploaded in parts


def call(node, method, path, body=None, headers=None, status=200):
    actual, text = node.http(method, "/api/v1" + path, body, headers)
    assert actual == status, (method, path, headers, actual, text)
    return json.loads(text)


@contextlib.contextmanager
def standby():
    with Cluster(2, settings={"raft.election_timeout_ms": 3000}) as cluster:
        node = cluster.leader()
        node.lease.LeaseGrant(ID=LEASE, TTL=3600)
        node.kv.Put(key=b"k", value=b"v", lease=LEASE)
        node.auth.UserAdd(name="root", password="secret")
        node.auth.UserAdd(name="app", password="secret")
        call(node, "POST", "/auth/keys", {"user": "app"})
        call(node, "POST", "/mirror/follow", {"peer": {"cluster_id": "east", "address": "east:8081"},
                                              "position": {"revision": 100}, "force": True})
        before = call(node, "GET", "/mirror")["head"]  # counts keys, leases, rules and stored results
        yield cluster.running()
        equal(call(node, "GET", "/mirror")["head"], before)


def check_error(document):
    equal([document["error"][name] for name in ("code", "message", "committed", "retryable")],
          ["standby", MESSAGE, "no", False])


def test_http():
    put = {"op": "put", "key": "k", "text": "new"}
    batch = {"operations": [put, {"op": "delete", "key": "k", "prev": True}, {"op": "get", "key": "k"}]}
    with standby() as nodes:
        for node in nodes:
            for headers in ({}, {"Idempotency-Key": "once"}):
                for request in (("PUT", "/kv/k", "new"), ("PUT", "/kv/k", LARGE), ("DELETE", "/kv/k"),
                                ("DELETE", "/kv?prefix=k"), ("POST", "/txn", {"then": [put]})):
                    check_error(call(node, *request, headers=headers, status=409))
                results = call(node, "POST", "/batch", batch, headers, 207)["results"]
                equal([result["status"] for result in results], [409, 409, 200])
                for result in results[:2]:
                    check_error(result)
            [key] = call(node, "GET", "/auth/keys?user=app")["keys"]
            for request in (("POST", "/leases", {"ttl": "1h"}), ("POST", f"/leases/{LEASE}/keepalive"),
                            ("DELETE", f"/leases/{LEASE}"), ("DELETE", f"/auth/keys/{key['id']}")):
                check_error(call(node, *request, status=409))


def test_native():
    def check(method, *request, **fields):
        equal(refused("FAILED_PRECONDITION", "standby", method, *request, **fields).message, MESSAGE)

    put = {"op": "PUT", "range": {"key": b"k"}, "value": b"new"}
    with standby() as nodes:
        for store in (node.stub(SERVICE) for node in nodes):
            for header in ({}, {"request_id": "once"}):
                check(store.Put, header=header, key=b"k")
                check(store.Delete, header=header, key=b"k")
                check(store.DeleteRange, header=header, range={"prefix": b"k"})
                check(store.Txn, header=header, then_ops=[put])
                check(store.Upload, iter([store.Upload.request(
                    header=header, key=b"k", value=LARGE, value_bytes=len(LARGE))]))
                [result] = store.Batch(header=header, operations=[put]).results
                equal((result.error.code, result.error.message), ("standby", MESSAGE))
            check(store.GrantLease, ttl_ms=60_000)
            check(store.KeepAlive, id=LEASE)
            check(store.RevokeLease, id=LEASE)


def test_etcd():
    def check(method, **fields):
        with fails("FAILED_PRECONDITION", MESSAGE):
            method(**fields)

    with standby() as nodes:
        for node in nodes:
            check(node.kv.Put, key=b"k")
            check(node.kv.Put, key=b"k", value=LARGE)
            check(node.kv.DeleteRange, key=b"a", range_end=b"z")
            check(node.kv.Txn, success=[{"request_put": {"key": b"k"}}])
            check(node.lease.LeaseGrant, TTL=60)
            check(node.lease.LeaseRevoke, ID=LEASE)
            with Stream(node.lease.LeaseKeepAlive) as stream:
                stream.send(ID=LEASE)
                check(stream.receive)
            check(node.lock.Lock, name=b"lock", lease=LEASE)
            check(node.election.Campaign, name=b"vote", lease=LEASE)
            check(node.auth.UserAdd, name="new", password="secret")
            check(node.auth.RoleAdd, name="new")
            # etcdctl first creates the role root.  The state of auth itself is the standby's own.
            assert MESSAGE in node.etcdctl("auth", "enable", ok=False)
