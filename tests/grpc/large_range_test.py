"""Goal: a list of any size is served in bounded memory, and a client that stalls delays no other.
Method: real servers with the default limits.  A transaction, which builds the whole message, is the reference."""
import base64
import concurrent.futures
import http.client
import json
import random
import re
import threading
from pathlib import Path

from google.protobuf.json_format import MessageToDict
from harness import MIB, SANITIZED, Cluster, basic, equal, fails, pb, prefix, wait_for
from raw_http2 import INTERNAL_ERROR, PUT, RANGE, REFUSED_STREAM, Client, framed, metric, window_update

ALL = prefix(b"k/")
TXN = "/etcdserverpb.KV/Txn"
DELETE = "/etcdserverpb.KV/DeleteRange"
LIST = framed(pb.RangeRequest(**ALL))


def value_of(number, size):
    return b"%05d" % number * (size // 5)


def fill(node, count, size):
    step = min(100, 1_000_000 // size)
    for first in range(0, count, step):
        node.kv.Txn(success=[{"request_put": {"key": b"k/%05d" % i, "value": value_of(i, size)}}
                             for i in range(first, min(first + step, count))])


def bytes_read(node):
    return int(re.search(r"rchar: (\d+)", Path(f"/proc/{node.process.pid}/io").read_text())[1])


def check_values(values, count, size):
    equal([value == value_of(i, size) for i, value in enumerate(values)], [True] * count)


def check_pages(readers, size, growth_max=64 * MIB, **order):
    def read(_):
        page = node.kv.Range(**ALL, limit=10_000, **order)
        equal((page.count, page.more), (10_001, True))
        check_values((kv.value for kv in page.kvs), 10_000, size)

    with Cluster() as (node,), concurrent.futures.ThreadPoolExecutor(readers) as pool:
        fill(node, 10_001, size)
        before = node.rss("VmRSS")
        list(pool.map(read, range(readers)))
        growth = node.rss("VmHWM") - before
        print(f"peak RSS grew by {growth // MIB} MiB")
        assert SANITIZED or growth < growth_max


def test_a_page_of_large_nodes():
    check_pages(1, 55_000)


def test_three_pages_of_pods():
    check_pages(3, 20_000)


def test_a_sorted_page_of_large_nodes():
    check_pages(1, 55_000, 96 * MIB, sort_target="MOD")


def test_each_kind_of_response_can_exceed_the_memory_limit():
    with Cluster() as (node,):
        fill(node, 10_000, 55_000)
        before, marker = node.rss("VmRSS"), {"request_put": {"key": b"marker"}}
        by_value, old = ALL | {"sort_target": "VALUE"}, ALL | {"revision": node.status()["revision"]}
        for read in (
            lambda: node.kv.Range(**by_value).kvs,
            lambda: next(node.kv.RangeStream(**ALL, min_mod_revision=1)).range_response.kvs,
            lambda: node.kv.Txn(success=[marker, {"request_range": by_value}]).responses[1].response_range.kvs,
            lambda: node.kv.Txn(success=[marker, {"request_range": old}]).responses[1].response_range.kvs,
            lambda: node.kv.DeleteRange(**ALL, prev_kv=True).prev_kvs,
        ):
            check_values((kv.value for kv in read()), 10_000, 55_000)
        growth = node.rss("VmHWM") - before
        print(f"peak RSS grew by {growth // MIB} MiB")
        assert SANITIZED or growth < 256 * MIB


def test_values_that_differ_late_are_sorted():
    generator = random.Random(1)
    with Cluster(options={"max_request_bytes": 8 * MIB}) as (node,):
        items = [(b"k/%03d" % i, bytes(generator.choice([0, 167_772, 900_000, 2 * MIB])) + generator.choice([b"", b"\0", b"a", b"\xff"]))
                 for i in range(100)]
        for key, value in items:
            node.kv.Put(key=key, value=value)
        for order in "ASCEND", "DESCEND":
            expected = sorted(items, key=lambda item: item[1], reverse=order == "DESCEND")
            request = ALL | {"sort_target": "VALUE", "sort_order": order}
            written = node.kv.Txn(success=[{"request_put": {"key": b"marker"}}, {"request_range": request}])
            for found in node.kv.Range(**request), written.responses[1].response_range:
                assert [(kv.key, kv.value) for kv in found.kvs] == expected
            found = node.kv.Range(**request, keys_only=True, limit=60)
            equal([(kv.key, kv.value) for kv in found.kvs], [(key, b"") for key, _ in expected[:60]])


def test_equal_values_are_read_only_a_few_times():
    with Cluster() as (node,):
        value = random.Random(1).randbytes(55_000)  # the store would compress zeros
        for first in range(0, 5000, 10):
            node.kv.Txn(success=[{"request_put": {"key": b"k/%05d" % i, "value": value}} for i in range(first, first + 10)])
        before = bytes_read(node)
        equal([kv.key for kv in node.kv.Range(**ALL, sort_target="VALUE", limit=1).kvs], [b"k/00000"])
        passes = (bytes_read(node) - before) / (5000 * 55_000)
        print(f"the values were read {passes:.1f} times")
        assert 1 <= passes < 6


def test_a_write_whose_response_exceeds_the_limit_of_grpc_has_taken_effect():
    with Cluster() as (node,):
        fill(node, 20, 1_000_000)
        with fails("UNAVAILABLE", "the write has taken effect, but the response exceeds 2 GiB"):
            node.kv.Txn(success=[{"request_put": {"key": b"marker"}}, *[{"request_range": ALL}] * 120])
        equal(node.kv.Range(key=b"marker").count, 1)


def random_range(generator, newest):
    request = {"key": b"k/%03d" % generator.randrange(40), "range_end": generator.choice([b"k0", b"\0", b"k/080"])}
    choices = {"limit": generator.choice([1, 2, generator.randrange(120)]), "keys_only": True, "sort_order": "DESCEND"}
    choices |= {name: generator.randint(1, newest) for name in ("revision", "min_mod_revision", "max_create_revision")}
    return request | {name: value for name, value in choices.items() if generator.random() < 0.3}


def check_against_whole_messages(**cluster):
    generator = random.Random(1)
    with Cluster(options={"max_request_bytes": 8 * MIB}, **cluster) as (node,):
        lease = node.lease.LeaseGrant(TTL=3600).ID
        sizes = [0, 1, 2, 127, 128, 16_384, 100_001] * 20 + [MIB - 1, MIB, MIB + 1] * 4
        node.kv.Put(key=b"k/050-large", value=generator.randbytes(7 * MIB), lease=lease)
        for size in generator.sample(sizes, len(sizes)):
            node.kv.DeleteRange(key=b"k/%03d" % generator.randrange(500))
            newest = node.kv.Put(key=b"k/%03d" % generator.randrange(100), value=generator.randbytes(size),
                                 lease=generator.choice([0, lease])).header.revision
        client, largest = Client(node), 0
        for request in [ALL, prefix(b"none"), *(random_range(generator, newest) for _ in range(30))]:
            whole = node.kv.Txn(success=[{"request_range": request}])
            expected = whole.responses[0].response_range
            expected.header.CopyFrom(whole.header)
            assert client.call(RANGE, framed(pb.RangeRequest(**request))).data == framed(expected), request
            status, body = node.request("POST", "/v3/kv/range", MessageToDict(pb.RangeRequest(**request)))
            document = MessageToDict(expected, preserving_proto_field_name=True)
            assert (status, body.decode()) == (200, json.dumps(document, separators=(",", ":"))), request
            largest = max(largest, expected.ByteSize())
        assert largest > 10 * MIB, "the responses must need several pieces"


def test_pieces_equal_the_whole_message():
    check_against_whole_messages()


def test_pieces_equal_the_whole_message_with_sqlite():
    check_against_whole_messages(settings={"state.plugin": "storage-sqlite"})


def test_a_large_transaction_equals_its_ranges():
    generator = random.Random(1)
    with Cluster(options={"max_request_bytes": 8 * MIB}) as (node,):
        lease = node.lease.LeaseGrant(TTL=3600).ID
        sizes = [0, 1, 27, 321, 16_384, 100_001] * 20 + [MIB - 1, MIB, MIB + 1, 2 * MIB] * 4
        for size in generator.sample(sizes, len(sizes)):
            newest = node.kv.Put(key=b"k/%03d" % generator.randrange(100), value=generator.randbytes(size),
                                 lease=generator.choice([0, lease])).header.revision
        ranges = [ALL] * 3 + [random_range(generator, newest) for _ in range(12)]
        request = pb.TxnRequest(success=[{"request_txn": {"success": [{"request_range": one} for one in ranges]}}])
        response, = Client(node).call(TXN, framed(request)).messages(pb.TxnResponse)
        assert response.ByteSize() > 64 * MIB, "most values must be read late"
        for one, result in zip(ranges, response.responses[0].response_txn.responses, strict=True):
            expected = node.kv.Range(**one)
            expected.header.CopyFrom(result.response_range.header)
            assert result.response_range == expected, one
        status, body = node.request("POST", "/v3/kv/txn", MessageToDict(request))
        assert (status, json.loads(body)) == (200, MessageToDict(response, preserving_proto_field_name=True))


def stall(node, calls=1, request=LIST, path=RANGE, fields=None):
    client = Client(node, window=100)
    streams = client.start_many(calls, path, request, fields)
    for stream in streams:
        client.wait(lambda response=client.responses[stream]: response.data or response.ended)
        assert not client.responses[stream].ended, client.responses[stream]
    return client, streams


def resume(client, stream):
    client.send(window_update(stream, 1 << 30))
    return client.finish(stream)


def stall_gateway(node):
    connection = http.client.HTTPConnection(node.address)
    connection.request("POST", "/v3/kv/range", '{"key": "AA==", "range_end": "AA=="}')
    return connection.getresponse()


def delete_and_compact(node):
    node.kv.Compact(revision=node.kv.DeleteRange(**ALL).header.revision, physical=True)


def test_stalled_readers_delay_no_other():
    with Cluster() as (node,):
        fill(node, 200, 55_000)
        client, streams = stall(node, 5000)  # more than limits.readers_max
        assert metric(node, "memory_bytes") < 384 * MIB
        check_values((kv.value for kv in node.kv.Range(**ALL).kvs), 200, 55_000)
        page, = resume(client, streams[-1]).messages(pb.RangeResponse)
        check_values((kv.value for kv in page.kvs), 200, 55_000)
        client.close()
        wait_for("the memory to be released", lambda: metric(node, "memory_bytes") == 0)


def test_many_gets_of_a_large_value():
    with Cluster() as (node,):
        fill(node, 1, 1_000_000)
        client, streams = stall(node, 1000, framed(pb.RangeRequest(key=b"k/00000")))
        assert metric(node, "memory_bytes") < 384 * MIB
        for page in node.kv.Range(key=b"k/00000"), *resume(client, streams[-1]).messages(pb.RangeResponse):
            check_values((kv.value for kv in page.kvs), 1, 1_000_000)
        client.close()
        wait_for("the memory to be released", lambda: metric(node, "memory_bytes") == 0)


def test_stalled_sorted_responses_hold_only_their_size():
    with Cluster() as (node,):
        fill(node, 800, 55_000)
        client, _ = stall(node, 4, framed(pb.RangeRequest(**ALL, sort_target="MOD", sort_order="DESCEND", limit=30)))
        assert metric(node, "memory_bytes") < 16 * MIB
        client.close()


def test_transactions_at_many_revisions_leave_readers_for_others():
    with Cluster() as (node,):
        fill(node, 700, 55_000)
        ranges = [ALL] + [{"key": b"h", "revision": node.kv.Put(key=b"h", value=bytes(60_000)).header.revision}
                          for _ in range(127)]
        request = framed(pb.TxnRequest(success=[{"request_range": one} for one in ranges]))
        hoarder, _ = stall(node, 3, request, TXN)
        client, (stream,) = stall(node)
        delete_and_compact(node)
        equal(len(resume(client, stream).messages(pb.RangeResponse)[0].kvs), 700)
        hoarder.close()


def test_late_values_count_once():
    with Cluster(settings={"load.slow_ms": 1, "load.log_slow": True}) as (node,):
        fill(node, 60, 1_000_000)
        gets = [{"request_range": {"key": b"k/%05d" % i}} for i in range(60)]
        line = wait_for("the line", lambda: node.kv.Txn(success=gets)
                        and re.search(r"slow request.*operation=get.* bytes=(\d{8,})", node.log()))
        equal(int(line[1]) // 1_000_000, 60)


def test_stalled_readers_leave_room_on_their_connections():
    with Cluster() as (node,):
        fill(node, 20, 1_000_000)
        for client, _ in [stall(node, 300) for _ in range(3)]:
            equal(client.call(PUT, framed(pb.PutRequest(key=b"small"))).code, "OK")


def test_a_response_continues_in_a_shutdown():
    with Cluster() as (node,):
        fill(node, 80, 55_000)
        client, (stream,) = stall(node)
        node.process.terminate()
        client.wait(lambda: client.goaway)
        page, = resume(client, stream).messages(pb.RangeResponse)
        check_values((kv.value for kv in page.kvs), 80, 55_000)
        equal(node.wait_exit(), 0)


def test_a_response_survives_a_compaction():
    with Cluster() as (node,):
        fill(node, 600, 55_000)
        client, (stream,) = stall(node)
        gateway = stall_gateway(node)
        delete_and_compact(node)
        check_values((base64.b64decode(kv["value"]) for kv in json.load(gateway)["kvs"]), 600, 55_000)
        page, = resume(client, stream).messages(pb.RangeResponse)
        check_values((kv.value for kv in page.kvs), 600, 55_000)


def test_a_sorted_response_survives_a_compaction():
    with Cluster() as (node,):
        fill(node, 1000, 55_000)
        client, (stream,) = stall(node, request=framed(pb.RangeRequest(**ALL, sort_target="CREATE")))
        delete_and_compact(node)
        page, = resume(client, stream).messages(pb.RangeResponse)
        check_values((kv.value for kv in page.kvs), 1000, 55_000)


def test_a_response_that_cannot_continue_is_no_success():
    with Cluster() as (node,):
        fill(node, 600, 55_000)
        others, _ = stall(node, 256)  # only so many keep their readers
        client, (stream,) = stall(node)
        gateway = stall_gateway(node)
        delete_and_compact(node)
        equal(resume(client, stream).reset, REFUSED_STREAM)
        length = gateway.length
        assert len(gateway.read(length)) < length
        with fails("OUT_OF_RANGE", "etcdserver: mvcc: required revision has been compacted"):
            node.kv.Range(**ALL, revision=2)
        others.close()


def test_previous_values_of_many_keys():
    with Cluster() as (node,):
        for first in range(0, 30_000, 100):
            node.kv.Txn(success=[{"request_put": {"key": b"k/%05d" % i, "value": bytes(500)}} for i in range(first, first + 100)])
        deleted = node.kv.DeleteRange(**ALL, prev_kv=True).prev_kvs
        assert [(kv.key, kv.value) for kv in deleted] == [(b"k/%05d" % i, bytes(500)) for i in range(30_000)]


def test_previous_values_survive_a_compaction():
    with Cluster() as (node,):
        fill(node, 8000, 55_000)  # more steps than a response keeps readers
        client, (stream,) = stall(node, request=framed(pb.DeleteRangeRequest(**ALL, prev_kv=True)), path=DELETE)
        delete_and_compact(node)
        deleted, = resume(client, stream).messages(pb.DeleteRangeResponse)
        check_values((kv.value for kv in deleted.prev_kvs), 8000, 55_000)


def test_a_write_whose_response_cannot_continue_is_not_refused():
    with Cluster() as (node,):
        fill(node, 1000, 55_000)
        others, _ = stall(node, 256)
        client, (stream,) = stall(node, request=framed(pb.DeleteRangeRequest(**ALL, prev_kv=True)), path=DELETE)
        delete_and_compact(node)
        equal(resume(client, stream).reset, INTERNAL_ERROR)  # gRPC would repeat it after REFUSED_STREAM
        others.close()


def test_one_user_leaves_readers_for_others():
    with Cluster(settings={"auth.allow_plaintext": True}) as (node,):
        fill(node, 600, 55_000)
        node.etcdctl("user", "add", "root:secret")
        node.etcdctl("user", "grant-role", "root", "root")
        node.etcdctl("auth", "enable")
        greedy, modest = ({"token": node.auth.Authenticate(name="root", password="secret").token} for _ in range(2))
        others, _ = stall(node, 256, fields=greedy)
        client, (stream,) = stall(node, fields=modest)
        node.use(authorization=basic("root", "secret"))
        delete_and_compact(node)
        equal(len(resume(client, stream).messages(pb.RangeResponse)[0].kvs), 600)
        others.close()


def test_a_read_of_the_newest_state_is_never_compacted():
    def compact():
        while not done.is_set():
            node.kv.Compact(revision=node.kv.Put(key=b"other").header.revision)

    with Cluster() as (node,), concurrent.futures.ThreadPoolExecutor() as pool:
        fill(node, 200, 55_000)
        stalled = [stall(node, 300)[0] for _ in range(2)]  # they take the memory and the readers
        done = threading.Event()
        compactor = pool.submit(compact)
        try:
            for _ in range(200):
                check_values((kv.value for kv in node.kv.Range(**ALL, sort_target="MOD", limit=1).kvs), 1, 55_000)
        finally:
            done.set()
        compactor.result()
        for client in stalled:
            client.close()


def test_a_key_that_is_too_long_is_absent_from_a_large_response():
    with Cluster() as (node,):
        fill(node, 40, 1_000_000)
        reads = [{"request_range": ALL}, {"request_range": {"key": b"x" * 5000}}]
        equal([one.response_range.count for one in node.kv.Txn(success=reads).responses], [40, 0])
        for option in "keys_only", "count_only":
            equal(node.kv.Range(key=b"x" * 5000, **{option: True}).count, 0)
