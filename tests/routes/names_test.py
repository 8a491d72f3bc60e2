"""Goal: the names of options, outputs and metrics that programs rely on have their effect.

Method: uses each on a real server.
"""
import socket
import subprocess
from pathlib import Path

from harness import CLIENT, MIB, Cluster, equal, free_port, wait_for


def test_options():
    http = {"threads": 8, "work_threads": 20, "max_data_requests": 77, "max_body_bytes": 18 * MIB}
    transport = {"handshake_timeout_ms": 100}
    with Cluster(settings={"apis.0.options": http, "transport.options": transport}) as (node,):
        def workers():
            files = Path(f"/proc/{node.process.pid}/task").glob("*/comm")
            return [file.read_text() for file in files].count("http-work\n")
        wait_for("the work threads", lambda: workers() == 8)
        equal(node.metric('kvstore_http_requests_open_limit{api="api-http",class="data"}'), 77)

        # Each upload reserves 2 MiB while the server waits for its body.
        uploads = [node.connect(node.http_port) for _ in range(9)]
        for upload in uploads:
            upload.request("PUT", "/api/v1/kv/large", headers={"Content-Length": 8 * MIB})
        wait_for("the uploads",
                 lambda: node.metric('kvstore_http_requests_open{api="api-http",class="data"}') == 9)
        status, body = node.http("PUT", "/api/v1/kv/large", bytes(100_000))
        assert status == 429 and str(18 * MIB).encode() in body, (status, body)
        for upload in uploads:
            upload.close()

        host, port = node.raft_address.split(":")
        with socket.create_connection((host, int(port)), timeout=30) as silent:
            equal(silent.recv(1), b"")


def test_member_add_prints_ok_pending():
    with Cluster() as (node,):
        lines = subprocess.check_output(
            [CLIENT, "--server", f"127.0.0.1:{node.http_port}",
             "member", "add", "late", f"127.0.0.1:{free_port()}"], text=True).splitlines()
        equal(lines[0].split()[:3], ["OK", "late", "pending"])
        assert lines[1].startswith("late is admitted and will join once this is resolved: "), lines


def test_latencies_by_route_and_call():
    with Cluster() as (node,):
        node.http("PUT", "/api/v1/kv/k", b"v")
        node.http("GET", "/api/v1/kv/k")
        node.http("GET", "/health")
        for labels in 'kind="write",route="kv_put"', 'kind="read",route="kv_get"', 'route="health"':
            series = f'kvstore_http_request_seconds_count{{api="api-http",{labels}}}'
            wait_for(series, lambda: node.metric(series) == 1)  # noqa: B023
        for call in ("log.open", "log.state", "state.open", "state.view_open", "state.view_get",
                     "transport.open", "transport.start", "api.open", "api.start"):
            interface, name = call.split(".")
            assert node.metric(f'kvstore_plugin_call_seconds_count{{call="{name}",interface="{interface}"'), call
