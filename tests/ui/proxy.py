"""A reverse proxy that serves a node below a path prefix."""
import contextlib
import re
import socket
import socketserver
import threading

PREFIX = b"/tools/kv"
REFUSAL = b'HTTP/1.0 403 Forbidden\r\n\r\n{"error":{"message":"refused here","committed":"no"}}'
# After an empty response, Chromium itself may repeat the request.
TRUNCATED = b"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\n{"


class Proxy(socketserver.ThreadingTCPServer):
    """`outside` collects the requests that lack the prefix.  They get no response.

    A write waits until `writes_pass` is set.  It then takes the first of `faults`: "lose" truncates
    the response, and "refuse" returns an error without forwarding the request.
    """

    daemon_threads = True
    request_queue_size = 64

    def __init__(self, node):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.node, self.outside = node, []
        self.url = f"http://127.0.0.1:{self.server_address[1]}{PREFIX.decode()}"
        self.faults, self.writes_pass = [], threading.Event()
        self.writes_pass.set()
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class _Handler(socketserver.StreamRequestHandler):
    """Forwards one request, and closes the connection after the response."""

    def handle(self):
        with contextlib.suppress(OSError):
            head = b""
            while (line := self.rfile.readline()).strip():
                head += line
            if re.match(rb"\w+ " + PREFIX + b"/", head):
                self._forward(head.replace(PREFIX, b"", 1))
            elif head:
                self.server.outside.append(head)

    def _forward(self, head):
        length = re.search(rb"(?im)^content-length: (\d+)", head)
        body = self.rfile.read(int(length[1])) if length else b""
        head = re.sub(rb"(?im)^connection: .*\n", b"", head) + b"Connection: close\r\n\r\n"
        fault = None
        if not head.startswith(b"GET "):
            self.server.writes_pass.wait()
            fault = self.server.faults.pop(0) if self.server.faults else None
        if fault == "refuse":
            self.wfile.write(REFUSAL)
            return
        with socket.create_connection(("127.0.0.1", self.server.node.http_port)) as upstream:
            upstream.sendall(head + body)
            while data := upstream.recv(1 << 16):
                if fault == "lose":
                    self.wfile.write(TRUNCATED)
                    return
                self.wfile.write(data)
