"""HTTP/1.1 and TLS on one connection.  A subclass for each runtime moves the bytes."""
import _thread
import os
import select
import socket
import ssl
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from math import inf
from time import monotonic
from types import SimpleNamespace
from typing import Any
from urllib.parse import urlsplit

import httptools

from ._errors import KvstoreError

MIB = 1 << 20
PIECE_BYTES = 64 << 10
HEAD_BYTES_MAX = 256 << 10
UNREAD_BYTES_MAX = 256 * MIB
CHECK_INTERVAL = 0.05
ADDRESS_TIMEOUT = 2  # if the name has further addresses
BEGIN, HEAD, END = range(3)  # of a response

Connect = Callable[[tuple[str, int]], socket.socket]


class Server:
    """A URL, behind which there may be several addresses and nodes."""

    def __init__(self, url: str, tls: Callable[[], ssl.SSLContext], connect: Connect | None) -> None:
        parts = urlsplit(url)
        self.url, self.authority, self.path = url, parts.netloc, parts.path
        self.tls = tls if parts.scheme == "https" else None
        self.host, self.port = parts.hostname or "", parts.port or (443 if self.tls else 80)
        self.idle: list[Connection] = []
        self.failed_at: dict[Any, float] = {}  # by address
        self._connect = connect
        self._lookup = threading.Lock()
        self._found: list[tuple[int, Any]] = []
        self._found_at = -inf

    def dial(self, connection: Connection, until: float) -> socket.socket:
        """Gives up when the connection is closed."""
        if self._connect:
            stream = self._connect((self.host, self.port))
            with suppress(OSError):  # it need not be TCP
                stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return stream
        found = self._resolve(connection)
        failed_at = self.failed_at = {address: self.failed_at.get(address, 0) for _, address in found}
        *first, last = sorted(found, key=lambda entry: failed_at[entry[1]])
        for family, address in first:
            with suppress(OSError):
                return _open(family, address, connection, monotonic() + ADDRESS_TIMEOUT)
            failed_at[address] = monotonic()
            if connection.error:
                raise connection.error
        return _open(*last, connection, until)

    def _resolve(self, connection: Connection) -> list[tuple[int, Any]]:
        """Concurrent callers share a lookup.  If it fails or hangs, they use the previous result."""
        started = monotonic()
        while not self._lookup.acquire(timeout=CHECK_INTERVAL):
            if connection.error:
                raise connection.error
            if self._found:
                return self._found
        try:
            with suppress(*[OSError] if self._found else []):
                if self._found_at < started:
                    found = socket.getaddrinfo(self.host, self.port, type=socket.SOCK_STREAM)
                    self._found, self._found_at = [(entry[0], entry[4]) for entry in found], monotonic()
            return self._found
        finally:
            self._lookup.release()


def _open(family: int, address: Any, connection: Connection, until: float) -> socket.socket:
    stream, connection.address = socket.socket(family), address
    try:
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        stream.setblocking(False)
        with suppress(BlockingIOError):
            stream.connect(address)
        while not wait_for_sockets([], [stream], CHECK_INTERVAL):
            if connection.error or monotonic() > until:
                raise OSError("no connection in time")
        if code := stream.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
    except BaseException:
        stream.close()
        raise
    return stream


def wait_for_sockets(readers: list[socket.socket], writers: list[socket.socket], seconds: float) -> bool:
    if not hasattr(select, "poll"):  # Windows and eventlet
        return any(select.select(readers, writers, writers, seconds))
    poller = select.poll()
    for stream in readers:
        poller.register(stream, select.POLLIN)
    for stream in writers:
        poller.register(stream, select.POLLIN | select.POLLOUT)
    return bool(poller.poll(seconds * 1000))


def from_network(error: OSError) -> OSError:
    """Raises the `TimeoutError` of a signal handler, which is an `OSError` too."""
    if isinstance(error, TimeoutError) and error.errno is None:
        raise error
    return error


class Connection(ABC):
    """Carries one request at a time.  No method waits, and a failure only sets `error`."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self.address: Any = None
        self.error: Exception | None = None
        self.is_complete, self.was_sent = True, False
        self.heard_at = 0.0
        self.node: bytes | None = None  # that last responded
        self._is_ready = False
        # The callbacks are built-ins.  In Python code a signal handler could raise, and the parser would hide that.
        self.headers: dict[bytes, bytes] = {}
        self._events: list[bytes | int] = []
        note = self._events.append
        self._parser = httptools.HttpResponseParser(SimpleNamespace(
            on_message_begin=partial(note, BEGIN), on_header=self.headers.__setitem__,
            on_headers_complete=partial(note, HEAD), on_body=note, on_message_complete=partial(note, END)))
        self._tls: ssl.SSLObject | None = None

    def send(self, request: bytes, upload: Iterator[bytes] | None = None) -> None:
        self.status = self.revision = self.unread = self._received = 0
        self.headers.clear()
        self.is_complete = self.was_sent = self.is_reusable = False
        self._pieces: list[bytes] = []
        self._request, self._upload = request, upload
        if self._is_ready:
            self._send_request()

    def take(self) -> bytes:
        """Removes and returns what has arrived of the body."""
        pieces, self._pieces, self.unread = self._pieces, [], 0
        return b"".join(pieces)

    def is_alive(self) -> bool:
        """Checks an idle connection."""
        return not self.error

    def interrupt(self) -> None:
        """Ends it while its reader may be waiting."""
        self.close()

    @abstractmethod
    def close(self) -> None: ...

    @abstractmethod
    def _write(self, data: bytes) -> None: ...

    def _dial(self, limit: float, deliver: Callable[[socket.socket | Exception], None]) -> None:
        """Uses a thread, because nothing can interrupt a name lookup or the program's hook."""
        def dial() -> None:
            try:
                stream = self.server.dial(self, until)
                stream.setblocking(False)
            except Exception as error:
                deliver(error)
            else:
                deliver(stream)

        until = monotonic() + limit
        try:
            _thread.start_new_thread(dial, ())
        except RuntimeError:  # the interpreter is exiting
            dial()

    def _connected(self) -> None:
        if not self.server.tls:
            return self._send_request()
        self._input, self._output = ssl.MemoryBIO(), ssl.MemoryBIO()
        try:
            self._tls = self.server.tls().wrap_bio(self._input, self._output,
                                                   server_hostname=self.server.host.rstrip("."))
        except (OSError, ValueError) as error:
            return self._fail(error)
        self._feed(b"")

    def _send_request(self) -> None:
        self._is_ready = self.was_sent = True
        self._transmit(self._request)

    def _next_piece(self) -> bytes:
        try:
            return next(self._upload, b"") if self._upload else b""
        except Exception as error:
            failure = KvstoreError(f"cannot read the value: {error}", "invalid_argument")
            failure.__cause__ = error
            self._fail(failure)
            return b""

    def _transmit(self, data: bytes) -> None:
        if self._tls:
            try:
                self._tls.write(data)
            except ssl.SSLError as error:
                return self._fail(error)
            data = self._output.read()
        self._write(data)

    def _feed(self, data: bytes) -> None:
        if self.error:
            return
        try:
            if self._tls:
                self._decrypt(self._tls, data)
            else:
                self._parse(data)
        except OSError as error:
            self._fail(from_network(error))
        except (httptools.HttpParserError, httptools.HttpParserUpgrade):
            self._fail(OSError("the response is not valid HTTP/1.1"))

    def _decrypt(self, tls: ssl.SSLObject, data: bytes) -> None:
        self._input.write(data)
        with suppress(ssl.SSLWantReadError):
            if not self._is_ready:
                tls.do_handshake()
                self._send_request()
            while text := tls.read(PIECE_BYTES):
                self._parse(text)
            self._ended()
        if self._output.pending:
            self._write(self._output.read())

    def _parse(self, data: bytes) -> None:
        self.heard_at = monotonic()
        # The parser keeps only its latest status, so an interim response (1xx) must reach it alone.
        is_final = self.status or (not self._received and data[9:10] > b"1")
        for part in (data,) if is_final else data.splitlines(keepends=True):
            self._parse_part(part)

    def _parse_part(self, data: bytes) -> None:
        self._parser.feed_data(data)
        for event in self._events:
            if isinstance(event, bytes):
                self._pieces.append(event)
                self.unread += len(event)
            elif event == HEAD and (status := self._parser.get_status_code()) >= 200:
                if b"X-Kvstore-Cluster" not in self.headers:  # a proxy may change the case
                    self.headers.update({name.title(): value for name, value in self.headers.items()})
                self.status, self.node = status, self.headers.get(b"X-Kvstore-Node")
            elif event == END:
                self.is_complete = bool(self.status)
                self.is_reusable = (self._parser.get_http_version() == "1.1" and not self._upload
                                    and self.headers.get(b"Connection", b"keep-alive").lower() == b"keep-alive")
            elif event == BEGIN and (self.is_complete or self._pieces):
                self.status, self.is_complete = 0, False
                raise OSError("a response without a request")
        self._events.clear()
        self._received += len(data)
        if self.unread > UNREAD_BYTES_MAX or (not self.status and self._received > HEAD_BYTES_MAX):
            raise OSError("the response is too large")

    def _ended(self) -> None:
        if self.status and not self.error and {b"content-length", b"transfer-encoding"}.isdisjoint(map(bytes.lower, self.headers)):
            self.is_complete = True
        self._fail(OSError("the server closed the connection"))

    def _fail(self, error: Exception) -> None:
        self.error = self.error or error
