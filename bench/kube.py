"""A real Kubernetes API server for the benchmarks, and its client."""
import contextlib
import http.client
import json
import os
import random
import shutil
import ssl
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from typing import Any

import harness

PROGRAM = os.environ.get("KUBE_APISERVER", "kube-apiserver")
OBJECTS = "/api/v1/namespaces/default/configmaps"
VALUE_BYTES = 4096


def print_version(program: str) -> None:
    if not shutil.which(program):
        harness.fail(f"{program} is missing; see --help")
    print(subprocess.check_output([program, "--version"], text=True).splitlines()[0])


def config_map(number: int, size: int = VALUE_BYTES) -> dict[str, Any]:
    return {"metadata": {"name": f"object-{number:07}"},
            "data": {"text": random.randbytes(size // 2).hex()}}


class Client:
    """Sends requests to the API server on one connection per thread, and records their latency."""

    def __init__(self, port: str, token: str, certificate: str) -> None:
        self.port, self.tls = int(port), ssl.create_default_context(cafile=certificate)
        self.headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        self.thread = threading.local()
        self.latencies: list[float] = []

    def request(self, method: str, path: str, body: Any = None, waits: bool = False) -> Any:
        """With `waits`, repeats a request for two minutes while the server's cache is not ready."""
        if not hasattr(self.thread, "connection"):
            self.thread.connection = http.client.HTTPSConnection("127.0.0.1", self.port,
                                                                 context=self.tls)
        started = time.monotonic()
        while True:
            self.thread.connection.request(method, path, body and json.dumps(body), self.headers)
            response = self.thread.connection.getresponse()
            text = response.read()
            if not waits or response.status != http.HTTPStatus.TOO_MANY_REQUESTS or time.monotonic() > started + 120:
                break
            time.sleep(0.1)
        self.latencies.append((time.monotonic() - started) * 1000)
        if response.status >= 300:
            harness.fail(f"{method} {path}: status {response.status}: {text[:300]!r}")
        return json.loads(text)


@contextlib.contextmanager
def api_server(ports: Sequence[int], event_ports: Sequence[int] = (),
               launcher: Sequence[str] = ()) -> Iterator[Client]:
    """Runs an API server on the store at `ports`.  `launcher` is a command such as nice."""
    command = [*launcher, f"{harness.ROOT}/tests/clients/kube-apiserver"]
    for flag, given in ("--serve", ports), ("--events-at", event_ports):
        if given:
            command += [flag, *(f"127.0.0.1:{port}" for port in given)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:
        line = server.stdout.readline() if server.stdout else ""
        if not line[:1].isdigit():
            harness.fail(f"kube-apiserver did not start\n{line}{server.communicate()[0]}")
        yield Client(*line.rstrip("\n").split(" ", 2))
