"""Goal: the server runs with a log plugin that was built for another ABI version.

Method: serve_with_plugin.py SERVER PLUGIN VERSION starts one node twice, without and with the
checking proxies.  Each start writes a key and reads all keys that were written so far.
"""

import base64
import json
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

PATIENCE_SECONDS = 120  # only a failing test waits this long
server, plugin, version = sys.argv[1:]
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def free_ports():
    with socket.create_server(("127.0.0.1", 0)) as a, socket.create_server(("127.0.0.1", 0)) as b:
        return a.getsockname()[1], b.getsockname()[1]


def request(port, path, method="GET", body=None):
    url = f"http://127.0.0.1:{port}/api/v1/{path}"
    headers = {"Content-Type": "application/octet-stream"} if body else {}
    call = urllib.request.Request(url, body, headers, method=method)
    with opener.open(call, timeout=PATIENCE_SECONDS) as response:
        return response.read()


def wait_until_ready(node, port):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while node.poll() is None and time.monotonic() < deadline:
        try:
            return request(port, "readyz")
        except OSError:
            time.sleep(0.02)
    raise AssertionError("the node did not become ready")


def run(folder, ports, checked, keys):
    raft_port, http_port = ports
    log = folder / "server.log"
    command = [server, "--node-id", "n1", "--bootstrap", "--data-dir", folder / "data"]
    command += ["--bind-address", f"127.0.0.1:{raft_port}", "--http-port", str(http_port)]
    command += ["--set", f"log.plugin={plugin}", "--set", f"checked={checked}"]
    with log.open("w") as output, subprocess.Popen(command, stderr=output) as node:
        try:
            wait_until_ready(node, http_port)
            request(http_port, f"kv/{keys[-1]}", "PUT", f"value-{keys[-1]}".encode())
            for key in keys:
                item = json.loads(request(http_port, f"kv/{key}"))
                assert base64.b64decode(item["value"]) == f"value-{key}".encode()
        finally:
            node.terminate()
            node.wait()
            print(log.read_text())
    assert node.returncode == 0
    text = log.read_text()
    assert f"abi={version} interfaces=kvstore.log/1.0 path={Path(plugin).resolve()}" in text
    assert "_BUG" not in text


with tempfile.TemporaryDirectory() as name:
    chosen = free_ports()
    run(Path(name), chosen, "false", ["first"])
    run(Path(name), chosen, "true", ["first", "second"])
