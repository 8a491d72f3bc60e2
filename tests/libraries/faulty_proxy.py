"""Proxies that pass every request on, and drop, delay or cut the responses."""
import contextlib
import json
import random
import re
import socket
import threading
import time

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
        self._mutex = threading.Lock()
        self._listeners = {node.name: self.enter_context(socket.create_server(("127.0.0.1", 0))) for node in nodes}
        self.urls = [f"http://127.0.0.1:{each.getsockname()[1]}" for each in self._listeners.values()]
        for node in nodes:
            self.callback(self.refuse, node)
            _start(self._accept, node)

    def refuse(self, node):
        with contextlib.suppress(OSError):
            self._listeners[node.name].shutdown(socket.SHUT_RDWR)

    def _accept(self, node):
        while True:
            _start(self._pass_requests, node, self._listeners[node.name].accept()[0])

    def _pass_requests(self, node, client):
        with client, socket.create_connection(("127.0.0.1", node.http_port)) as server, _ending(server):
            for end in (client, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            fault = []
            _start(_pass_responses, server, client, fault)
            while data := client.recv(1 << 16):
                if request := REQUEST.match(data):
                    fault[:] = self._fault_for(node, request[0].decode())
                server.sendall(data)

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


def _pass_responses(server, client, fault):
    with _ending(client):
        while data := server.recv(1 << 16):
            kind, left = fault or (None, len(data) + 1)
            if kind in REPLACEMENTS:
                status, body = REPLACEMENTS[kind]
                return client.sendall(b"HTTP/1.1 %s No\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s"
                                      % (status, len(body), body))
            if kind in ("freeze", "endless"):
                _repeat_heartbeat(client, re.search(rb"X-Kvstore-Cluster.*\n", data)[0] if kind == "freeze" else b"")
            client.sendall(data[:left])
            if kind:
                fault[1] = max(0, left - len(data))
            if len(data) >= left and kind != "stall":
                return


def _repeat_heartbeat(client, header):
    client.sendall(b"HTTP/1.1 200 OK\r\nConnection: close\r\n%s\r\n" % header)
    while True:
        client.sendall(b'{"type":"progress","revision":1}\n')
        time.sleep(0.1)


@contextlib.contextmanager
def _ending(connection):
    try:
        yield
    finally:
        connection.shutdown(socket.SHUT_RDWR)


def _start(function, *arguments):
    def run():
        with contextlib.suppress(OSError):
            function(*arguments)

    threading.Thread(target=run, daemon=True).start()
