"""Members that run kvstore-etcd with the flags of etcd."""
import contextlib
import json
import subprocess
import tempfile
import urllib.error
import urllib.request
from pathlib import Path

from harness import BUILD, TIMEOUT, Node, Server, _cleanup, equal, wait_for

PROGRAM = BUILD.absolute() / "bin/kvstore-etcd"
READY = "ready to serve client requests"


def run(*arguments, code=0, **variables):
    """Runs the program to its end, and returns (stdout, stderr)."""
    done = subprocess.run(["env", *(f"{name}={value}" for name, value in variables.items()), PROGRAM,
                           *arguments], capture_output=True, text=True, timeout=TIMEOUT)
    assert done.returncode == code, done
    return done.stdout, done.stderr


def config(*arguments, **variables):
    return json.loads(run("--print-config", *arguments, **variables)[0])


def get(port, path, body=None):
    """Sends a request without TLS or a user, and returns (status, text)."""
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", body, TIMEOUT) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


class Member(Server):
    stop, reload = Node.stop, Node.reload

    def __init__(self, name, folder, scheme):
        super().__init__(name, folder)
        self.peer_url, self.variables = f"{scheme}://{self.raft_address}", []
        self.flags = {"name": name, "data-dir": self.data_dir, "listen-peer-urls": self.peer_url,
                      "listen-client-urls": f"{scheme}://{self.address}"}

    def command(self):
        return ["env", *self.variables, PROGRAM,
                *(f"--{name}={value}" for name, value in self.flags.items())]

    def wait_ready(self):
        def is_ready():
            self.check_running()
            return READY in self.log().rpartition("listening for gRPC")[2]
        wait_for(f"{self.name} to be ready", is_ready)


@contextlib.contextmanager
def members(size=1, flags=None, scheme="http"):
    """Yields the members of a new cluster, which are not started yet."""
    folder = Path(tempfile.mkdtemp(prefix="kvs-replacement."))
    nodes = [Member(f"m{i}", folder, scheme) for i in range(size)]
    entries = [f"{node.name}={node.peer_url}" for node in nodes]
    for i, node in enumerate(nodes):
        # To etcd, the order does not matter.
        node.flags |= {"initial-cluster": ",".join(entries[i:] + entries[:i])} | (flags or {})
    with _cleanup(folder, nodes):
        yield nodes
        for node in nodes:
            if node.process:
                node.stop()
            equal(node.log().count("Sanitizer: "), 0)


def start(*nodes):
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_ready()
