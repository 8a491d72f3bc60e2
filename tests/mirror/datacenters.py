"""Two network namespaces, and a link between them that delays or drops IP packets.  Needs root."""
import collections
import contextlib
import ctypes
import fcntl
import os
import select
import struct
import subprocess
import sys
import threading
import time

from harness import Cluster

LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNET, TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x40000000, 0x400454CA, 0x1, 0x1000
NAMESPACE = "/proc/thread-self/ns/net"


@contextlib.contextmanager
def returning():
    """Returns the calling thread to its current namespace."""
    with open(NAMESPACE) as before:
        try:
            yield
        finally:
            assert LIBC.setns(before.fileno(), CLONE_NEWNET) == 0


class Datacenter:
    """Packets that leave it arrive after `delay` seconds, or never while `is_muted`."""

    def __init__(self, host):
        self.host, self.delay, self.is_muted = host, 0.0, False
        if os.geteuid() != 0 or not os.path.exists("/dev/net/tun"):
            print("skipped: needs root and /dev/net/tun")
            sys.exit(77)
        with returning():
            assert LIBC.unshare(CLONE_NEWNET) == 0
            self.namespace = os.open(NAMESPACE, os.O_RDONLY)
            self.device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
            fcntl.ioctl(self.device, TUNSETIFF, struct.pack("16sH22x", b"wan", IFF_TUN | IFF_NO_PI))
            subprocess.run(["ip", "-batch", "-"], check=True, text=True, input=(
                f"link set lo up\naddress add {host}/24 dev wan\nlink set wan up txqueuelen 20000\n"))

    @contextlib.contextmanager
    def inside(self):
        """New sockets and processes of the calling thread belong to this datacenter."""
        with returning():
            assert LIBC.setns(self.namespace, CLONE_NEWNET) == 0
            yield

    def cluster(self, size, **arguments):
        """The harness reaches its HTTP API directly, whatever the link does."""
        cluster = Cluster(size, options={"max_connections": 1000}, **arguments)
        cluster.host = self.host
        for node in cluster.nodes:
            node.settings["insecure"] = True
            node.settings["apis"] = [
                {"name": "http", "plugin": "api-http", "listen": f"0.0.0.0:{node.http_port}"},
                {"name": "grpc", "plugin": "api-grpc", "listen": node.address}]

            def connect(port=None, unconnected=node.connect):
                connection = unconnected(port)
                connection.connect()
                return connection
            node.start, node.connect = self.inside()(node.start), self.inside()(connect)
        return cluster

    def send_to(self, other, has_ended):
        packets = collections.deque()
        while not has_ended.is_set():
            select.select([self.device], [], [], max(packets[0][0] - time.monotonic(), 0) if packets else 0.1)
            with contextlib.suppress(BlockingIOError):
                while packet := os.read(self.device, 2048):
                    if not self.is_muted:
                        packets.append((time.monotonic() + self.delay, packet))
            while packets and packets[0][0] <= time.monotonic():
                os.write(other.device, packets.popleft()[1])


@contextlib.contextmanager
def east_and_west(delay):
    """Yields two datacenters.  The calling thread, and so the mirror, is in the second."""
    east, west, has_ended = Datacenter("10.77.0.1"), Datacenter("10.77.0.2"), threading.Event()
    east.delay = west.delay = delay
    threads = [threading.Thread(target=one.send_to, args=[other, has_ended])
               for one, other in [(east, west), (west, east)]]
    for thread in threads:
        thread.start()
    try:
        with west.inside():
            yield east, west
    finally:
        has_ended.set()
        for thread in threads:
            thread.join()
        for descriptor in east.device, west.device, east.namespace, west.namespace:
            os.close(descriptor)
