"""A load balancer in front of a cluster, and cuts between its nodes."""
import contextlib
import functools
import os
import re
import socket
import subprocess
import time
from pathlib import Path

from harness import Program, free_port, wait_for

from harness.relay import Relay

# Without health checks, it keeps sending clients to a frozen or cut-off node.
HAPROXY = """
global
  maxconn 2000
  nbthread 1
listen kvstore
  bind 127.0.0.1:{port}
  mode {mode}
  balance roundrobin
  option redispatch 1
  timeout connect 5s
  timeout client 1h
  timeout server 1h
"""


@contextlib.contextmanager
def balancer(folder, urls):
    """Runs HAProxy and yields its URL.  With KVS_BALANCER=http, it balances each request."""
    port, config = free_port(), folder / "haproxy.cfg"
    config.write_text(HAPROXY.format(port=port, mode=os.environ.get("KVS_BALANCER", "tcp")) + "".join(
        f"  server s{number} {url.removeprefix('http://')}\n" for number, url in enumerate(urls)))
    with Program(["/usr/sbin/haproxy", "-db", "-q", "-f", config]):
        wait_for("HAProxy", lambda: socket.create_connection(("127.0.0.1", port)).close() is None)
        yield f"http://127.0.0.1:{port}"


def _open_files(pid):
    names = []
    for link in Path(f"/proc/{pid}/fd").glob("*"):
        with contextlib.suppress(OSError):
            names.append(os.readlink(link))
    return names


class Peers(contextlib.ExitStack):
    """Relays the traffic between the nodes of a cluster that has not started.  That of `cut_off` waits.

    With `only_outgoing`, the connections that other nodes open to it still work.
    """

    only_outgoing = False

    def __init__(self, cluster):
        super().__init__()
        self.cut_off, self._nodes, self._relays = None, cluster.nodes, []
        self.callback(setattr, self, "cut_off", None)
        for node in self._nodes:
            relay = self.enter_context(Relay(int(node.raft_address.split(":")[1]), functools.partial(self._serve, node)))
            self._relays.append(relay)
            node.settings["advertise_address"] = relay.address
            for other in self._nodes:
                other.flags = [flag.replace(node.raft_address, relay.address) for flag in other.flags]

    def reset(self):
        """Ends all open connections."""
        for connection in (one for relay in self._relays for one in list(relay.accepted)):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def _serve(self, target, link):
        ports = f"sport = :{link.client.getpeername()[1]} and dport = :{link.client.getsockname()[1]}"

        @functools.cache  # and only after a cut, because it is slow on a busy machine
        def comes_from(node):
            inodes = re.findall(r"ino:(\d+)", subprocess.check_output(["ss", "-Htne", ports], text=True))
            return any(f"socket:[{inode}]" in _open_files(node.process.pid) for inode in inodes)

        def hold(pieces):
            for piece in pieces:
                while (node := self.cut_off) and (not self.only_outgoing if node is target else comes_from(node)):
                    time.sleep(0.05)
                yield piece
        link.forward(hold, hold)
