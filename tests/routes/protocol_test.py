"""Goal: the server and the client do what RFC 9110 and 9112 demand, also of unusual messages.

Method: raw requests, and a relay that cuts a response.
"""
import contextlib
import http.client
import re

from harness import MIB, Cluster, equal
from harness.api import ok, request
from harness.programs import run_client
from harness.relay import Relay


def test_a_partial_put_is_refused():
    with Cluster() as cluster:
        ok(cluster[0], "PUT", "/kv/a", "whole")
        equal(request(cluster[0], "PUT", "/kv/a", "le", {"Content-Range": "bytes 3-4/5"})[0], 400)
        equal(cluster[0].kv.Range(key=b"a").kvs[0].value, b"whole")


def test_repeated_lines_of_a_list():
    with Cluster() as cluster:
        node = cluster[0]
        ok(node, "PUT", "/kv/a", "v")
        tag = request(node, "GET", "/kv/a")[1]["ETag"]
        for name, values, status in ("Connection", ["keep-alive", "TE"], 200), ("If-None-Match", ['"999"', tag], 304):
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.http_port)) as connection:
                connection.putrequest("GET", "/api/v1/kv/a")
                for value in values:
                    connection.putheader(name, value)
                connection.endheaders()
                equal(connection.getresponse().status, status)


def test_a_cut_chunked_response_is_an_error():
    def cut_in_chunks(link):
        head, _, body = b"".join(link.exchange(*link.read_request())).partition(b"\r\n\r\n")
        head = re.sub(rb"(?i)content-length: \d+", b"Transfer-Encoding: chunked", head)
        link.client.sendall(head + b"\r\n\r\n%x\r\n" % 100_000 + body[:100_000] + b"\r\n")

    with Cluster() as cluster, Relay(cluster[0].http_port, cut_in_chunks) as relay:
        ok(cluster[0], "PUT", "/kv/a", b"v" * 2 * MIB)
        for flags in ["--raw"], ["--output", cluster.dir / "out"]:
            assert run_client(cluster[0], "get", "a", *flags, port=relay.port, code=None).returncode != 0
        assert not (cluster.dir / "out").exists()
