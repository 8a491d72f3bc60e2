"""Runs `kvstore-client backup` for the tests, and reads its files without the product's code."""
import hashlib
import json
import os
import struct
import subprocess
import sys
import zlib
from pathlib import Path
from typing import NamedTuple

from harness import CLIENT, TIMEOUT, equal, spawn, wait_for

# A loaded machine must not cause elections, unless a test wants them.
CALM = {"raft.election_timeout_ms": 1000}
# One step of the agent may run rclone a dozen times, which is slow on a busy machine.
PATIENCE = 4 * TIMEOUT


def client(*arguments, code=0, env=None):
    """Runs kvstore-client, and returns its standard output, or its errors if `code` is not 0."""
    done = subprocess.run([CLIENT, *map(str, arguments)], capture_output=True, text=True,
                          timeout=2 * TIMEOUT, env=os.environ | (env or {}))
    assert done.returncode == code, done
    return done.stderr if code else done.stdout


def servers(cluster):
    """Returns the flags that name the cluster's nodes."""
    addresses = ",".join(f"127.0.0.1:{node.http_port}" for node in cluster.nodes)
    return ["--server", addresses, *(["--tls", cluster.tls] if cluster.tls else [])]


def call(node, method, path, body=None):
    """Returns the document of a request below /api/v1.  Repeats it during an election."""
    is_key_write = method != "GET" and path.startswith(("/kv", "/txn"))
    headers = {"Idempotency-Key": os.urandom(16).hex()} if is_key_write else {}

    def attempt():
        status, text = node.http(method, "/api/v1" + path, body, headers)
        assert status < 300 or status in (421, 429, 503, 504), (method, path, status, text)
        return status < 300 and [json.loads(text)]
    return wait_for(f"{method} {path}", attempt)[0]


def put(node, key, value, query=""):
    """Returns the revision."""
    return call(node, "PUT", f"/kv/{key}{query}", value)["revision"]


def catalogs(destination, env=None):
    """Returns the clusters of `backup list`."""
    done = subprocess.run([CLIENT, "backup", "list", "--from", destination, "--format", "json"],
                          capture_output=True, timeout=TIMEOUT, env=os.environ | (env or {}))
    assert done.returncode in (0, 1), done
    return json.loads(done.stdout).get("clusters", [])


def new_key(path):
    path.touch(0o600)
    path.write_bytes(subprocess.check_output(["openssl", "rand", "-base64", "32"]))
    return path


class Agent:
    """`backup run` in the background.  `with` starts it, and expects a clean stop at the end."""

    _count = 0

    def __init__(self, cluster, destination, *flags, changes="100ms", env=None, wrapper=()):
        Agent._count += 1
        self.cluster, self.destination, self.env = cluster, destination, env or {}
        self.command = [*wrapper, CLIENT, "backup", "run", *servers(cluster), "--to", destination,
                        "--changes", changes, *flags,
                        *([] if "--timeout" in flags else ["--timeout", f"{TIMEOUT}s"])]
        self.log_file, self.process = cluster.dir / f"agent{Agent._count}.log", None

    def start(self):
        with open(self.log_file, "a") as log:
            self.process = spawn(self.command, stdout=log, stderr=log, env=os.environ | self.env)
        return self

    __enter__ = start

    def __exit__(self, error, *_):
        if self.process and not error:
            self.stop()
        elif error:
            print(f"---- {self.log_file}\n{self.log()[-3000:]}")
            if self.process:
                self.kill()

    def wait_exit(self):
        status, self.process = self.process.wait(2 * TIMEOUT), None
        assert "Sanitizer" not in self.log(), self.log()
        return status

    def stop(self):
        """Sends SIGTERM.  The destination then has all changes."""
        self.process.terminate()
        assert self.wait_exit() == 0, self.log()

    def kill(self):
        self.process.kill()
        self.wait_exit()

    def log(self):
        return self.log_file.read_text()

    def wait_until(self, what, condition):
        def check():
            assert self.process.poll() is None, f"the agent exited with {self.process.returncode}"
            return condition()
        return wait_for(what, check, PATIENCE)

    def wait_log(self, text, count=1):
        self.wait_until(f"'{text}' in the agent's log", lambda: self.log().count(text) >= count)

    def exits_before(self, text):
        """Waits until the log has the text, or the agent has failed."""
        wait_for(f"'{text}' or an exit", lambda: self.process.poll() is not None or text in self.log(), PATIENCE)
        if text in self.log():
            return False
        equal(self.wait_exit(), 5)
        return True

    def catalog(self):
        """Returns the only cluster of `backup list`."""
        [catalog] = catalogs(self.destination, self.env)
        return catalog

    def wait_saved(self, revision=1):
        """Waits until the newest period reaches the revision.  Returns the cluster's catalog."""
        return self.wait_until(f"a backup of revision {revision}", lambda: [
            catalog for catalog in catalogs(self.destination, self.env)
            if catalog["periods"] and catalog["periods"][-1]["last_revision"] >= revision])[0]


class Change(NamedTuple):
    kind: str  # "put", "delete" or "expiry"
    revision: int
    time_ms: int
    user: bytes
    key: bytes
    create_revision: int = 0
    version: int = 0
    lease: int = 0
    ttl_ms: int = 0
    value: bytes = b""


class _Fields:
    def __init__(self, data):
        self.data, self.at = data, 1

    def number(self):
        value = shift = 0
        while True:
            byte, self.at = self.data[self.at], self.at + 1
            value, shift = value | (byte & 127) << shift, shift + 7
            if byte < 128:
                return value

    def bytes(self):
        size = self.number()
        self.at += size
        return self.data[self.at - size:self.at]


def read_change_file(path):
    """Decodes an unencrypted file as tools/backup/README.md describes it."""
    data = Path(path).read_bytes()
    assert data[:12] in (b"KVSCHNG\n\1\0\0\0", b"KVSCHNG\n\2\0\0\0"), data[:12]
    data, at, changes = zlib.decompress(data[12:]), 0, []
    while True:
        [size] = struct.unpack_from("<I", data, at)
        record = data[at + 4:at + 4 + size]
        fields, kind = _Fields(record), {2: "put", 3: "delete", 4: "expiry"}.get(record[0])
        if record[0] == 5:
            assert [fields.number() for _ in range(3)][2] == len(changes)
            assert fields.bytes() == hashlib.sha256(data[:at]).digest()
            return changes
        if kind:
            head = [fields.number(), fields.number(), fields.bytes(), fields.bytes()]
            rest = [*(fields.number() for _ in range(4)), record[fields.at:]] if kind == "put" else []
            changes.append(Change(kind, *head, *rest))
        at += 4 + size
