"""Shared code of the Python benchmarks: temporary clusters, load generation and tables."""
import argparse
import base64
import concurrent.futures
import contextlib
import functools
import http.client
import json
import math
import os
import random
import re
import resource
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
HTTP_PORT = int(os.environ.get("KVS_BENCH_HTTP_PORT", 18081))
RAFT_PORT = int(os.environ.get("KVS_BENCH_RAFT_PORT", 17001))
GRPC_PORT = HTTP_PORT + 100
MIB = 1 << 20
JSON, BINARY = b"application/json", b"application/octet-stream"
CACHE = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
ETCD = os.environ.get("ETCD") or shutil.which(f"{CACHE}/kvstore-bench/etcd") or "etcd"


def fail(text):
    sys.exit(f"{sys.argv[0]}: {text}")


def positive(text):
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def option_parser(description, **numbers):
    """Returns a parser with the common options, and one for each NAME=(default, help)."""
    parser = argparse.ArgumentParser(description=description,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, (default, text) in numbers.items():
        parser.add_argument("--" + name.replace("_", "-"), type=positive, default=default,
                            metavar="N", help=f"{text} ({default})")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE",
                        help="configuration of kvstore, such as state.plugin=storage-sqlite")
    return parser


def begin(options):
    """Prepares this process and prints the conditions of the run."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that clusters are removed
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    sys.stdout.reconfigure(line_buffering=True)
    given = " ".join(f"{name}={setting}" for name, setting in vars(options).items() if setting)
    print(f"{Path(sys.argv[0]).name}: {given}; load {os.getloadavg()[0]:.1f} at the start")


def number(value):
    return f"{value:.0f}" if value >= 100 else f"{value:.3g}"


def spread(values):
    return f"{number(statistics.median(values))} ({number(min(values))}-{number(max(values))})"


class Table:
    """Prints a heading at once, and then one row at a time."""

    def __init__(self, columns):
        self.columns = columns.split()
        print(" " * 30 + "".join(f" {name:>8}" for name in self.columns))

    def row(self, label, result):
        cells = (number(result[name]) if name in result else "-" for name in self.columns)
        print(f"{label:30}" + "".join(f" {cell:>8}" for cell in cells))


def key(i):
    return b"bench/%08d" % i


def shuffled(count, limit=math.inf):
    """Returns up to `limit` different numbers below `count`, in a repeatable random order."""
    return random.Random(1).sample(range(count), min(count, limit))


@functools.cache
def value_pool(size):
    """Returns random values in base64.  There are enough to defeat the compression of blocks."""
    source = random.Random(1)
    return [base64.b64encode(source.randbytes(size)) for _ in range(min(10007, 4 * MIB // size + 2))]


def pairs(numbers, size):
    """Returns the key and the base64 value for each number."""
    pool = value_pool(size)
    return [(key(i), pool[i % len(pool)]) for i in numbers]


def request(method, path, body=b"", kind=JSON):
    head = b"%s %s HTTP/1.1\r\nHost: 127.0.0.1\r\nAccept: %s\r\n" % (method, path, kind)
    if body:
        head += b"Content-Type: %s\r\nContent-Length: %d\r\n" % (kind, len(body))
    return head + b"\r\n" + body


class Cluster:
    """Servers in a temporary directory, for a `with` statement.  Requests go to the leader."""

    def __init__(self, nodes):
        self.nodes = range(nodes)
        self.http_port, self.raft_port = HTTP_PORT, RAFT_PORT
        self.processes = []

    def __enter__(self):
        bases = self.http_port, self.raft_port
        for port in (base + node for base in bases for node in self.nodes):
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)) == 0:
                    fail(f"port {port} is in use; set KVS_BENCH_HTTP_PORT and KVS_BENCH_RAFT_PORT")
        self.dir = Path(tempfile.mkdtemp(prefix="kvs-bench."))
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self.start()
            on_failure.pop_all()
        return self

    def __exit__(self, *_):
        self.stop(signal.SIGKILL)
        shutil.rmtree(self.dir)

    def start(self):
        for node in self.nodes:
            self.launch(self.command(node))
        self.wait_for("a leader", self.find_leader)

    def launch(self, command: list[str]) -> None:
        if not shutil.which(command[0]):
            fail(f"{command[0]} is missing; run scripts/build")
        with open(self.dir / "log", "a") as log:
            self.processes.append(subprocess.Popen(command, stdout=log, stderr=log))

    def stop(self, how):
        for process in self.processes:
            process.send_signal(how)
        while self.processes:
            self.processes.pop().wait()

    def log(self):
        return (self.dir / "log").read_text(errors="replace")

    def check_running(self):
        if any(process.poll() is not None for process in self.processes):
            fail(f"a server has exited:\n{self.log()[-2000:]}")

    def wait_for(self, what, condition):
        """Returns the first true result of `condition`, ignoring failed requests."""
        deadline = time.monotonic() + 120
        while time.monotonic() < deadline:
            self.check_running()
            with contextlib.suppress(OSError):
                if result := condition():
                    return result
            time.sleep(0.02)
        fail(f"timed out waiting for {what}:\n{self.log()[-2000:]}")

    def find_leader(self):
        leaders = [node for node in self.nodes if self.is_leader(node)]
        self.leader = leaders[0] if leaders else None
        return bool(leaders)

    def connect(self, port: int, timeout: float) -> socket.socket:
        return socket.create_connection(("127.0.0.1", port), timeout=timeout)

    def send(self, text, node=None, timeout=120):
        """Sends a request and returns the unread response.  Raises OSError unless it succeeded."""
        port = self.http_port + (self.leader if node is None else node)
        with self.connect(port, timeout) as connection:
            connection.sendall(text)
            response = http.client.HTTPResponse(connection)
        response.begin()
        if response.status not in (200, 201, 202):
            raise OSError(f"status {response.status}: {response.read()[-300:]}")
        return response

    def metric(self, pattern):
        """Returns the sum, over all nodes, of the series that start with a regular expression."""
        scrape = request(b"GET", b"/metrics", kind=b"text/plain")
        text = "".join(self.send(scrape, node).read().decode() for node in self.nodes)
        return sum(map(float, re.findall(rf"^(?:{pattern})\S* (\S+)$", text, re.M)))

    def proc_files(self, name):
        return [Path(f"/proc/{process.pid}/{name}").read_text() for process in self.processes]

    def cpu_seconds(self):
        fields = [text.rsplit(")", 1)[1].split() for text in self.proc_files("stat")]
        return sum(int(one[11]) + int(one[12]) for one in fields) / os.sysconf("SC_CLK_TCK")

    def memory(self, field="RssAnon"):
        self.check_running()
        return max(int(text.split(field + ":")[1].split()[0]) / 1024
                   for text in self.proc_files("status"))

    def sizes(self):
        du = subprocess.run(["du", "-sm", *self.dir.glob("node*")], capture_output=True, text=True)
        return {"memory": self.memory(), "mapped": self.memory("RssFile"),
                "disk": max(int(line.split()[0]) for line in du.stdout.splitlines())}

    def load(self, numbers, size, key_number=lambda i: i):
        """Puts a key for each number in a range, in batches.  Returns the puts per second."""
        step = max(1, min(self.BATCH_MAX, MIB // size))

        def write(first):
            self.send(self.batch(pairs(map(key_number, numbers[first:first + step]), size))).read()

        started = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(write, range(0, len(numbers), step)))
        return len(numbers) / (time.monotonic() - started)

    def puts(self, keys, size):
        return [self.put(*pair) for pair in pairs(shuffled(keys), size)]

    def measure(self, run, operations_per_request=1):
        """Calls `run`, and adds the rate and the servers' costs to the result that it returns."""
        partial, syncs, cpu = self.partial_failures(), self.metric(self.SYNCS), self.cpu_seconds()
        result = run()
        self.check_running()
        cpu, syncs = self.cpu_seconds() - cpu, self.metric(self.SYNCS) - syncs
        partial = self.partial_failures() - partial
        count = (result["requests"] - partial) * operations_per_request
        if count <= 0:
            fail(f"no request succeeded: {result}\n{self.log()[-2000:]}")
        return self.sizes() | result | {
            "rate": count / result["seconds"], "cpu": cpu * 1e6 / count,
            "syncs": syncs * 1000 / count, "errors": result["errors"] + partial}

    def wrk(self, requests, connections, seconds, operations_per_request=1):
        """Sends the requests in a cycle, and returns the columns that README.md describes."""
        if not shutil.which("wrk"):
            fail("wrk is missing; run scripts/install-deps --dev")
        if resource.getrlimit(resource.RLIMIT_NOFILE)[0] < connections + 100:
            fail(f"the open file limit is too low for {connections} connections; raise ulimit -Hn")
        prepared = b"".join(b"%d\n%s" % (len(text), text) for text in requests)
        command = ["wrk", "-t1", f"-c{connections}", f"-d{seconds}s", "--timeout", "30s", "-s",
                   ROOT / "bench/replay.lua", f"http://127.0.0.1:{self.http_port + self.leader}", "--",
                   "/dev/stdin"]

        def run():
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                task = pool.submit(subprocess.run, command, input=prepared, capture_output=True,
                                   env=os.environ | {"CONNECTIONS": str(connections)})
                concurrent.futures.wait([task], seconds * 0.9)  # the connections are still open
                usage = {"memory": self.memory(),
                         "fds": len(os.listdir(f"/proc/{self.processes[self.leader].pid}/fd"))}
            found = re.search(rb"RESULT (.*)", task.result().stdout)
            if not found:
                fail(f"wrk failed: {task.result().stderr.decode()}")
            return json.loads(found[1]) | usage

        return self.measure(run, operations_per_request)


class Kvstore(Cluster):
    BATCH_MAX = 1000
    SYNCS = r'kvstore_plugin_call_seconds_count\{(?:call="write",interface="log"|call="sync")'

    def __init__(self, nodes, settings, build=ROOT / "build"):
        super().__init__(nodes)
        self.settings, self.build = settings, build

    def command(self, node):
        members = ",".join(f"node{i}=127.0.0.1:{self.raft_port + i}" for i in self.nodes)
        return [f"{self.build}/bin/kvstore-server", "--node-id", f"node{node}",
                "--data-dir", f"{self.dir}/node{node}", "--http-port", str(self.http_port + node),
                "--bind-address", f"127.0.0.1:{self.raft_port + node}", "--initial-members", members,
                *(f"--set={setting}" for setting in self.settings)]

    def status(self, node):
        return json.load(self.send(request(b"GET", b"/api/v1/cluster/status"), node))

    def is_leader(self, node):
        self.send(request(b"GET", b"/readyz"), node).read()
        status = self.status(node)
        voters = sum(member["role"] == "voter" for member in status["members"])
        return status["node"]["role"] == "leader" and voters == len(self.nodes)

    def partial_failures(self):
        """Counts the batches with failed operations, which wrk takes for successes."""
        return self.metric(r'kvstore_http_requests_total\{.*code="207".*\}')

    def put(self, name, value):
        return request(b"PUT", b"/api/v1/kv/" + name, base64.b64decode(value), BINARY)

    def get(self, name):
        return request(b"GET", b"/api/v1/kv/" + name, kind=BINARY)

    def batch(self, items):
        puts = b",".join([b'{"op":"put","key":"%s","value":"%s"}' % item for item in items])
        return request(b"POST", b"/api/v1/batch?timeout=100s", b'{"operations":[%s]}' % puts)


class GrpcKvstore(Kvstore):
    def command(self, node):
        return super().command(node) + ["--compatibility", "etcd", "--grpc-port", str(GRPC_PORT + node)]


class Etcd(Cluster):
    BATCH_MAX = 128
    SYNCS = "etcd_disk_(?:wal_fsync|backend_commit)_duration_seconds_count"

    def command(self, node):
        client, peer = (f"http://127.0.0.1:{base + node}" for base in (HTTP_PORT, RAFT_PORT))
        members = ",".join(f"node{i}=http://127.0.0.1:{RAFT_PORT + i}" for i in self.nodes)
        return [ETCD, "--name", f"node{node}", "--data-dir", f"{self.dir}/node{node}",
                "--listen-client-urls", client, "--advertise-client-urls", client,
                "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                "--initial-cluster", members, "--quota-backend-bytes", str(64 << 30),
                "--logger", "zap", "--log-level", "error"]  # no warning for each slow request

    def is_leader(self, node):
        status = json.load(self.send(request(b"POST", b"/v3/maintenance/status", b"{}"), node))
        return status.get("leader") == status["header"]["member_id"]

    def partial_failures(self):
        return 0  # a transaction is atomic

    def put(self, name, value):
        body = b'{"key":"%s","value":"%s"}' % (base64.b64encode(name), value)
        return request(b"POST", b"/v3/kv/put", body)

    def get(self, name):
        return request(b"POST", b"/v3/kv/range", b'{"key":"%s"}' % base64.b64encode(name))

    def batch(self, items):
        puts = b",".join(b'{"requestPut":{"key":"%s","value":"%s"}}' % (base64.b64encode(name), value)
                         for name, value in items)
        return request(b"POST", b"/v3/kv/txn", b'{"success":[%s]}' % puts)
