"""A reverse proxy that serves a node below a path prefix."""
import re
import threading

from harness.relay import Relay

PREFIX = b"/tools/kv"
REFUSAL = b'HTTP/1.0 403 Forbidden\r\n\r\n{"error":{"message":"refused here","committed":"no"}}'
# After an empty response, Chromium itself may repeat the request.
TRUNCATED = b"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\n{"


class Proxy(Relay):
    """`outside` collects the requests that lack the prefix.  They get no response.

    A write waits until `writes_pass` is set.  It then takes the first of `faults`: "lose" truncates
    the response, and "refuse" returns an error without forwarding the request.
    """

    def __init__(self, node):
        self.node, self.outside = node, []
        self.faults, self.writes_pass = [], threading.Event()
        self.writes_pass.set()
        super().__init__(node.http_port, self._forward)
        self.url = f"http://{self.address}{PREFIX.decode()}"

    def _forward(self, link):
        head, body = link.read_request()
        if not re.match(rb"\w+ " + PREFIX + b"/", head):
            self.outside.append(head)
            return
        fault = None
        if not head.startswith(b"GET "):
            self.writes_pass.wait()
            fault = self.faults.pop(0) if self.faults else None
        if fault == "refuse":
            link.client.sendall(REFUSAL)
            return
        for piece in link.exchange(head.replace(PREFIX, b"", 1), body):
            if fault == "lose":
                link.client.sendall(TRUNCATED)
                return
            link.client.sendall(piece)
