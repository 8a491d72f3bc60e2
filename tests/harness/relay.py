"""A TCP relay, through which a test observes or disturbs the connections to a local port."""
import contextlib
import re
import socket
import threading

_PIECE_BYTES = 1 << 16


class Link:
    """One connection of a client.  It reaches the server only through forward() or exchange()."""

    def __init__(self, client, port):
        self.client, self._port = client, port

    def forward(self, requests=iter, responses=iter):
        """Copies bytes in both directions until one of them ends.

        Each filter gets an iterator of the received pieces, and yields the pieces to send.
        """
        with self._connect() as server:
            sender = _start(_copy, self.client, requests, server)
            _copy(server, responses, self.client)
            _shut_down(server)
            sender.join()

    def read_request(self):
        """Returns an HTTP request: its head without the empty line, and its body."""
        with self.client.makefile("rb") as file:
            head = b""
            while (line := file.readline()).strip():
                head += line
            if not head:
                raise ConnectionError("the client sent no request")
            length = re.search(rb"(?im)^content-length: (\d+)", head)
            return head, file.read(int(length[1]) if length else 0)

    def exchange(self, head, body):
        """Sends an HTTP request, and yields the pieces of the response, which ends the connection."""
        head = re.sub(rb"(?im)^connection: .*\n", b"", head)
        with self._connect() as server:
            server.sendall(head + b"Connection: close\r\n\r\n" + body)
            yield from _pieces(server)

    def _connect(self):
        return _without_delay(socket.create_connection(("127.0.0.1", self._port)))


class Relay:
    """Listens at `address`, and calls `serve(link)` on a new thread for each connection.

    The connection is closed when `serve` returns or raises OSError.  `accepted` lists the sockets.
    """

    def __init__(self, target_port, serve=Link.forward):
        self._target_port, self._serve = target_port, serve
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port, self.accepted = self._listener.getsockname()[1], []
        self.address = f"127.0.0.1:{self.port}"
        self._acceptor = _start(self._accept)

    def cut(self):
        """Ends the newest connection."""
        _shut_down(self.accepted[-1])

    def refuse(self):
        """Refuses new connections.  The open ones continue."""
        _shut_down(self._listener)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.refuse()
        self._acceptor.join()
        self._listener.close()

    def _accept(self):
        while True:
            self.accepted.append(self._listener.accept()[0])
            _start(self._handle, self.accepted[-1])

    def _handle(self, client):
        with client:
            self._serve(Link(_without_delay(client), self._target_port))


def _pieces(connection):
    while piece := connection.recv(_PIECE_BYTES):
        yield piece


def _copy(source, change, target):
    with contextlib.suppress(OSError):
        for piece in change(_pieces(source)):
            target.sendall(piece)
    _shut_down(target)


def _without_delay(connection):
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def _shut_down(connection):
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


def _start(function, *arguments):
    def run():
        with contextlib.suppress(OSError):
            function(*arguments)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread
