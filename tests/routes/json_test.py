"""Goal: no JSON body costs the server unbounded work, and ordinary ones are read.

Method: bodies beyond each limit must be refused for that reason, and not by a later check.
"""
import contextlib
import json
import select

from api import call, ok
from harness import MIB, Cluster, equal

JSON = {"Content-Type": "application/json"}


def nested_txn(inner, levels):
    return '{"success":[{"request_txn":' * levels + inner + "}]}" * levels


def test_the_gateway_limits_nesting():
    numbers = ",".join(["1"] * 8000)
    with Cluster() as cluster:
        for body in ('{"success":' + "[" * 8000 + numbers + "]" * 8000 + "}",
                     '{"success":' + "[" * 400 + "]" * 400 + "}",
                     '{"success":' + "[" * 144 + numbers + "]" * 144 + "}"):
            status, text = cluster[0].request("POST", "/v3/kv/txn", body)
            assert status == 400 and "nested too deeply" in json.loads(text)["message"], text
        equal(cluster[0].request("POST", "/v3/kv/txn", nested_txn('{"success":[' + numbers + "]}", 48))[0], 400)
        equal(cluster[0].request("POST", "/v3/kv/txn", nested_txn("{}", 20))[0], 200)


def test_a_chunked_put_of_whitespace_ends():
    with Cluster() as cluster, contextlib.closing(cluster[0].connect(cluster[0].http_port)) as link:
        link.putrequest("PUT", "/api/v1/kv/k")
        link.putheader("Content-Type", "application/json")
        link.putheader("Transfer-Encoding", "chunked")
        link.endheaders()
        with contextlib.suppress(ConnectionError):
            for _ in range(64):
                link.send(b"100000\r\n" + b" " * MIB + b"\r\n")
                if select.select([link.sock], [], [], 0)[0]:
                    break
            else:
                link.send(b"0\r\n\r\n")
        equal(link.getresponse().status, 413)


def test_bodies_as_people_write_them():
    with Cluster() as cluster:
        node = cluster[0]
        ok(node, "PUT", "/kv/k", b'\xef\xbb\xbf{"text": "one"}', JSON)
        equal(ok(node, "GET", "/kv/k")["value"], "b25l")
        for body, cause in (('{"ttl": 5, "ttl": 50}', "twice"), ('{"ttl": 5,}', "unexpected '}'"),
                            ("[" * 9 + "]" * 9, "8 levels")):
            status, document = call(node, "POST", "/leases", body, JSON)
            assert status == 400 and cause in document["error"]["message"], document


def test_a_plugin_option_has_a_unit():
    with Cluster(options={"max_request_bytes": "2KiB", "body_timeout_ms": "1m"}) as cluster:
        for length, status in (1000, 200), (3000, 400):
            body = {"key": "YQ==", "value": "eHh4" * (length // 3)}
            equal(cluster[0].request("POST", "/v3/kv/put", body)[0], status)
