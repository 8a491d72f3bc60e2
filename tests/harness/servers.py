"""Single servers, and the requests that a client sends to them."""
import base64
import contextlib
import copy
import http.client
import json
import os
import signal
import socket
import ssl
import subprocess
from pathlib import Path

from .checks import wait_for
from .environment import BUILD, TIMEOUT
from .processes import Program, free_port, spawn
from .protocol import make_channel, make_stub


def basic(user, password):
    """Returns the Authorization value for a password."""
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def tls_context(folder):
    """Returns a client's context for a directory with ca.crt, and optionally its certificate."""
    context = ssl.create_default_context(cafile=folder / "ca.crt")
    if (folder / "client.crt").exists():
        context.load_cert_chain(folder / "client.crt", folder / "client.key")
    return context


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
        """A mirror may fence a node as soon as it has started, so that counts as ready."""
        self.check_running()
        status, body = self.http("GET", "/readyz")
        return status == 200 or (b'"fenced"' in body and self.http("GET", "/readyz?exclude=fenced")[0] == 200)

    def wait_ready(self):
        wait_for(f"{self.name} to be ready", self.is_ready)
