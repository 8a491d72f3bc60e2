"""An HTTP/2 client that sends any bytes.  Unlike a library, it lets a test break the rules."""
import collections
import contextlib
import itertools
import re
import select
import socket
import struct
from dataclasses import dataclass, field

import grpc
import hpack

from harness import TIMEOUT

DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, _, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)
END_STREAM, ACK, END_HEADERS = 1, 1, 4
NO_ERROR, PROTOCOL_ERROR, INTERNAL_ERROR, REFUSED_STREAM, CANCEL, ENHANCE_YOUR_CALM = 0, 1, 2, 7, 8, 11
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
FRAME_BYTES_MAX = 16384

PUT, RANGE, TXN = (f"/etcdserverpb.KV/{name}" for name in ("Put", "Range", "Txn"))
WATCH = "/etcdserverpb.Watch/Watch"


def frame(kind, flags=0, stream=0, payload=b""):
    return len(payload).to_bytes(3) + struct.pack(">BBI", kind, flags, stream) + payload


def reset(stream):
    return frame(RST_STREAM, 0, stream, CANCEL.to_bytes(4))


def window_update(stream, size):
    return frame(WINDOW_UPDATE, 0, stream, size.to_bytes(4))


def header_block(path, fields=None):
    """Returns a block that does not depend on the state of HPACK."""
    fields = {":method": "POST", ":scheme": "http", ":authority": "test", ":path": path,
              "content-type": "application/grpc"} | (fields or {})
    present = [(name, value, True) for name, value in fields.items() if value is not None]
    return hpack.Encoder().encode(present, huffman=False)


def length_prefix(length):
    return struct.pack(">BI", 0, length)


def framed(message):
    data = message if isinstance(message, bytes) else message.SerializeToString()
    return length_prefix(len(data)) + data


def metric(node, name, labels=""):
    """Returns the sum of the series of kvstore_grpc_NAME that have these labels."""
    text = node.http("GET", "/metrics")[1].decode()
    series = re.findall(rf"^kvstore_grpc_{name}{{(.*)}} (\S+)", text, re.M)
    assert series, f"kvstore_grpc_{name} is missing"
    return sum(float(value) for found, value in series
               if all(label in found for label in labels.split(",")))


@dataclass
class Response:
    headers: list = field(default_factory=list)  # a dict for each HEADERS frame
    data: bytearray = field(default_factory=bytearray)
    reset: int = None
    ended: bool = False

    @property
    def code(self):
        number = int(self.headers[-1]["grpc-status"])
        return next(code.name for code in grpc.StatusCode if code.value[0] == number)

    @property
    def text(self):
        return self.headers[-1]["grpc-message"]

    def messages(self, kind):
        """Returns the complete messages."""
        found, at = [], 0
        while (end := at + 5 + int.from_bytes(self.data[at + 1:at + 5])) <= len(self.data):
            found.append(kind.FromString(bytes(self.data[at + 5:end])))
            at = end
        return found


class Client:
    """Reads only inside its methods, and never reopens a window by itself."""

    def __init__(self, node, window=1 << 30, greet=True):
        self.socket = socket.create_connection(("127.0.0.1", node.grpc_port), TIMEOUT)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.responses = collections.defaultdict(Response)
        self.ids = itertools.count(1, 2)
        self.pongs, self.closed = 0, False
        self.goaway = None  # the latest (last stream, error code)
        self.notices = []  # the GOAWAY frames as their last stream, and the PINGs as their payload
        self._input, self._decoder = bytearray(), hpack.Decoder()
        self._windows = collections.defaultdict(lambda: 256 << 10)
        if greet:
            self.send(PREFACE + frame(SETTINGS, payload=struct.pack(">HI", 4, window)) +
                      window_update(0, 1 << 30))
            self.ping()
            self.send(frame(SETTINGS, ACK))

    def close(self):
        self.socket.close()

    def send(self, data):
        """Reads whenever sending would block.  Stops if the server closes the connection."""
        rest = memoryview(data)
        with contextlib.suppress(ConnectionError):
            while rest and not self.closed:
                if select.select([self.socket], [self.socket], [], TIMEOUT)[1]:
                    rest = rest[self.socket.send(rest):]
                else:
                    self._read()

    def start(self, path, body=b"", end=True, fields=None):
        """Starts a call and returns its stream id."""
        stream = next(self.ids)
        self.send(frame(HEADERS, END_HEADERS, stream, header_block(path, fields)))
        for at in range(0, len(body), FRAME_BYTES_MAX):
            piece = body[at:at + FRAME_BYTES_MAX]
            self.wait(lambda: self._windows[stream] >= len(piece) or self.responses[stream].ended)
            if self.responses[stream].ended:
                return stream
            self._windows[stream] -= len(piece)
            self.send(frame(DATA, 0, stream, piece))
        if end:
            self.send(frame(DATA, END_STREAM, stream))
        return stream

    def start_many(self, count, path, body, fields=None, end=True):
        """Starts calls with a small body in one write, and returns their stream ids."""
        streams, block = list(itertools.islice(self.ids, count)), header_block(path, fields)
        self.send(b"".join(frame(HEADERS, END_HEADERS, stream, block) +
                           frame(DATA, END_STREAM if end else 0, stream, body) for stream in streams))
        return streams

    def finish(self, stream):
        self.wait(lambda: self.responses[stream].ended)
        return self.responses[stream]

    def call(self, *arguments, **keywords):
        return self.finish(self.start(*arguments, **keywords))

    def ping(self):
        """Returns when the server has read everything that was sent."""
        before = self.pongs
        self.send(frame(PING, payload=bytes(8)))
        self.wait(lambda: self.pongs > before)

    def wait(self, condition):
        while not condition():
            assert not self.closed, f"the server closed the connection; GOAWAY: {self.goaway}"
            self._read()

    def wait_closed(self):
        """Returns the error code of the GOAWAY frame, if there was one."""
        self.wait(lambda: self.closed)
        self.close()
        return self.goaway and self.goaway[1]

    def _read(self):
        data = b""
        with contextlib.suppress(ConnectionError):
            data = self.socket.recv(1 << 18)
        self.closed = not data
        self._input += data
        while len(self._input) >= (end := 9 + int.from_bytes(self._input[:3])):
            self._handle(*struct.unpack(">BBI", self._input[3:9]), bytes(self._input[9:end]))
            del self._input[:end]

    def _handle(self, kind, flags, stream, payload):
        response = self.responses[stream]
        if kind == DATA:
            response.data += payload
        elif kind == HEADERS:
            response.headers.append(dict(self._decoder.decode(payload)))
            response.ended = bool(flags & END_STREAM)
        elif kind == RST_STREAM and response.reset is None:
            response.reset, response.ended = int.from_bytes(payload), True
        elif kind == WINDOW_UPDATE:
            self._windows[stream] += int.from_bytes(payload)
        elif kind == PING and flags & ACK:
            self.pongs += 1
        elif kind == PING:
            self.notices.append(payload)
        elif kind == GOAWAY:
            self.goaway = struct.unpack(">II", payload[:8])
            self.notices.append(self.goaway[0])
