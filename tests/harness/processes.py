"""Free ports, and programs that run in the background."""
import contextlib
import random
import socket
import subprocess

from .streams import Receiver

_reserved_ports = []


def free_port(count=1):
    """Returns the first of `count` ports outside the ephemeral range that no other test will choose."""
    while True:
        first = random.SystemRandom().randrange(12_000, 31_000)
        with contextlib.suppress(OSError):
            for port in range(first, first + count):
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", port))
                _reserved_ports.append(reservation := socket.socket(type=socket.SOCK_DGRAM))
                reservation.bind(("127.0.0.1", port))
            return first


def spawn(command, **arguments):
    """Starts a process that is killed when the calling thread ends."""
    return subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *map(str, command)], **arguments)


class Program(Receiver):
    """A program in the background.  receive() returns the next line of its output."""

    def __init__(self, command, **arguments):
        self.process = spawn(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                             **arguments)
        super().__init__(line.rstrip("\n") for line in self.process.stdout)

    def send(self, line):
        print(line, file=self.process.stdin, flush=True)

    def cancel(self):
        self.process.kill()
        self.process.wait()
