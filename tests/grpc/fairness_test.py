"""Goal: expensive calls neither hold up cheap ones nor escape the memory limit.
Method: checks the order of responses, peak memory, and which threads use the CPU."""
import http.client
from pathlib import Path

from harness import MIB, SANITIZED, Cluster, equal, messages, pb, prefix, wait_for
from long_keys import LONG_KEYS, fill_long_keys
from raw_http2 import PUT, RANGE, WATCH, Client, framed, metric, window_update

ALL = prefix(b"k/")
SMALL_MEMORY = {"max_memory_bytes": 16 * MIB}


def fill(node, count):
    for first in range(0, count, 125):
        node.kv.Txn(success=[{"request_put": {"key": b"k/%d" % key}} for key in range(first, first + 125)])


def start_unread(client, path, request):
    stream = client.start(path, framed(request))
    client.wait(lambda: client.responses[stream].headers)
    return stream


def test_scans_do_not_starve_other_calls():
    with Cluster(settings={"limits.readers_max": 256}) as (node,):
        fill(node, 20_000)
        greedy, other = Client(node), Client(node)
        visits_every_key = pb.RangeRequest(**ALL, keys_only=True, min_mod_revision=1 << 40)
        scans = greedy.start_many(3000, RANGE, framed(visits_every_key))
        greedy.ping()
        equal(other.call(RANGE, framed(pb.RangeRequest(**prefix(b"other/")))).code, "OK")
        renewal = framed(pb.LeaseKeepAliveRequest(ID=1))
        equal(greedy.call("/etcdserverpb.Lease/LeaseKeepAlive", renewal).code, "OK")
        codes = [greedy.responses[scan].code for scan in scans if greedy.responses[scan].ended]
        assert set(codes) <= {"OK"} and len(codes) < 2000, (set(codes), len(codes))
        greedy.close()
        wait_for("the scans to be dropped", lambda: metric(node, "memory_bytes") == 0)


def test_calls_continue_beside_a_huge_response():
    with Cluster(options=SMALL_MEMORY) as (node,):
        fill_long_keys(node, 9 * MIB)
        client = Client(node, window=1000)
        huge = start_unread(client, RANGE, pb.RangeRequest(**LONG_KEYS))
        equal(client.call(PUT, framed(pb.PutRequest(key=b"key", value=bytes(100_000)))).code, "OK")
        client.send(window_update(huge, 10 * MIB))
        equal(client.finish(huge).code, "OK")


def test_client_that_stops_midway_loses_its_memory():
    with Cluster(options=SMALL_MEMORY | {"send_timeout_ms": 200}) as (node,):
        fill_long_keys(node, 13 * MIB)
        assert Client(node, window=4 * MIB).call(RANGE, framed(pb.RangeRequest(**LONG_KEYS))).reset
        gateway = http.client.HTTPConnection(node.address)
        gateway.request("POST", "/v3/kv/range", '{"key": "AA==", "range_end": "AA==", "sort_target": "VALUE"}')
        with gateway.getresponse() as response:
            equal(response.status, 200)
            wait_for("memory to be taken back", lambda: metric(node, "memory_bytes") == 0)


def check_memory_for_large_value(path, request):
    with Cluster(options=SMALL_MEMORY | {"max_request_bytes": 4 * MIB, "work_threads": 64}) as (node,):
        node.kv.Put(key=b"large", value=bytes(3 * MIB))
        before, client = node.rss("VmHWM"), Client(node, window=1000)
        for stream in client.start_many(200, path, framed(request)):
            client.wait(lambda: client.responses[stream].ended or len(client.responses[stream].data) == 1000)
        client.close()
        growth = node.rss("VmHWM") - before
        print(f"peak RSS grew by {growth // MIB} MiB")
        assert SANITIZED or growth < 128 * MIB


def test_reads_of_a_large_value_count_as_memory():
    check_memory_for_large_value(RANGE, pb.RangeRequest(key=b"large"))


def test_watches_of_a_large_value_count_as_memory():
    check_memory_for_large_value(WATCH, pb.WatchRequest(create_request={"key": b"large", "start_revision": 1}))


def test_native_write_without_room_for_its_response():
    with Cluster(options=SMALL_MEMORY) as (node,):
        native, client = messages("kvstore.v1"), Client(node, window=0)
        node.kv.Put(key=b"large", value=bytes(1_000_000))
        request = native.TxnRequest(then_ops=[{"op": "PUT", "range": {"key": b"counter"}, "value": b"x"},
                                              {"op": "GET", "range": {"key": b"large"}}])
        for writes in range(1, 20):
            response = client.responses[start_unread(client, "/kvstore.v1.KvStore/Txn", request)]
            if response.ended:
                break
        equal(node.kv.Range(key=b"counter").kvs[0].version, writes)
        equal(response.code, "UNKNOWN")  # a client would repeat it after UNAVAILABLE
        client.close()


def cpu_ticks(node, thread):
    rows = (path.read_text().split() for path in Path(f"/proc/{node.process.pid}/task").glob("*/stat"))
    return sum(int(row[13]) + int(row[14]) for row in rows if row[1] == f"({thread})")


def test_large_json_is_not_encoded_on_the_event_loop():
    with Cluster(options={"event_loops": 1}) as (node,):
        fill(node, 10_000)
        before = cpu_ticks(node, "grpc-0")
        for _ in range(20):
            status, body = node.request("POST", "/v3/kv/range", {"key": "AA==", "range_end": "AA=="})
            equal((status, body.count(b'"key"')), (200, 10_000))
        loop, pool = cpu_ticks(node, "grpc-0") - before, cpu_ticks(node, "grpc-work")
        print(f"CPU ticks: {loop} on the event loop, {pool} on the work pool")
        assert loop < pool


def test_first_calls_share_one_status_request():
    # A request for each call would exceed this limit, and leave some headers without ids.
    with Cluster(settings={"limits.reads_max": 16}) as (node,):
        client = Client(node)
        for stream in client.start_many(500, RANGE, framed(pb.RangeRequest(key=b"k", serializable=True))):
            assert client.finish(stream).messages(pb.RangeResponse)[0].header.cluster_id


def test_queued_reads_stay_below_a_low_limit_on_readers():
    with Cluster(settings={"limits.readers_max": 32}) as (node,):
        node.kv.Put(key=b"k")
        client = Client(node)
        for stream in client.start_many(500, RANGE, framed(pb.RangeRequest(key=b"k"))):
            equal(client.finish(stream).code, "OK")


def test_lists_that_arrive_together_are_limited():
    with Cluster(settings={"load.limits": [{"bytes_per_second": "2MB"}]}) as (node,):
        node.kv.Put(key=b"k/0", value=bytes(MIB))
        client = Client(node)
        streams = client.start_many(100, RANGE, framed(pb.RangeRequest(**ALL)))
        client.wait(lambda: all(client.responses[stream].ended for stream in streams))
        assert 0 < sum(bool(client.responses[stream].data) for stream in streams) < 50
