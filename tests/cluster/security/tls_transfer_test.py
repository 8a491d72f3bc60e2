"""Goal: both APIs work over TLS with common clients, and withstand hostile ones.

Method: sends large values, pipelines, watches and broken handshakes to both ports.  Runs curl,
etcdctl and openssl against them.
"""
import contextlib
import json
import random
import socket
import ssl
import statistics
import subprocess
import threading

from harness import MIB, SANITIZED, TIMEOUT, Stream, equal, wait_for
from harness.pki import Certificate, write
from tls_client import (PROBE, alert, connect, context_for, ports, probe,
                        read_to_end, tcp, tls_node)


def run(*command, input=b""):
    done = subprocess.run([*map(str, command)], input=input, capture_output=True, timeout=TIMEOUT)
    assert done.returncode == 0, done
    return done.stdout.decode()


def client_hello(folder):
    output = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        context_for(folder).wrap_bio(ssl.MemoryBIO(), output, False, "localhost").do_handshake()
    return output.read()


def test_large_values_and_watches():
    with tls_node() as (node, _):
        large, medium = random.randbytes(12 * MIB), random.randbytes(MIB)
        assert node.http("PUT", "/api/v1/kv/large", large)[0] < 300
        raw = {"Accept": "application/octet-stream"}
        assert node.http("GET", "/api/v1/kv/large", headers=raw) == (200, large)
        with Stream(node.watch.Watch) as stream, \
                contextlib.closing(node.connect(node.http_port)) as http:
            stream.send(create_request={"key": b"k"})
            assert stream.receive().created
            http.request("GET", "/api/v1/watch?key=k", headers={"Accept": "application/x-ndjson"})
            lines = (json.loads(line) for line in http.getresponse())
            next(lines)
            revisions = [node.kv.Put(key=b"k", value=value).header.revision
                         for value in (b"small", medium)]
            events = []
            while len(events) < 2:
                events += stream.receive().events
            assert [event.kv.value for event in events] == [b"small", medium]
            puts = (line["revision"] for line in lines if line["type"] == "put")
            equal([next(puts), next(puts)], revisions)
        assert node.kv.Range(key=b"k").kvs[0].value == medium


def test_pipelines_of_small_records():
    with tls_node() as (node, _):
        last = PROBE.replace(b"\r\n\r\n", b"\r\nConnection: close\r\n\r\n")
        for port in ports(node):
            with connect(port, context_for(node.tls)) as connection:
                # All records arrive at once, so that only one event announces them.
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
                for byte in PROBE * 9 + last:
                    connection.send(bytes([byte]))
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)
                received = b"".join(iter(lambda: connection.recv(1 << 16), b""))
                equal(received.count(b"HTTP/1.1 200 OK"), 10)
                connection.unwrap()  # fails without close_notify


def test_plain_clients():
    with tls_node() as (node, _):
        plain = node.using(tls=None)
        for port in ports(node):
            status, body = plain.request("PUT", "/api/v1/kv/a", b"x" * MIB, port=port)
            equal((status, json.loads(body)["error"]["code"]), (400, "tls_required"))
        equal(node.kv.Range(key=b"a").count, 0)

        node.settings["tls.clients"] = "optional"
        node.restart()
        for client, scheme in ((node.using(tls=None), "http"), (node, "https")):
            equal(client.http("GET", "/readyz")[0], 200)
            equal(client.request("POST", "/v3/kv/range", {"key": "YQ=="})[0], 200)
            equal(client.cluster.MemberList().members[0].clientURLs, [f"{scheme}://{node.address}"])
            for origin in ("http", "https"):
                page = {"Origin": f"{origin}://127.0.0.1:{node.http_port}"}
                equal(client.http("GET", "/api/v1/kv/a", headers=page)[0],
                      403 if (origin, scheme) == ("http", "https") else 404)
        equal(node.http("GET", "https://localhost/readyz")[0], 200)


def test_slow_and_broken_handshakes():
    with tls_node(header_timeout_ms=1500) as (node, _):
        hello, connections, stop = client_hello(node.tls), [], threading.Event()
        garbage = random.Random(1).randbytes(MIB)
        for port in ports(node):
            for start in (b"", hello[:1], hello[:-1], hello, hello + hello, b"\x16" + garbage,
                          hello[:5] + garbage, b"\x16\x03\x01\x00\x00" * 1000,
                          hello + b"\x14\x03\x03\x00\x01\x01" * 1000):
                connections.append(tcp(port))
                with contextlib.suppress(ConnectionError):
                    connections[-1].sendall(start)
            for size in range(1, len(hello), 37):
                with tcp(port) as vanishing:
                    vanishing.sendall(hello[:size])

        def drip(connection):  # progress must not extend the timeout
            with contextlib.suppress(OSError):
                connection.sendall(b"\x16\x03\x01\x40\x00")
                while not stop.wait(0.1):
                    connection.send(b"\x01")
        slow = [tcp(port) for port in ports(node)]
        for connection in slow:
            threading.Thread(target=drip, args=[connection], daemon=True).start()
        for port in ports(node):
            equal(alert(port, context_for(node.tls)), None)
        for connection in slow + connections:
            read_to_end(connection)
        stop.set()
        wait_for("the connections to close", lambda: node.metric("kvstore_http_connections{") == 1
                 and node.metric("kvstore_grpc_connections{") == 0)


def test_many_cas():
    with tls_node() as (node, pki):
        for count, announced in ((32, True), (33, False)):
            others = b"".join(Certificate(f"ca{i}").pem() for i in range(count - 1))
            write(node.tls_dir / "ca.crt", pki.ca.pem() + others)
            node.reload()
            text = run("openssl", "s_client", "-nameopt", "oneline", "-connect", node.address)
            equal("CN = ca1" in text, announced)
            equal(alert(node.http_port, context_for(pki.user("app"))), None)


def test_idle_connections_are_small():
    with tls_node() as (node, _):
        context = context_for(node.tls)

        def open_connections(count):
            connections = [connect(node.http_port, context) for _ in range(count)]
            for connection in connections:
                probe(connection)
            return connections
        held, sizes = [], []
        for _ in range(13):
            before = node.rss()
            held += open_connections(10)
            sizes.append((node.rss() - before) // 10)
        print("bytes for each connection:", sizes)
        size = statistics.median(sizes)  # the node also grows now and then for other reasons
        assert SANITIZED or size < 32 << 10  # OpenSSL's two buffers alone would exceed this


def test_common_clients():
    with tls_node() as (node, pki):
        user = pki.user("app")
        ca, certificate, key = (user / name for name in ("ca.crt", "client.crt", "client.key"))
        curl = ["curl", "-sS", "--fail", "--noproxy", "*", "--cacert", ca, "--cert", certificate,
                "--key", key]
        run(*curl, "-XPUT", "-dvalue", f"https://localhost:{node.http_port}/api/v1/kv/a")
        assert "dmFsdWU=" in run(*curl, '-d{"key":"YQ=="}', f"https://{node.address}/v3/kv/range")
        equal(node.using(tls=user).etcdctl("get", "a"), "a\nvalue\n")
        urls = f"https://{node.raft_address}, https://{node.address}"
        assert urls in node.etcdctl("member", "list")

        openssl = ["openssl", "s_client", "-CAfile", ca, "-verify_return_error", "-verify_ip",
                   "127.0.0.1", "-cert", certificate, "-key", key, "-connect"]
        for port, protocol in zip(ports(node), ("http/1.1", "h2")):
            for flag, version in (("-tls1_2", "TLSv1.2"), ("-tls1_3", "TLSv1.3")):
                text = run(*openssl, f"127.0.0.1:{port}", flag, "-alpn", protocol)
                assert f"New, {version}" in text and f"ALPN protocol: {protocol}" in text, text
        assert "no application protocol" in subprocess.run(
            [*map(str, openssl), node.address, "-alpn", "smtp"], input="", text=True,
            capture_output=True, timeout=TIMEOUT).stderr
        assert "no renegotiation" in subprocess.run(
            [*map(str, openssl), node.address, "-tls1_2"], input="R\n", text=True,
            capture_output=True, timeout=TIMEOUT).stderr
