"""A reverse proxy that serves a node below a path prefix."""
import contextlib
import re
import socket
import socketserver
import threading

PREFIX = b"/tools/kv"


class Proxy(socketserver.ThreadingTCPServer):
    """`outside` collects the requests that lack the prefix.  They get no response."""

    daemon_threads = True
    request_queue_size = 64

    def __init__(self, node):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.node, self.outside = node, []
        self.url = f"http://127.0.0.1:{self.server_address[1]}{PREFIX.decode()}"
        self.lose_next_put_response = False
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
        with socket.create_connection(("127.0.0.1", self.server.node.http_port)) as upstream:
            upstream.sendall(head + body)
            while data := upstream.recv(1 << 16):
                if head.startswith(b"PUT ") and self.server.lose_next_put_response:
                    self.server.lose_next_put_response = False
                    return
                self.wfile.write(data)
