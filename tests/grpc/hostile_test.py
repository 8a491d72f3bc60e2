"""Goal: hostile clients cannot exhaust the server's memory or keep it from serving others.
Method: attacks a server that has a small memory limit, and checks its peak resident memory."""
import contextlib
import itertools
import socket

import raw_http2 as h2
from harness import MIB, OVERHEAD, SANITIZED, Cluster, equal, pb, prefix, wait_for
from long_keys import LONG_KEYS, fill_long_keys
from raw_http2 import PUT, RANGE, TXN, WATCH, Client, frame, framed, metric

MEMORY_LIMIT = 32 * MIB
PUT_KEY = framed(pb.PutRequest(key=b"key", value=b"value"))
WATCH_KEY = framed(pb.WatchRequest(create_request={"key": b"watched"}))


def check_serves(node):
    node.kv.Put(key=b"probe", value=b"x")
    equal(node.kv.Range(key=b"probe").count, 1)


@contextlib.contextmanager
def attack(**options):
    """Yields a node and a function that connects to it.  Checks the node afterwards."""
    with Cluster(options={"max_memory_bytes": MEMORY_LIMIT} | options) as (node,):
        check_serves(node)
        before = node.rss("VmHWM")
        with contextlib.ExitStack() as clients:
            yield node, lambda **how: clients.enter_context(contextlib.closing(Client(node, **how)))
            check_serves(node)
        wait_for("the memory to be released", lambda: metric(node, "memory_bytes") == 0)
        peak = node.rss("VmHWM")
        print(f"peak RSS: {before // MIB} MiB before the attack, {peak // MIB} MiB after it")
        assert SANITIZED or peak - before < 3 * MEMORY_LIMIT


def test_rapid_reset():
    with attack() as (node, connect):
        client = connect()
        for _ in range(20):
            streams = client.start_many(1000, PUT, PUT_KEY)
            client.send(b"".join(map(h2.reset, streams)))
        client.ping()


def test_cancelled_handlers_count():
    with Cluster(2, options={"max_streams_per_connection": 4}) as cluster:
        leader, (follower,) = cluster.leader(), cluster.followers()
        client = Client(leader)
        follower.pause()  # writes now wait in the engine

        def is_refused():
            streams = client.start_many(4, PUT, PUT_KEY)
            client.ping()
            client.ping()  # the first response to a PING overtakes those to the calls
            client.send(b"".join(map(h2.reset, streams)))
            response = client.responses[streams[-1]]
            return response.ended and response.code == "RESOURCE_EXHAUSTED"

        wait_for("a call to be refused", is_refused)
        follower.resume()
        wait_for("calls to succeed again", lambda: client.call(PUT, PUT_KEY).code == "OK")


def test_frame_floods():
    with attack() as (node, connect):
        for flood in [frame(h2.PING, payload=bytes(8)), frame(h2.SETTINGS), frame(h2.DATA, 0, 1),
                      frame(h2.PRIORITY, 0, 1, bytes(5))]:
            client = connect()
            client.start(WATCH, end=False)
            client.send(flood * 100_000)
            equal(client.wait_closed(), h2.ENHANCE_YOUR_CALM)
        for payload in (b"", b"\0\1a\1b" * 20):
            client = connect()
            client.send(frame(h2.HEADERS, 0, 1, h2.header_block(PUT)) +
                        frame(h2.CONTINUATION, 0, 1, payload) * 10_000)
            equal(client.wait_closed(), h2.ENHANCE_YOUR_CALM)
        client = connect()
        client.send(frame(0x77) * 100_000)  # frames of an unknown type are skipped
        client.ping()
        client.send(frame(h2.DATA, 0, 0, b"no stream"))
        equal(client.wait_closed(), h2.PROTOCOL_ERROR)


def test_large_headers():
    with attack(max_header_bytes=2048) as (node, connect):
        client = connect()
        equal(client.call(PUT, PUT_KEY, fields={"token": "x" * 2048}).reset, h2.ENHANCE_YOUR_CALM)
        # Adds a field to the HPACK table, and repeats it with one byte each time.
        stream, bomb = next(client.ids), b"\x40\1a\x7e" + b"x" * 0x7e + b"\xbe" * 16_000
        client.send(frame(h2.HEADERS, h2.END_HEADERS, stream, h2.header_block(PUT) + bomb))
        equal(client.finish(stream).reset, h2.ENHANCE_YOUR_CALM)
        equal(client.call(PUT, PUT_KEY, fields={"token": "x" * 1000}).code, "OK")


def test_stream_limit():
    with attack(max_streams_per_connection=10) as (node, connect):
        # A client that has not yet seen the limit may repeat the call.
        early = connect(greet=False)
        early.send(h2.PREFACE + frame(h2.SETTINGS))
        equal(early.finish(early.start_many(11, WATCH, b"", end=False)[-1]).reset, h2.REFUSED_STREAM)
        informed = connect()
        informed.start_many(11, WATCH, b"", end=False)
        equal(informed.wait_closed(), h2.PROTOCOL_ERROR)


def test_100000_streams():
    with attack(max_streams_per_connection=100_000) as (node, connect):
        client = connect()
        client.start_many(100_000, WATCH, WATCH_KEY, end=False)
        client.wait(lambda: any(response.ended for response in client.responses.values()))
        equal({response.code for response in client.responses.values() if response.ended},
              {"RESOURCE_EXHAUSTED"})
        node.kv.Put(key=b"large", value=bytes(MIB))  # one connection cannot take all memory


def test_unread_rejections():
    with attack() as (node, connect):
        client, block = connect(), h2.header_block("/" + "x" * 4000)
        client.socket.settimeout(1)
        with contextlib.suppress(socket.timeout):
            for stream in itertools.islice(client.ids, 100_000):
                # Each path differs, so that HPACK cannot shorten the responses.
                unique = block.replace(b"x" * 8, b"%08d" % stream, 1)
                client.socket.sendall(frame(h2.HEADERS, h2.END_HEADERS, stream, unique))
            raise AssertionError("the server did not stop reading")


def test_unfinished_messages():
    with attack(body_timeout_ms=600_000) as (node, connect):
        huge = connect().call(PUT, h2.length_prefix(0xffff_ffff), end=False)
        equal(huge.text, "grpc: received message larger than max (4294967295 vs. 2097152)")
        for _ in range(10):
            client = connect()
            for _ in range(30):
                last = client.start(PUT, h2.length_prefix(2 * MIB) + bytes(MIB), end=False)
            equal(client.finish(last).text, "etcdserver: too many requests")


def test_slow_requests():
    with attack(header_timeout_ms=2000, body_timeout_ms=100) as (node, connect):
        silent, preface, header, body = connect(greet=False), connect(greet=False), connect(), connect()
        preface.send(h2.PREFACE[:5])
        header.send(frame(h2.HEADERS, 0, 1, h2.header_block(PUT)))
        streams = [body.start(path, data, end=False)
                   for path, data in [(PUT, b""), (PUT, PUT_KEY[:-1]), (WATCH, WATCH_KEY[:-1])]]
        equal([body.finish(stream).code for stream in streams], ["UNAVAILABLE"] * 3)
        for client in (silent, preface, header):
            client.wait_closed()


def test_unread_responses():
    with attack(send_timeout_ms=500, min_bytes_per_second=1 << 30) as (node, connect):
        count = fill_long_keys(node, 1_000_000)
        request = framed(pb.RangeRequest(**LONG_KEYS))
        calls = 100 // OVERHEAD  # ThreadSanitizer takes 0.4 s for each
        for window in (0, 1 << 30):  # stopped by HTTP/2, and by TCP
            for _ in range(5):
                connect(window=window).start_many(calls, RANGE, request)
                check_serves(node)
        wait_for("the calls to end", lambda: metric(node, "requests_total", "KV/Range") > 10 * calls + 10)
        wait_for("memory to be taken back", lambda: metric(node, "memory_bytes") <= MEMORY_LIMIT * 0.75)
        equal(node.kv.Range(**LONG_KEYS).count, count)


def check_unread_lists(**order):
    with attack(send_timeout_ms=500, min_bytes_per_second=1 << 30) as (node, connect):
        for key in range(10):
            node.kv.Put(key=b"large/%d" % key, value=bytes(100_000))
        for window in (0, 1 << 30) * 5:
            connect(window=window).start_many(100, RANGE, framed(pb.RangeRequest(**prefix(b"large/"), **order)))
            equal(len(node.kv.Range(**prefix(b"large/")).kvs), 10)
        wait_for("memory to be taken back", lambda: metric(node, "memory_bytes") <= MEMORY_LIMIT * 0.75)


def test_unread_lists_in_pieces():
    check_unread_lists()


def test_unread_lists_with_late_values():
    check_unread_lists(sort_target="MOD")


def test_unread_watches():
    with attack() as (node, connect):
        client = connect(window=100)
        for stream in client.start_many(1000, WATCH, WATCH_KEY, end=False):
            client.wait(lambda: client.responses[stream].data)
        for _ in range(10):
            node.kv.Put(key=b"watched", value=bytes(30_000))


def test_decode_amplification():
    with attack() as (node, connect):
        client = connect()
        for field in (b"\x0a\0", b"\x7a\0"):  # an empty comparison, an unknown field
            equal(client.call(TXN, framed(field * 1_000_000)).text,
                  "the message has more than 100000 fields")
        for stream in [client.start(TXN, framed(b"\x0a\0" * 100_000)) for _ in range(10)]:
            assert client.finish(stream).code != "OK"
        nested = inner = pb.TxnRequest()
        for _ in range(140):
            inner = inner.success.add().request_txn
        equal(client.call(TXN, framed(nested)).code, "INVALID_ARGUMENT")


def test_connection_limit():
    with Cluster(options={"max_connections": 8, "event_loops": 1}) as (node,):
        clients = [Client(node) for _ in range(9)]
        equal(clients.pop(0).wait_closed(), h2.NO_ERROR)
        for client in clients:
            client.start(WATCH, end=False)
            client.ping()
        refused = Client(node, greet=False)
        refused.send(h2.PREFACE + frame(h2.SETTINGS))
        refused.wait_closed()
        equal([client.call(PUT, PUT_KEY).code for client in clients], ["OK"] * 8)


def test_connection_limit_per_address():
    with Cluster(options={"max_connections_per_address": 1}) as (node,):
        wait_for("the harness to disconnect", lambda: metric(node, "connections") == 0)
        first, second = Client(node), Client(node, greet=False)
        second.send(h2.PREFACE + frame(h2.SETTINGS))
        second.wait_closed()
        equal(first.call(PUT, PUT_KEY).code, "OK")


def test_unread_small_changes_count_as_memory():
    limit = 128 * MIB
    with Cluster(options={"max_memory_bytes": limit}) as (node,), contextlib.ExitStack() as clients:
        for batch in range(800):
            node.kv.Txn(success=[{"request_put": {"key": b"k%05d" % (batch % 50 * 128 + i)}}
                                 for i in range(128)])
        before, starts = node.rss(), itertools.count(0, 97)  # watches at one revision would share
        for _ in range(6):
            client = clients.enter_context(contextlib.closing(Client(node, window=0)))
            for _ in range(10):
                creations = [prefix(b"k") | {"start_revision": 60 + next(starts) % 700, "prev_kv": True}
                             for _ in range(16)]
                client.start(WATCH, b"".join(framed(pb.WatchRequest(create_request=one))
                                             for one in creations), end=False)
        wait_for("full buffers", lambda: metric(node, "memory_bytes") > limit // 4)
        growth, counted = node.rss() - before, metric(node, "memory_bytes")
        print(f"{counted // MIB} MiB are counted, and the memory grew by {growth // MIB} MiB")
        assert SANITIZED or growth < 3 * counted
