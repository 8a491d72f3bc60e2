"""Proxies that pass every request on, and drop, delay or cut the responses."""
import contextlib
import functools
import json
import random
import re
import threading
import time

from harness import OVERHEAD
from harness.relay import Relay

# The default, but scaled like the delays.  A node closes a new connection that is silent for longer.
PATIENT_NODE = {"apis.0.options.header_timeout_ms": 5000 * OVERHEAD}

REQUEST = re.compile(rb"(GET|PUT|POST|DELETE) /api/(.+\r\n)+")
TOO_OLD = json.dumps({"error": {"code": "request_too_old", "message": "forgotten", "retryable": False,
                                "committed": "unknown"}}).encode()
REPLACEMENTS = {"gateway": (b"502", b"<html>"), "too_old": (b"410", TOO_OLD), "foreign_ok": (b"200", b'{"a": 1}'),
                "foreign_refusal": (b"404", b"<html>")}


class Proxies(contextlib.ExitStack):
    """One proxy for each node.  They share their faults."""

    def __init__(self, nodes):
        super().__init__()
        self.faults = []  # (text in the request, kind, bytes); each is used once
        self.requests = []  # (node, request line and header)
        self.chance, self.broken = 0, 0  # of a lost response; the number of those
        self.delay, self.delay_on = 0, ""  # seconds, for each request with this text
        self.connections_max, self._links = 0, set()
        self._mutex = threading.Lock()
        self._relays = {node.name: self.enter_context(Relay(node.http_port, functools.partial(self._serve, node)))
                        for node in nodes}
        self.urls = [f"http://{relay.address}" for relay in self._relays.values()]

    def refuse(self, node):
        self._relays[node.name].refuse()

    def opened(self):
        return sum(len(relay.accepted) for relay in self._relays.values())

    def heal(self):
        with self._mutex:
            self.faults.clear()

    def _serve(self, node, link):
        fault = []

        def requests(pieces):
            for data in pieces:
                if request := REQUEST.match(data):
                    fault[:] = self._fault_for(node, request[0].decode())
                    time.sleep(self.delay if self.delay_on in request[0].decode() else 0)
                if fault[:1] != ["hold"]:
                    yield data
        self._links.add(link)
        self.connections_max = max(self.connections_max, len(self._links))
        try:
            link.forward(requests, functools.partial(_responses, fault))
        finally:
            self._links.remove(link)

    def _fault_for(self, node, request):
        with self._mutex:
            self.requests.append((node.name, request))
            for fault in self.faults:
                if fault[0] in request:
                    self.faults.remove(fault)
                    return fault[1:]
            if self.chance and "/watch" in request:
                return "cut", random.randrange(200_000)
            if random.random() >= self.chance:
                return ()
            self.broken += 1
            return "cut", random.choice([0, 100])


def _responses(fault, pieces):
    for data in pieces:
        kind, left = fault or (None, len(data) + 1)
        if kind in REPLACEMENTS:
            status, body = REPLACEMENTS[kind]
            yield (b"HTTP/1.1 %s No\r\nConnection: close\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s"
                   % (status, b"text/html" if body == b"<html>" else b"application/json", len(body), body))
            return
        if kind in ("freeze", "endless"):
            yield from _heartbeats(re.search(rb"X-Kvstore-Cluster.*\n", data)[0] if kind == "freeze" else b"")
        yield data[:left]
        if kind:
            fault[1] = max(0, left - len(data))
        if len(data) >= left and kind != "stall":
            return


def _heartbeats(header):
    yield b"HTTP/1.1 200 OK\r\nConnection: close\r\n%s\r\n" % header
    while True:
        yield b'{"type":"progress","revision":1}\n'
        time.sleep(0.1)
