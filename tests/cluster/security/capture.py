"""Captures the TCP traffic of some ports on the loopback interface.  Needs root."""
import collections
import ctypes
import socket
import struct

_ETH_P_IP, _SO_ATTACH_FILTER, _SO_RCVBUFFORCE = 0x0800, 26, 33
_SOL_PACKET, _PACKET_STATISTICS = 263, 6
_BUFFER_BYTES = 64 << 20


def _port_filter(ports):
    """Returns BPF instructions that accept an IP packet from or to one of the ports."""
    load_header_size, load_port, jump_if_equal, result = 0xB1, 0x48, 0x15, 0x06
    program = [(load_header_size, 0, 0, 0)]
    for offset in (0, 2):
        program.append((load_port, 0, 0, offset))
        for port in ports:
            program += [(jump_if_equal, 0, 1, port), (result, 0, 0, 1 << 20)]
    return [*program, (result, 0, 0, 0)]


class Capture:
    """Records during a `with` statement, and fails if it misses a packet."""

    def __init__(self, ports):
        self.packets, self.bytes = 0, 0
        self._ports, self._streams = list(ports), collections.defaultdict(bytearray)

    def __enter__(self):
        try:
            self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, 0)
            self._socket.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _BUFFER_BYTES)
        except PermissionError:
            print("skipped: a packet capture needs root")
            raise SystemExit(77) from None
        program = _port_filter(self._ports)
        code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *one) for one in program))
        self._socket.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER,
                                struct.pack("HP", len(program), ctypes.addressof(code)))
        self._socket.bind(("lo", _ETH_P_IP))
        return self

    def __exit__(self, *_):
        with self._socket:
            seen, dropped = struct.unpack(
                "II", self._socket.getsockopt(_SOL_PACKET, _PACKET_STATISTICS, 8))
            assert dropped == 0, f"the capture missed {dropped} packets"
            for _ in range(seen):
                self._add(self._socket.recv(1 << 20))

    def _add(self, packet):
        if packet[9] != socket.IPPROTO_TCP:
            return
        segment = packet[(packet[0] & 15) * 4:]
        payload = segment[(segment[12] >> 4) * 4:]
        self._streams[segment[:4]] += payload
        self.packets += 1
        self.bytes += len(payload)

    def contains(self, text):
        """Searches each direction of each connection, also across packets."""
        return any(text in stream for stream in self._streams.values())
