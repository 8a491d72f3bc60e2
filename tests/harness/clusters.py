"""Clusters of kvstore and of etcd that run during a `with` statement."""
import contextlib
import json
import os
import re
import shutil
import tempfile
from pathlib import Path

from .checks import wait_for
from .servers import Endpoints, Node, Server

# At the default, the first verification would begin after up to an hour.
VERIFIES_OFTEN = {"integrity.interval_ms": 1000}


@contextlib.contextmanager
def _cleanup(folder, servers):
    """Kills remaining servers.  Removes the folder, or shows the logs after a failure."""
    try:
        yield
    except BaseException:
        for server in servers:
            print(f"---- {server.log_file}\n{server.log()[-3000:]}")
        raise
    finally:
        for server in (server for server in servers if server.process):
            server.process.kill()
            server.wait_exit()
            if server.channel:
                server.channel.close()
    shutil.rmtree(folder)


class _Fixture:
    """Makes the generator _run() the body of a `with` statement."""

    def __enter__(self):
        self._context = contextlib.contextmanager(self._run)()
        return self._context.__enter__()

    def __exit__(self, *error):
        return self._context.__exit__(*error)


class Cluster(_Fixture, Endpoints):
    """kvstore servers.  `options` configure the plugin, and `settings` are keys for --set.

    With `pki` (see pki.py), each node has certificates in `node.tls_dir`,
    and requests use TLS.  `tls` and `authorization` identify the client, see Server.use().
    """

    def __init__(self, size=1, *, engine=None, options=None, settings=None, compatibility=None,
                 pki=None, tls=None, authorization=None):
        self.pki, self.tls, self.authorization = pki, tls or (pki and pki.client()), authorization
        self.dir = Path(tempfile.mkdtemp(prefix="kvs-grpc."))
        self.nodes, self._options = [], options
        self._flags = ["--compatibility", compatibility] if compatibility else []
        self._settings = {"state.plugin": f"storage-{engine}"} if engine else {}
        self._settings |= settings or {}
        for _ in range(size):
            self.make_node()
        members = ",".join(f"{node.name}={node.raft_address}" for node in self.nodes)
        for node in self.nodes:
            node.flags += ["--initial-members", members]

    def _run(self):
        with _cleanup(self.dir, self.nodes):
            for node in self.nodes:
                node.start()
            for node in self.nodes:
                self._wait_for_voter(node)
            for node in self.nodes:
                wait_for(f"{node.name} to reach all members", node.reaches_all_members)
            yield self
            for node in self.nodes:
                if node.process:
                    node.stop()
                report = re.search(r"(Sanitizer: |: runtime error: ).*", node.log(), re.S)
                assert not report, f"{node.name}: {report[0][:8000]}"

    def _wait_for_voter(self, node):
        node.wait_ready()
        wait_for(f"{node.name} to vote", lambda: any(
            (member["node_id"], member["role"]) == (node.name, "voter")
            for member in node.status()["members"]))

    def __getitem__(self, index):
        return self.nodes[index]

    @property
    def address(self):
        return ",".join(node.address for node in self.nodes)

    def make_node(self, *flags):
        """Returns a node that is neither started nor a member."""
        # Every second node calls its plugins directly, as in production.
        settings = {"checked": len(self.nodes) % 2 == 0} | self._settings
        node = Node(f"node{len(self.nodes) + 1}", self.dir, [*self._flags, *flags], settings,
                    self._options)
        node.tls, node.authorization = self.tls, self.authorization
        if self.pki:
            node.tls_dir = self.pki.node(node.name)
            node.settings = {"tls.dir": str(node.tls_dir)} | node.settings
        self.nodes.append(node)
        return node

    def use(self, **client):
        """Calls use() on all nodes, and applies it to later ones."""
        vars(self).update(client)
        for node in self.nodes:
            node.use(**client)

    def add_node(self, admit=True):
        """Starts a node that waits to be added.  With `admit`, also makes it a voter."""
        leader = self.leader()
        node = self.make_node("--peers", ",".join(node.raft_address for node in self.nodes))
        node.start()
        if admit:
            status, body = leader.http("POST", "/api/v1/cluster/nodes",
                                       {"node_id": node.name, "address": node.raft_address})
            assert status < 300, body
            self._wait_for_voter(node)
        return node

    def running(self):
        return [node for node in self.nodes if node.process and not node.paused]

    def leader(self):
        """Waits for a leader among the running nodes."""
        return wait_for("a leader", lambda: [
            node for node in self.running()
            if node.is_ready() and node.status()["node"]["role"] == "leader"])[0]

    def followers(self):
        leader = self.leader()
        return [node for node in self.running() if node is not leader]


class Etcd(_Fixture, Server):
    """A real etcd with one member."""

    def __init__(self, *flags):
        self.dir, self.flags = Path(tempfile.mkdtemp(prefix="kvs-etcd.")), flags
        super().__init__("etcd", self.dir)

    def command(self):
        client, peer = f"http://{self.address}", f"http://{self.raft_address}"
        return [os.environ.get("ETCD", "etcd"), "--name=etcd", f"--data-dir={self.data_dir}",
                f"--listen-client-urls={client}", f"--advertise-client-urls={client}",
                f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
                f"--initial-cluster=etcd={peer}", *self.flags]

    def _run(self):
        with _cleanup(self.dir, [self]):
            self.start()
            wait_for("etcd to be ready", lambda: self.kv.Range(key=b"ready"))
            yield self

    def stop(self):
        """Leaves a database file with every write."""
        # Just after its start, etcd dies of SIGTERM without committing its database.
        self.maintenance.Defragment()
        self.process.terminate()
        self.wait_exit()

    def version(self):
        """Returns a tuple such as (3, 4, 23)."""
        text = json.loads(self.request("GET", "/version")[1])["etcdserver"]
        return tuple(map(int, re.findall(r"\d+", text)[:3]))
