"""The JSON gateway: the requests of known clients compared with etcd, then framing and limits."""
import base64
import contextlib
import http.client
import json
import random
import re
import select
import socket

from harness import MIB, ROOT, TIMEOUT, Cluster, Etcd, equal, prefix, wait_for


def b64(text):
    return base64.b64encode(text.encode()).decode()


KEY, VALUE = {"key": b64("s/a")}, {"value": b64("é???>>>")}
ALL = {"key": b64("s/"), "range_end": b64("s0")}
LEASE = 2**63 - 2

# Patroni sends snake_case and numbers as strings.  APISIX sends camelCase and enums as numbers.
REQUESTS = [
    ("lease/grant", {"TTL": 600, "ID": LEASE}),
    ("lease/grant", {"TTL": "600", "ID": str(LEASE)}),
    ("kv/put", KEY | VALUE | {"lease": str(LEASE), "retry": None, "unknown": [{"a": '}"'}]}),
    ("kv/put", KEY | {"prev_kv": True, "lease": None}),
    ("kv/put", KEY | {"lease": 7}),
    ("kv/txn", {"compare": [KEY | {"target": "MOD", "mod_revision": "3"}],
                "success": [{"request_put": KEY | VALUE}]}),
    ("kv/txn", {"compare": [KEY | {"target": "CREATE", "result": "EQUAL", "createRevision": 0}],
                "success": [], "failure": [{"requestPut": {"key": b64("s/b")}}]}),
    ("kv/range", ALL | {"sort_order": 2, "sort_target": 0, "limit": 1}),
    ("kv/range", ALL | {"serializable": True}),
    ("kv/range", KEY | {"revision": 99}),
    ("kv/range", ""),
    ("lease/keepalive", {"ID": str(LEASE)}),
    ("lease/keepalive", f'{{"ID": 7}}\n{{"ID": {LEASE}}}'),
    ("lease/leases", {}),
    ("kv/lease/timetolive", {"ID": 7}),
    ("lock/lock", {"name": b64("l"), "lease": LEASE}),
    ("election/campaign", VALUE | {"name": b64("e"), "lease": LEASE}),
    ("election/leader", {"name": b64("e")}),
    ("election/leader", {"name": b64("none")}),
    ("kv/lease/revoke", {"ID": LEASE}),
    ("kv/deleterange", ALL | {"prev_kv": True}),
    ("kv/compaction", {"revision": 3}),
    ("auth/authenticate", {"name": "root", "password": "secret"}),
]
MALFORMED = ["{", "[]", "x", '{"key": "!"}', "{'key': 'YQ=='}", '{"key": "YQ==", "lease": "x"}',
             '{"key": "YQ==", "lease": 1.5}', '{"key": "YQ==", "lease": 9223372036854775808}']


def decode(line):
    """Parses JSON without the fields that differ between clusters."""
    return json.loads(line, object_hook=lambda fields: {
        name: fields[name] for name in fields.keys() - {"cluster_id", "member_id", "raft_term"}})


def post(server, path, body):
    status, text = server.request("POST", "/v3/" + path, body)
    results = [decode(line) for line in text.splitlines()]
    if isinstance(server, Etcd) and "message" in results[0]:
        results[0].setdefault("error", results[0]["message"])  # only older gateways repeat it
    # Older versions of etcd respond to FAILED_PRECONDITION with 412.
    return 400 if status == 412 else status, results


def head(path, *fields):
    return "\r\n".join([f"POST /v3/{path} HTTP/1.1", "Host: localhost", *fields, "", ""])


def request_text(path, body, *fields):
    text = json.dumps(body)
    return head(path, f"Content-Length: {len(text)}", *fields) + text


class Connection:
    """A client that shows the framing of responses."""

    def __init__(self, server, text):
        self.socket = socket.create_connection(("127.0.0.1", server.grpc_port), TIMEOUT)
        self.input = self.socket.makefile("rb")
        self.send(text)

    def send(self, text):
        self.socket.sendall(text.encode())

    def response(self):
        """Reads the header, and the body unless it is a stream.  Returns the status."""
        status = int(self.input.readline().split()[1])
        self.fields = http.client.parse_headers(self.input)
        self.body = self.input.read(int(self.fields.get("Content-Length", 0)))
        return status

    def chunk(self):
        text = self.input.read(int(self.input.readline(), 16) + 2)[:-2]
        return decode(text) if text else None

    def close(self):
        self.input.close()
        self.socket.close()


def watch(server, *fields):
    body = {"create_request": ALL | {"filters": [], "prev_kv": True}}
    stream = Connection(server, request_text("watch", body, *fields))
    equal(stream.response(), 200)
    assert stream.chunk()["result"]["created"]
    return stream


def nested_comparison(result):
    return {"success": [{"requestTxn": {"compare": [KEY | {"result": result, "unknown": 1}]}}]}


def test_same_as_etcd():
    with Etcd() as etcd, Cluster() as cluster:
        node = cluster[0]
        for path, body in REQUESTS:
            equal((path, post(node, path, body)), (path, post(etcd, path, body)))
        for server in etcd, node:
            for body in MALFORMED:
                status, [error] = post(server, "kv/put", body)
                equal((body, status, error["code"]), (body, 400, 3))
            equal(post(server, "kv/txn", nested_comparison("NOT_EQUAL"))[0], 200)
            equal(server.request("POST", "/v3beta/kv/range", KEY)[0], 200)
            equal(server.request("POST", "/v3/nothing", KEY)[0], 404)
            [member] = post(server, "cluster/member/list", {})[1][0]["members"]
            equal(member["clientURLs"], ["http://" + server.address])
        # Newer gateways of etcd ignore the unknown name, and so compare with EQUAL.
        equal(post(node, "kv/txn", nested_comparison("NE"))[0], 400)
        ours, theirs = watch(node), watch(etcd)
        for path in "kv/put", "kv/deleterange":
            equal(post(node, path, KEY | VALUE), post(etcd, path, KEY | VALUE))
            equal(ours.chunk(), theirs.chunk())


def test_every_route_has_a_method():
    source = (ROOT / "plugins/api-grpc/gateway/routes.cpp").read_text()
    paths = re.findall(r'\{"([a-z].*)", "/', source)
    with Cluster() as cluster:
        equal({cluster[0].request("GET", "/v3/" + path)[0] for path in paths}, {405})


def test_probes_and_loss_of_leader():
    with Cluster(2, options={"emulated_version": "3.5.21"}) as cluster:
        node = cluster.followers()[0]
        version = json.loads(node.request("GET", "/version")[1])
        equal((version["etcdserver"], version["etcdcluster"]), ("3.5.21", "3.5.0"))
        equal(node.request("GET", "/health"), (200, b'{"health":"true","reason":""}'))
        equal(node.request("GET", "/readyz"), (200, b"ok\n"))
        assert b"# TYPE kvstore_" in node.request("GET", "/metrics")[1]

        strict, patient = watch(node, "Grpc-Metadata-Hasleader: true"), watch(node)
        cluster.leader().kill()
        equal(strict.chunk()["error"], {
            "code": 14, "grpc_code": 14, "http_code": 503, "http_status": "Service Unavailable",
            "message": "etcdserver: no leader"})
        equal(strict.chunk(), None)
        equal(node.request("GET", "/health"), (503, b'{"health":"false","reason":"RAFT NO LEADER"}'))
        equal(node.request("GET", "/readyz")[0], 503)
        for path in "/livez", "/health?exclude=NOSPACE&serializable=true":
            equal(node.request("GET", path)[0], 200)
        node.stop()
        equal(patient.chunk()["error"]["message"], "etcdserver: server stopped")


def test_web_pages_cannot_write():
    friend = "https://console.example"
    with Cluster(options={"allowed_origins": [friend], "allowed_hosts": ["kv.example"]}) as cluster:
        node = cluster[0]
        for status, fields in [
                (403, {"Origin": "https://evil.example", "Content-Type": "text/plain"}),
                (403, {"Origin": "null"}), (403, {"Origin": "\xff"}),
                (403, {"Origin": "http://kv.example", "Host": "kv.example"}),
                (403, {"Sec-Fetch-Mode": "no-cors", "Sec-Fetch-Site": "cross-site"}),
                (421, {"Host": "evil.example"})]:
            equal(node.request("POST", "/v3/kv/put", KEY, fields)[0], status)
        equal(node.kv.Range(key=b"s/a").count, 0)
        put = request_text("kv/put", KEY, f"Origin: {friend}")
        page = Connection(node, put.replace("POST", "OPTIONS") + put)
        for _ in range(2):
            equal((page.response(), page.fields["Access-Control-Allow-Origin"]), (200, friend))
        equal(node.kv.Range(key=b"s/a").kvs[0].version, 1)


def test_framing():
    with Cluster() as cluster:
        node = cluster[0]
        client = Connection(node, head("kv/put", "Transfer-Encoding: chunked", "Expect: 100-continue"))
        equal(client.response(), 100)
        for character in json.dumps(KEY):
            client.send(f"1\r\n{character}\r\n")
        client.send("0\r\n\r\n" + request_text("kv/range", KEY) * 600)
        equal({client.response() for _ in range(601)}, {200})

        renewal = request_text("lease/keepalive", {"ID": 7})
        client.send(renewal + renewal.replace("HTTP/1.1", "HTTP/1.0"))
        equal((client.response(), client.chunk()["result"]["ID"], client.chunk()), (200, "7", None))
        equal((client.response(), decode(client.input.read())["result"]["ID"]), (200, "7"))
        assert Connection(node, "HEAD /version HTTP/1.0\r\n\r\n").input.read().endswith(b"\r\n\r\n")


def test_disconnect_cancels_the_call():
    with Cluster() as cluster:
        node = cluster[0]
        node.lock.Lock(name=b"q")
        for timeout, status in ("100m", 504), ("soon", 400):
            fields = {"Grpc-Timeout": timeout}
            equal(node.request("POST", "/v3/lock/lock", {"name": b64("q")}, fields)[0], status)
        waiter = Connection(node, request_text("lock/lock", {"name": b64("q")}))
        wait_for("the waiter", lambda: node.kv.Range(**prefix(b"q/")).count == 2)
        waiter.close()
        wait_for("its key to be deleted", lambda: node.kv.Range(**prefix(b"q/")).count == 1)


def test_slow_watcher_loses_nothing():
    with Cluster() as cluster:
        stream, seen = watch(cluster[0]), []
        written = [cluster[0].kv.Put(key=b"s/a", value=bytes(MIB // 4)).header.revision
                   for _ in range(40)]
        while len(seen) < len(written):
            seen += [int(one["kv"]["mod_revision"]) for one in stream.chunk()["result"]["events"]]
        equal(seen, written)


def test_limits():
    timeouts = {f"{name}_timeout_ms": 1000 for name in ("header", "body", "keep_alive")}
    with Cluster(options=timeouts) as cluster:
        node = cluster[0]
        clients = [(status, Connection(node, text)) for status, text in [
            (200, request_text("kv/put", KEY | {"value": b64("x" * 1_400_000)})),
            (400, request_text("kv/put", KEY | {"value": b64("x" * 1_700_000)})),
            (400, request_text("kv/put", KEY | {"unknown": [0] * 17_000})),
            (400, head("kv/put", "Content-Length: 1", "Transfer-Encoding: chunked")),
            (408, head("kv/put")[:-2]),
            (408, head("kv/put", "Content-Length: 1")),
            (429, head("kv/put", "Content-Length: 3000000")),
            (429, head("kv/put", "Transfer-Encoding: chunked") + "300000\r\n" + " " * 3 * MIB),
            (431, head("kv/put", "X: " + "x" * 40_000))]]
        for status, client in clients:
            equal((client.response(), client.input.read()), (status, b""))


def test_unfinished_bodies_count_as_memory():
    with Cluster(options={"max_memory_bytes": 16 * MIB}) as cluster:
        node = cluster[0]
        unfinished = head("kv/put", f"Content-Length: {2 * MIB}") + " " * (2 * MIB - 1)
        large = KEY | {"value": b64("x" * 2_000_000)}
        clients = [Connection(node, unfinished) for _ in range(9)]
        refused = select.select([client.socket for client in clients], [], [], TIMEOUT)[0]
        equal({client.response() for client in clients if client.socket in refused}, {429})
        equal(post(node, "kv/put", KEY)[0], 200)
        for client in clients:
            client.close()
        wait_for("free memory", lambda: post(node, "kv/range", large)[0] == 200)


def test_mutated_json():
    generator = random.Random(1)
    tokens = [*'{}[]",:\\', "null", "1e999", "-1", '"\\ud800"', '""', "[[]]", "{}", "[" * 8000 + "]" * 8000,
              '{"success":[{"request_txn":' * 200 + "{}" + "}]}" * 200]
    seeds = [(path, re.findall(r'"[^"]*"|\w+|\S', json.dumps(body)))
             for path, body in REQUESTS if path.startswith("kv/")]
    with Cluster() as cluster:
        for _ in range(500):
            path, parts = generator.choice(seeds)
            at = generator.randrange(len(parts))
            body = "".join([*parts[:at], generator.choice(tokens + parts), *parts[at + 1:]])
            assert post(cluster[0], path, body)[0] in (200, 400, 404), body


def test_a_stream_has_a_limit_for_its_whole_body():
    with Cluster() as cluster:
        def renew(body):
            status, text = cluster[0].request("POST", "/v3/lease/keepalive", body)
            return status, [json.loads(line) for line in text.splitlines()]

        status, lines = renew(('{"x":[' + ",".join(["1"] * 16000) + "]}") * 9)
        assert status == 400 and "131072 JSON elements" in lines[0]["error"]["message"], lines
        # These take several turns of the event loop.
        ids = [str(number) for number in range(1, 101)]
        status, lines = renew("".join(json.dumps({"ID": id, "x": [1] * 100}) for id in ids))
        equal((status, [line["result"]["ID"] for line in lines]), (200, ids))
        with contextlib.closing(cluster[0].connect()) as link:
            link.request("POST", "/v3/watch", "{}" * 3000 + '{"create_request":{"key":"YQ=="}}')
            assert json.loads(link.getresponse().readline())["result"]["created"]
