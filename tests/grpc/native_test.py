"""Checks the service of kvstore.proto with Python's gRPC library: results, errors, retries, limits."""
import contextlib
import queue
import random
import time

import grpc

from harness import MIB, TIMEOUT, Cluster, equal, wait_for
from harness.protocol import make_channel, make_stub, messages

pb = messages("kvstore.v1")
SERVICE = "kvstore.v1.KvStore"


@contextlib.contextmanager
def single_store(**arguments):
    with Cluster(**arguments) as cluster:
        yield cluster[0].stub(SERVICE)


def failure(method, *request, **fields):
    """Returns the gRPC status and the Error of a call that must fail."""
    try:
        response = method(*request, **fields)
        if isinstance(response, grpc.Call):
            list(response)
    except grpc.RpcError as error:
        details = pb.StatusDetails.FromString(dict(error.trailing_metadata())["grpc-status-details-bin"])
        equal((details.code, details.message), (error.code().value[0], error.details()))
        return error.code().name, details.detail.error
    raise AssertionError("the call succeeded")


def refused(status, code, method, *request, **fields):
    actual, error = failure(method, *request, **fields)
    assert (actual, error.code, error.committed) == (status, code, "no"), (actual, error)
    return error


def invalid(method, *request, **fields):
    return refused("INVALID_ARGUMENT", "invalid", method, *request, **fields)


def put(key, value=b"", **fields):
    return {"op": "PUT", "range": {"key": key}, "value": value, **fields}


def get(key):
    return {"op": "GET", "range": {"key": key}}


def pieces(key, value, piece_bytes=700_001, **fields):
    yield pb.PutRequest(**{"key": key, "value_bytes": len(value), **fields})
    for at in range(0, len(value), piece_bytes):
        yield pb.PutRequest(value=value[at:at + piece_bytes])


def joined(chunks):
    pairs = []
    for chunk in chunks:
        pairs += [(item.key, item.value) for item in chunk.items]
        if chunk.data:
            pairs[-1] = (pairs[-1][0], pairs[-1][1] + chunk.data)
    return pairs


def test_keys():
    with single_store() as store:
        first = store.Put(key=b"\xff\0", value=b"1", ttl_ms=600_000)
        equal((first.header.node_id, first.item.ttl_ms), ("node1", 600_000))
        revision = first.header.revision
        equal(store.Put(key=b"\xff\0", if_mod_revision=revision, prev=True).prev.value, b"1")
        equal(store.Get(key=b"\xff\0", read={"revision": revision}).item.value, b"1")
        equal(store.Delete(key=b"\xff\0", prev=True).prev.version, 2)
        keys = [b"k%04d" % i for i in range(1001)]
        store.Batch(operations=[put(key) for key in keys[1:]])
        store.Txn(then_ops=[put(b"j"), put(keys[0]), put(b"l")])
        for reverse in False, True:
            request = {"range": {"prefix": b"k"}, "reverse": reverse}
            page = store.List(**request)
            last = store.List(**request, cursor=page.cursor)
            equal((len(page.items), last.cursor), (1000, b""))
            equal([item.key for item in [*page.items, *last.items]], sorted(keys, reverse=reverse))
        deleted = store.DeleteRange(range={"start": b"k", "end": b"l"}, limit=1000)
        equal((deleted.deleted, deleted.more), (1000, True))
        equal(joined(store.Export()), [(b"j", b""), (keys[-1], b""), (b"l", b"")])


def test_writes_report_a_new_term_at_once():
    with Cluster(3) as cluster:
        store = cluster[0].stub(SERVICE)
        for write in (lambda: store.DeleteRange(range={"prefix": b"k"}),
                      lambda: store.Batch(operations=[put(b"k")])):
            target = cluster.followers()[0]
            term = store.Put(key=b"k").header.term
            store.TransferLeader(node_id=target.name)
            assert write().header.term > term


def test_errors():
    with single_store() as store:
        revision = [store.Put(key=b"k") for _ in range(3)][-1].header.revision
        equal(refused("NOT_FOUND", "not_found", store.Get, key=b"x").header.revision, revision)
        refused("NOT_FOUND", "lease_not_found", store.Put, key=b"k", lease=5)
        error = refused("FAILED_PRECONDITION", "precondition_failed", store.Put, key=b"k", if_absent=True)
        equal(error.current_revision, revision)
        refused("FAILED_PRECONDITION", "wrong_cluster", store.Put, key=b"k", header={"cluster_id": "é" * 9000})
        refused("INVALID_ARGUMENT", "future_revision", store.List, read={"revision": 99})
        refused("INVALID_ARGUMENT", "too_large", store.Put, key=b"k", value=bytes(2 * MIB))
        store.Compact(revision=revision)
        refused("OUT_OF_RANGE", "compacted", store.Get, key=b"k", read={"revision": 2})
        equal(refused("OUT_OF_RANGE", "compacted", store.Watch, from_revision=2).compacted_revision, revision)
        for method in (store.Put, store.Get, store.Delete, store.DeleteRange, store.Txn, store.Batch,
                       store.AddNode):
            invalid(method)
        for header in {"request_id": "a b"}, {"request_id": "a" * 129}, {"timeout_ms": 2**63}:
            invalid(store.Put, key=b"k", header=header)
        for operation in ({}, {"op": 9}, {"op": "DELETE"}, put(b"k", None), put(b"k", if_absent=True),
                          {"op": "RANGE", "limit": 10_001}, get(b"k") | {"prev": True}):
            assert "then[1]" in invalid(store.Txn, then_ops=[put(b"a"), operation]).message
        for compare in {}, {"target": "VALUE", "number": 1}, {"target": "EXISTS", "op": "LESS"}:
            invalid(store.Txn, compares=[compare | {"range": {"key": b"k"}}], then_ops=[put(b"k")])
        invalid(store.List, range={"prefix": b"a", "all": True})
        invalid(store.List, read={"consistency": 3})
        invalid(store.DeleteRange, range={"all": True}, limit=10_001)
        invalid(store.Batch, operations=[put(b"k")] * 1001)
        invalid(store.Batch, operations=[put(b"k")], header={"request_id": "a" * 121})
        equal(store.List().header.revision, revision)


def test_large_values():
    with single_store() as store:
        sizes = [0, MIB, MIB + 1, 3 * MIB, 5, 4 * MIB + 7]
        pairs = [(b"%d" % i, random.randbytes(size)) for i, size in enumerate(sizes)]
        for key, value in pairs:
            store.Upload(pieces(key, value))
            equal(joined(store.Download(key=key)), [(key, value)])
        store.Put(key=b"2", value=pairs[2][1])
        equal(joined(store.Export()), pairs)
        equal(joined(store.Export(reverse=True, limit=3)), pairs[:2:-1])
        equal(store.Get(key=b"3").item.value_bytes, 3 * MIB)
        for key, value in pairs:
            item = store.Get(key=key).item
            assert (item.value, item.value_omitted) == ((value, False) if len(value) <= 3 * MIB else (b"", True))
        equal([item.value_omitted for item in store.List(range={"key": b"2"}).items], [True])
        assert not any(item.value_omitted for chunk in store.Export() for item in chunk.items)
        results = store.Batch(operations=[get(b"1")] * 4).results
        equal([result.items[0].value_bytes for result in results], [0, 0, 0, MIB])
        equal([result.items[0].value_omitted for result in results], [False, False, False, True])
        for declared in None, 2 * MIB - 1, 2 * MIB + 1:
            invalid(store.Upload, pieces(b"x", bytes(2 * MIB), value_bytes=declared))
        refused("INVALID_ARGUMENT", "too_large", store.Upload, pieces(b"x", b"", value_bytes=2**40))
        refused("NOT_FOUND", "not_found", store.Download, key=b"x")


@contextlib.contextmanager
def stalled_download(value, **arguments):
    """Yields a stub, the first chunk of a download, and its unread rest."""
    with Cluster(**arguments) as cluster, make_channel(cluster.address, [("grpc.http2.bdp_probe", 0)]) as channel:
        store = cluster[0].stub(SERVICE)
        store.Upload(pieces(b"k", value))
        download = make_stub(channel, SERVICE, None).Download(key=b"k")
        yield store, next(download), download


def test_download_outlives_its_reader():
    value = random.randbytes(12 * MIB)
    with stalled_download(value, settings={"limits.reader_age_ms_max": 1000}) as (store, first, rest):
        store.Put(key=b"k", value=b"new")
        time.sleep(1.2)
        equal(joined([first, *rest]), [(b"k", value)])


def test_stalled_clients():
    with stalled_download(bytes(12 * MIB), settings={"limits.readers_max": 1},
                          options={"send_timeout_ms": 100, "min_bytes_per_second": 2 * MIB}) as (store, _, rest):
        wait_for("the only reader", store.List)
        refused("UNAVAILABLE", "timeout", list, rest)
        requests = queue.SimpleQueue()
        requests.put(pb.PutRequest(key=b"k", value_bytes=2 * MIB, header={"timeout_ms": 100}))
        refused("UNAVAILABLE", "timeout", store.Upload, iter(requests.get, None))
        requests.put(None)


def test_request_ids():
    with Cluster(3) as cluster:
        leader, follower = cluster.leader(), cluster.followers()[0]
        writes = [
            lambda store: store.Put(key=b"a", value=b"1", if_absent=True, header={"request_id": "put"}),
            lambda store: store.Upload(pieces(b"b", bytes(3 * MIB), header={"request_id": "upload"})),
            lambda store: store.Txn(then_ops=[put(b"c"), get(b"a")], header={"request_id": "txn"}),
            lambda store: store.Delete(key=b"a", header={"request_id": "delete"}),
            lambda store: store.DeleteRange(range={"all": True}, header={"request_id": "range"})]
        batch = {"operations": [put(b"d", b"1"), put(b"d", b"2", if_absent=True), get(b"d"), get(b"e")],
                 "header": {"request_id": "b" * 120}}
        originals = [write(leader.stub(SERVICE)) for write in writes]
        revision = leader.stub(SERVICE).Batch(**batch).header.revision
        leader.kill()
        store = follower.stub(SERVICE)
        wait_for("a new leader", store.List)
        for write, original in zip(writes, originals):
            replay = write(store)
            equal((replay.header.replayed, replay.header.revision), (True, original.header.revision))
            replay.header.CopyFrom(original.header)
            equal(replay, original)
        equal([(result.replayed, result.error.code) for result in store.Batch(**batch).results],
              [(True, ""), (True, "precondition_failed"), (False, ""), (False, "not_found")])
        equal(follower.http("PUT", "/api/v1/kv/a", "1", {"Idempotency-Key": "put", "If-None-Match": "*"})[0], 200)
        for method, fields in (store.Put, {"key": b"z"}), (store.DeleteRange, {"range": {"all": True}}):
            refused("INVALID_ARGUMENT", "idempotency_mismatch", method, header={"request_id": "put"}, **fields)
        equal(store.List().header.revision, revision)


def test_range_too_large_for_one_transaction():
    with single_store() as store:
        for i in range(66):
            store.Put(key=b"%d" % i, value=bytes(MIB))
        header = {"request_id": "r", "timeout_ms": TIMEOUT * 1000}
        first, retry = (store.DeleteRange(range={"all": True}, header=header) for _ in range(2))
        equal((retry.deleted, retry.more, retry.header.replayed), (first.deleted, True, True))
        equal(len(store.List(keys_only=True).items), 66 - first.deleted)


def test_without_quorum():
    with Cluster(2) as cluster:
        store = cluster.leader().stub(SERVICE)
        store.Put(key=b"k")
        cluster.followers()[0].kill()
        for request_id in "", "id":
            status, error = failure(store.Put, key=b"k", header={"timeout_ms": 50, "request_id": request_id})
            is_safe = error.committed == "no" or request_id != ""
            equal((status, error.retryable), ("UNAVAILABLE" if is_safe else "UNKNOWN", is_safe))
        wait_for("the leader to step down", lambda: store.Health().status == "unavailable")
        assert not store.ClusterStatus().HasField("leader")
        results = store.Batch(operations=[put(b"k"), put(b"k"), put(b"other")], header={"timeout_ms": 50}).results
        assert results[0].error.retryable and all(later.error.message.startswith("not started") for later in results[1:])
        equal(store.Get(key=b"k", read={"consistency": "STALE"}).item.version, 1)


def test_watch_and_leases():
    with single_store() as store:
        watch = store.Watch(range={"prefix": b"w"}, prev=True)
        start = next(watch).header.revision
        lease = store.GrantLease(ttl_ms=600_000).id
        store.Put(key=b"w\xfe", lease=lease)
        store.Put(key=b"w\xff", value=bytes(MIB + 1), lease=lease)
        equal([entry.key for entry in store.GetLease(id=lease, after=b"w\xfe").keys], [b"w\xff"])
        equal(store.RevokeLease(id=lease).deleted, 2)
        events = []
        while len(events) < 4:
            events += next(watch).events
        equal([(e.type, e.item.mod_revision - start, e.more, e.item.value_bytes, e.prev.value_bytes)
               for e in events],
              [(0, 1, False, 0, 0), (0, 2, False, MIB + 1, 0), (1, 3, True, 0, 0), (1, 3, False, 0, MIB + 1)])
        watch.cancel()


def test_maintenance():
    with single_store() as store:
        equal(store.BumpRevision(revision=1000).compacted_revision, 1000)
        equal(store.TakeSnapshot().revision, 1000)
        hashes = store.Hash()
        assert hashes.complete and hashes.members[0].hash
