"""Real kvstore and etcd servers for the Python tests.  README.md shows how to use them."""
import base64
import contextlib
import copy
import http.client
import json
import os
import queue
import random
import re
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import threading
import time
from pathlib import Path

import grpc

from protocol import ROOT, make_channel, make_stub, messages

BUILD = Path(os.environ.get("KVS_BUILD", ROOT / "build"))
SANITIZED = bool(os.environ.get("KVS_SANITIZE"))
OVERHEAD = 6 if SANITIZED else 1  # kSanitizerOverhead in tests/support/sanitizer.hpp
TIMEOUT = 30 * OVERHEAD  # seconds
MIB = 1 << 20
REQUIRE_LEADER = [("hasleader", "true")]

pb = messages("etcdserverpb", "mvccpb", "v3lockpb", "v3electionpb")

_reserved_ports = []


def free_port():
    """Returns a port outside the ephemeral range that no other test will choose."""
    while True:
        port = random.SystemRandom().randrange(12_000, 31_000)
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            reservation = socket.socket(type=socket.SOCK_DGRAM)
            reservation.bind(("127.0.0.1", port))
            _reserved_ports.append(reservation)
            return port


def wait_for(what, condition, timeout=TIMEOUT):
    """Returns the first true result of `condition`, ignoring failed requests."""
    deadline, last_error = time.monotonic() + timeout, None
    while time.monotonic() < deadline:
        try:
            if result := condition():
                return result
        except (OSError, grpc.RpcError) as error:
            last_error = error
        time.sleep(0.05)
    raise AssertionError(f"timed out waiting for {what}") from last_error


def equal(actual, expected):
    assert actual == expected, f"got {actual!r:.2000}, expected {expected!r:.2000}"


@contextlib.contextmanager
def fails(code, text=None):
    """Expects a gRPC error with a code such as "NOT_FOUND", and with exactly this text if given."""
    try:
        yield
    except grpc.RpcError as error:
        equal((error.code().name, error.details()), (code, text or error.details()))
    else:
        raise AssertionError(f"the call succeeded, expected {code}")


def prefix(key):
    """Returns the fields that select all keys with a prefix."""
    return {"key": key, "range_end": key[:-1] + bytes([key[-1] + 1])}


def basic(user, password):
    """Returns the Authorization value for a password."""
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def tls_context(folder):
    """Returns a client's context for a directory with ca.crt, and optionally its certificate."""
    context = ssl.create_default_context(cafile=folder / "ca.crt")
    if (folder / "client.crt").exists():
        context.load_cert_chain(folder / "client.crt", folder / "client.key")
    return context


def spawn(command, **arguments):
    """Starts a process that is killed when the calling thread ends."""
    return subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *map(str, command)], **arguments)


class Receiver:
    """Reads a blocking iterator on a thread, so that waiting for an item can time out."""

    def __init__(self, items):
        self._items = queue.SimpleQueue()
        threading.Thread(target=self._read, args=[items], daemon=True).start()

    def _read(self, items):
        try:
            for item in items:
                self._items.put(item)
            self._items.put(None)
        except grpc.RpcError as error:
            self._items.put(error)

    def receive(self, timeout=TIMEOUT):
        """Returns the next item, or None at the end.  Raises grpc.RpcError or queue.Empty."""
        item = self._items.get(timeout=timeout)
        if isinstance(item, grpc.RpcError):
            raise item
        return item

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.cancel()


class Stream(Receiver):
    """A bidirectional call."""

    def __init__(self, method, metadata=None):
        self._method, self._requests = method, queue.SimpleQueue()
        self.call = method(iter(self._requests.get, None), metadata=metadata)
        super().__init__(self.call)

    def send(self, request=None, **fields):
        self._requests.put(self._method.request(**fields) if request is None else request)

    def close_send(self):
        self._requests.put(None)

    def cancel(self):
        self.call.cancel()
        self.close_send()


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


class Endpoints:
    """Runs etcdctl against `self.address`."""

    tls = None  # the client's directory: ca.crt, and optionally client.crt and client.key
    authorization = None  # the Authorization value of all requests

    def _etcdctl(self, arguments):
        files = {"cacert": "ca.crt", "cert": "client.crt", "key": "client.key"} if self.tls else {}
        flags = [f"--{flag}={self.tls / name}" for flag, name in files.items()
                 if (self.tls / name).exists()]
        if self.authorization:
            scheme, _, value = self.authorization.partition(" ")
            assert scheme == "Basic", "etcdctl accepts only passwords"
            flags.append("--user=" + base64.b64decode(value).decode())
        return [os.environ.get("ETCDCTL", "etcdctl"), f"--endpoints={self.address}", *flags,
                f"--dial-timeout={TIMEOUT}s", f"--command-timeout={TIMEOUT}s", *map(str, arguments)]

    def etcdctl(self, *arguments, input="", ok=True):
        """Returns stdout, or stderr if stdout is empty or if `ok` is false (failure expected)."""
        done = subprocess.run(self._etcdctl(arguments), input=input, capture_output=True, text=True,
                              timeout=2 * TIMEOUT)
        assert (done.returncode == 0) == ok, done
        return done.stdout if ok and done.stdout else done.stderr

    def start_etcdctl(self, *arguments):
        return Program(self._etcdctl(arguments))


def _service(name):
    return property(lambda server: server.stub(name))


class Server(Endpoints):
    """A process that serves etcd's API at `address`."""

    kv = _service("etcdserverpb.KV")
    watch = _service("etcdserverpb.Watch")
    lease = _service("etcdserverpb.Lease")
    cluster = _service("etcdserverpb.Cluster")
    maintenance = _service("etcdserverpb.Maintenance")
    auth = _service("etcdserverpb.Auth")
    lock = _service("v3lockpb.Lock")
    election = _service("v3electionpb.Election")

    def __init__(self, name, folder):
        self.name, self.data_dir, self.log_file = name, folder / name, folder / f"{name}.log"
        self.grpc_port = free_port()
        self.address = f"127.0.0.1:{self.grpc_port}"
        self.raft_address = f"127.0.0.1:{free_port()}"
        self.process, self.channel, self.paused, self._stubs = None, None, False, {}

    def stub(self, service):
        if service not in self._stubs:
            metadata = [("authorization", self.authorization)] if self.authorization else []
            self._stubs[service] = make_stub(self.channel, service, TIMEOUT, metadata)
        return self._stubs[service]

    def use(self, **client):
        """Sets `tls` or `authorization` for all later requests, including those of the harness."""
        assert client.keys() <= {"tls", "authorization"}, client.keys()
        vars(self).update(client)
        self.channel, self._stubs = make_channel(self.address, tls=self.tls), {}

    def using(self, **client):
        """Like use(), but returns a copy.  Use the copy only for requests."""
        other = copy.copy(self)
        other.use(**client)
        return other

    def start(self):
        """Returns when the port is open.  Replaces `channel` and the stubs."""
        assert not self.process
        with open(self.log_file, "a") as log:
            self.process = spawn(self.command(), stdout=log, stderr=log)
        wait_for(f"{self.name} to listen", self._is_listening)
        self.paused = False
        self.use()

    def _is_listening(self):
        self.check_running()
        with socket.create_connection(("127.0.0.1", self.grpc_port)):
            return True

    def check_running(self):
        assert self.process.poll() is None, f"{self.name} exited with {self.process.returncode}"

    def wait_exit(self):
        """Waits for an expected exit and returns its status."""
        status, self.process = self.process.wait(TIMEOUT), None
        return status

    def kill(self):
        self.check_running()
        self.process.kill()
        self.wait_exit()

    def pause(self):
        """Returns when all threads have stopped."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        self.paused = True

    def resume(self):
        self.process.send_signal(signal.SIGCONT)
        self.paused = False

    def log(self):
        return self.log_file.read_text(errors="replace") if self.log_file.exists() else ""

    def rss(self, field="RssAnon"):
        """Returns resident memory in bytes.  The field "VmHWM" gives the peak."""
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split(field + ":")[1].split()[0]) * 1024

    def connect(self, port=None):
        """Returns an HTTP/1.1 connection, by default to the gRPC port."""
        address = ("127.0.0.1", port or self.grpc_port)
        if not self.tls:
            return http.client.HTTPConnection(*address, timeout=TIMEOUT)
        return http.client.HTTPSConnection(*address, timeout=TIMEOUT, context=tls_context(self.tls))

    def request(self, method, path, body=None, headers=None, port=None):
        """Sends HTTP/1.1 to the gRPC port.  Returns (status, bytes).  A dict is sent as JSON."""
        if isinstance(body, dict):
            body, headers = json.dumps(body), {"Content-Type": "application/json"} | (headers or {})
        if self.authorization:
            headers = {"Authorization": self.authorization} | (headers or {})
        with contextlib.closing(self.connect(port)) as connection:
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            return response.status, response.read()


class Node(Server):
    """A kvstore server.  Changes to `flags` and `settings` apply at the next start."""

    def __init__(self, name, folder, flags, settings, options):
        super().__init__(name, folder)
        self.http_port = free_port()
        self.flags, self.settings, self.options = list(flags), dict(settings), options

    def command(self):
        settings = self.settings
        ports = ["--http-port", self.http_port, "--grpc-port", self.grpc_port]
        if self.options:
            ports, settings = [], {"apis": [
                {"name": "http", "plugin": "api-http", "listen": f"127.0.0.1:{self.http_port}"},
                {"name": "grpc", "plugin": "api-grpc", "listen": self.address,
                 "options": self.options}]} | settings
        return [BUILD / "bin/kvstore-server", "--node-id", self.name, "--data-dir", self.data_dir,
                "--bind-address", self.raft_address, *ports, *self.flags,
                *(f"--set={key}={json.dumps(value)}" for key, value in settings.items())]

    def stop(self):
        """Sends SIGTERM and expects a clean exit."""
        self.resume()
        self.process.terminate()
        status = self.wait_exit()
        assert status == 0, f"{self.name} exited with {status}"

    def reload(self):
        """Sends SIGHUP and waits until the node has handled it."""
        before = self.log().count("SIGHUP: ")
        self.process.send_signal(signal.SIGHUP)
        wait_for(f"{self.name} to reload", lambda: self.log().count("SIGHUP: ") > before)

    def restart(self):
        if self.process:
            self.stop()
        self.start()
        self.wait_ready()

    def http(self, method, path, body=None, headers=None):
        """Like request(), for kvstore's own HTTP API."""
        return self.request(method, path, body, headers, self.http_port)

    def status(self):
        return json.loads(self.http("GET", "/api/v1/cluster/status")[1])

    def reaches_all_members(self):
        """A new cluster can have a leader before its followers are connected to each other."""
        status = json.loads(self.http("GET", "/api/v1/cluster/status?health=true")[1])
        return all(member["health"]["status"] != "unknown" for member in status["members"])

    def metric(self, series):
        """Returns the sum of the series that start with this text, or None if there is none."""
        values = [float(line.rpartition(" ")[2])
                  for line in self.http("GET", "/metrics")[1].decode().splitlines()
                  if line.startswith(series)]
        return sum(values) if values else None

    def is_ready(self):
        self.check_running()
        return self.http("GET", "/readyz")[0] == 200

    def wait_ready(self):
        wait_for(f"{self.name} to be ready", self.is_ready)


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

    With `pki` (see tests/cluster/security/pki.py), each node has certificates in `node.tls_dir`,
    and requests use TLS.  `tls` and `authorization` identify the client, see Server.use().
    """

    def __init__(self, size=1, *, engine=None, options=None, settings=None, compatibility="etcd",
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

    def version(self):
        """Returns a tuple such as (3, 4, 23)."""
        text = json.loads(self.request("GET", "/version")[1])["etcdserver"]
        return tuple(map(int, re.findall(r"\d+", text)[:3]))
