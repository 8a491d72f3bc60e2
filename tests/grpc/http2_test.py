"""Goal: the server follows gRPC's HTTP/2 protocol and keeps demanding but legitimate clients.
Method: a raw HTTP/2 client controls and checks every frame."""
import subprocess
import time

import raw_http2 as h2
from harness import MIB, TIMEOUT, Cluster, equal, fails, pb, wait_for
from harness.protocol import messages
from raw_http2 import PUT, RANGE, WATCH, Client, frame, framed, metric

PUT_KEY = framed(pb.PutRequest(key=b"key", value=b"value"))
GET_KEY = framed(pb.RangeRequest(key=b"key"))
WATCH_KEY = framed(pb.WatchRequest(create_request={"key": b"key"}))


def start_watch(client):
    stream = client.start(WATCH, WATCH_KEY, end=False)
    client.wait(lambda: client.responses[stream].data)
    return stream


def events(response):
    return [event for message in response.messages(pb.WatchResponse) for event in message.events]


def test_framing():
    with Cluster() as (node,):
        client = Client(node, greet=False)
        stream, block = next(client.ids), h2.header_block(PUT)
        request = (h2.PREFACE + frame(h2.SETTINGS) + frame(h2.HEADERS, 0, stream, block[:9]) +
                   frame(h2.CONTINUATION, h2.END_HEADERS, stream, block[9:]) +
                   b"".join(frame(h2.DATA, 0, stream, bytes([byte])) for byte in PUT_KEY))
        # Not single bytes: nghttp2 counts each piece of a CONTINUATION header against its limit of 8.
        for at in range(0, len(request), 2):
            client.send(request[at:at + 2])
            time.sleep(0.001)
        response = client.finish(stream)
        equal(response.headers,
              [{":status": "200", "content-type": "application/grpc"}, {"grpc-status": "0"}])
        equal(response.messages(pb.PutResponse)[0].header.revision, 2)
        client.wait(lambda: response.reset == h2.NO_ERROR)  # the client has not ended its side

        joined = client.responses[client.start(WATCH, WATCH_KEY * 3, end=False)]
        client.wait(lambda: len(joined.messages(pb.WatchResponse)) == 3)


def test_invalid_requests():
    with Cluster() as (node,):
        client = Client(node)
        for path, body, fields, expected in [
            ("/no.Such/Method", PUT_KEY, {}, ("200", "UNIMPLEMENTED")),
            (PUT, PUT_KEY, {"content-type": "application/json"}, ("415", "INVALID_ARGUMENT")),
            (PUT, PUT_KEY, {":method": "PUT"}, ("405", "INTERNAL")),
            (PUT, PUT_KEY, {"grpc-encoding": "snappy"}, ("200", "UNIMPLEMENTED")),
            (PUT, PUT_KEY, {"grpc-timeout": "5s"}, ("200", "INTERNAL")),
            (PUT, PUT_KEY, {"grpc-timeout": "0n"}, ("200", "DEADLINE_EXCEEDED")),
            (PUT, b"", {}, ("200", "INTERNAL")),
            (PUT, PUT_KEY[:-1], {}, ("200", "INTERNAL")),
            (PUT, b"\1" + PUT_KEY[1:], {}, ("200", "INTERNAL")),
            (PUT, framed(b"\x0a\x7f"), {}, ("200", "INTERNAL")),
        ]:
            response = client.call(path, body, fields=fields)
            (headers,) = response.headers
            equal((headers[":status"], response.code), expected)
            equal(headers["grpc-accept-encoding"], "identity,gzip")
        equal(client.call("/100%").text, "unknown method /100%25")
        equal(node.kv.Range(key=b"key").count, 0)

        equal(metric(node, "requests_total", 'method="none",code="UNIMPLEMENTED"'), 2)
        equal(metric(node, "requests_total", 'method="etcdserverpb.KV/Put",code="INTERNAL"'), 6)
        equal(metric(node, "requests_total", 'method="etcdserverpb.KV/Range",code="OK"'), 1)
        equal(metric(node, "request_seconds_count", 'method="etcdserverpb.KV/Range"'), 1)


def test_a_second_request_message():
    with Cluster() as (node,):
        client = Client(node)
        equal(client.call(PUT, PUT_KEY * 2).code, "INTERNAL")
        equal(client.call(PUT, PUT_KEY + b"\0").code, "INTERNAL")
        stream = client.start(PUT, PUT_KEY, end=False)
        client.ping()
        client.send(frame(h2.DATA, h2.END_STREAM, stream, PUT_KEY))
        equal(client.finish(stream).code, "INTERNAL")
        equal(node.kv.Range(key=b"key").count, 0)


def test_pseudo_headers():
    with Cluster() as cluster:
        client, path = Client(cluster[0]), "/etcdserverpb.Maintenance/Status"
        equal(client.call(path, framed(b""), fields={":authority": "http://a:1"}).code, "OK")
        equal(client.call(None, framed(b"")).code, "INTERNAL")


def test_deadlines():
    with Cluster() as (node,):
        client = Client(node)
        equal(client.call(PUT, PUT_KEY, fields={"grpc-timeout": "99999999H"}).code, "OK")
        watch = client.call(WATCH, WATCH_KEY, end=False, fields={"grpc-timeout": "100m"})
        equal(watch.code, "DEADLINE_EXCEEDED")
        equal(client.call(PUT, end=False, fields={"grpc-timeout": "1m"}).code, "DEADLINE_EXCEEDED")


def test_deadlines_without_a_quorum():
    native = messages("kvstore.v1")
    with Cluster(3) as cluster:
        client = Client(cluster.leader())
        for follower in cluster.followers():
            follower.kill()
        calls = {PUT: PUT_KEY, RANGE: GET_KEY,
                 "/kvstore.v1.KvStore/Put": framed(native.PutRequest(key=b"k")),
                 "/kvstore.v1.KvStore/Get": framed(native.GetRequest(key=b"k"))}
        streams = [client.start(*call, fields={"grpc-timeout": "200m"}) for call in calls.items()]
        equal([client.finish(stream).code for stream in streams], ["DEADLINE_EXCEEDED"] * 4)


def test_message_size():
    with Cluster() as (node,):
        value = bytes(range(256)) * 6000
        node.kv.Put(key=b"k", value=value)
        assert node.kv.Range(key=b"k").kvs[0].value == value
        largest = bytes(2 * MIB - 7)  # the rest of the message has 7 bytes
        with fails("INVALID_ARGUMENT", "etcdserver: request is too large"):
            node.kv.Put(key=b"k", value=largest)
        with fails("RESOURCE_EXHAUSTED", "grpc: received message larger than max (2097153 vs. 2097152)"):
            node.kv.Put(key=b"k", value=largest + b"x")


def test_tiny_windows():
    with Cluster() as (node,):
        node.kv.Put(key=b"key", value=b"v" * 300)
        client = Client(node, window=0)
        blocked, slow = client.start_many(2, RANGE, GET_KEY)
        response = client.responses[slow]
        while not response.messages(pb.RangeResponse):
            size = len(response.data)
            client.send(h2.window_update(slow, 1))
            client.wait(lambda: len(response.data) == size + 1)
        equal(client.finish(slow).code, "OK")
        equal(client.responses[blocked].data, b"")


def test_idle_and_paused_clients_stay():
    timeouts = {f"{name}_timeout_ms": 1 for name in ("send", "keep_alive")}
    timeouts |= {"header_timeout_ms": 2000, "body_timeout_ms": 2000, "min_bytes_per_second": 1 << 30}
    with Cluster(options=timeouts) as (node,):
        idle, full_window, full_socket = Client(node), Client(node, window=100), Client(node)
        watchers = {client: start_watch(client) for client in (full_window, full_socket)}
        writer = Client(node)
        for _ in range(80):
            equal(writer.call(PUT, framed(pb.PutRequest(key=b"key", value=bytes(100_000)))).code, "OK")
        time.sleep(3.5)  # longer than every timeout
        equal(idle.call(PUT, PUT_KEY).code, "OK")
        for client, stream in watchers.items():
            client.send(h2.window_update(stream, 100 * MIB))
            response = client.responses[stream]
            client.wait(lambda: response.data.endswith(b"value"))
            equal([event.kv.version for event in events(response)], list(range(1, 82)))


def test_ping_after_every_response():
    with Cluster() as (node,):
        client = Client(node)
        for _ in range(30):
            for stream in client.start_many(100, RANGE, GET_KEY):
                equal(client.finish(stream).code, "OK")
                client.send(frame(h2.PING, payload=bytes(8)))
        client.wait(lambda: client.pongs > 3000)


def test_thousands_of_watch_streams():
    with Cluster() as (node,):
        client = Client(node)
        streams = client.start_many(5000, WATCH, WATCH_KEY, end=False)
        responses = [client.responses[stream] for stream in streams]
        for response in responses:
            client.wait(lambda: response.data or response.ended)
            assert not response.ended, response
        equal(client.call(PUT, PUT_KEY).code, "OK")
        for response in responses:
            client.wait(lambda: events(response))
        client.send(b"".join(map(h2.reset, streams)))
        equal(client.call(PUT, PUT_KEY).code, "OK")
        wait_for("the handlers to return", lambda: metric(node, "memory_bytes") == 0)
        equal(client.goaway, None)


def test_shutdown():
    with Cluster() as (node,):
        idle, busy, stuck = Client(node), Client(node), Client(node, window=0)
        stuck.start(RANGE, GET_KEY)
        stuck.start(PUT, PUT_KEY[:-1], end=False)
        watch = start_watch(busy)
        puts = busy.start_many(500, PUT, PUT_KEY)
        busy.ping()
        node.process.terminate()
        idle.wait(lambda: len(idle.notices) >= 2)
        idle.send(frame(h2.PING, h2.ACK, payload=idle.notices[1]))
        stuck.wait(lambda: stuck.goaway)
        stuck.start(PUT, framed(pb.PutRequest(key=b"late")))
        for client in (idle, busy, stuck):
            equal(client.wait_closed(), h2.NO_ERROR)
        equal(node.wait_exit(), 0)
        for client, last in (idle, 0), (busy, puts[-1]), (stuck, 3):
            equal([notice for notice in client.notices if isinstance(notice, int)], [2**31 - 1, last])
        equal(busy.responses[watch].code, "UNAVAILABLE")
        codes = [busy.responses[stream].code for stream in puts]
        assert set(codes) <= {"OK", "UNAVAILABLE"}, codes

        node.restart()
        late = node.kv.Range(key=b"late")
        assert late.count == 0 and late.header.revision > codes.count("OK"), late


def test_invalid_options():
    with Cluster(0) as cluster:
        for name, value in [("emulated_version", "3.6"), ("max_streams_per_connection", 0),
                            ("allowed_hosts", ["a:1"]), ("no_such_option", 1)]:
            node = cluster.make_node()
            node.options = {name: value}
            done = subprocess.run(list(map(str, node.command())), capture_output=True, text=True,
                                  timeout=TIMEOUT)
            assert done.returncode != 0 and name in done.stderr, done
