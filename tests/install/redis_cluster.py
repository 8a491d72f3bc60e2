"""Servers with api-redis, and a small RESP client, for api_redis_test.py."""
import http.client
import json
import os
import random
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path

RAFT_PORT, HTTP_PORT, REDIS_PORT = 27001, 28081, 26380
PATIENCE_SECONDS = 60  # only a failing test waits this long


def wait_for(what, condition):
    """Returns the first true result of `condition`, ignoring failed connections."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        try:
            if result := condition():
                return result
        except (OSError, EOFError):
            pass
        time.sleep(0.01)
    raise AssertionError(f"timed out waiting for {what}")


def encode(*words):
    words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)


class Client:
    """Returns a status or an error as a str with its sign, and a bulk string as bytes."""

    def __init__(self, host):
        self.socket = socket.create_connection((host, REDIS_PORT), PATIENCE_SECONDS)
        self.input = self.socket.makefile("rb")

    def __del__(self):
        if hasattr(self, "input"):
            self.close()

    def close(self):
        self.input.close()
        self.socket.close()

    def send(self, data):
        self.socket.sendall(data)
        return self

    def read(self):
        line = self.input.readline()
        if not line:
            raise EOFError
        kind, text = line[:1], line[1:-2]
        if kind == b":":
            return int(text)
        if kind == b"$":
            return None if text == b"-1" else self.input.read(int(text) + 2)[:-2]
        if kind == b"*":
            return [self.read() for _ in range(int(text))]
        assert kind in b"+-", line
        return line[:-2].decode("latin-1")

    def read_until_closed(self):
        replies = []
        try:
            while True:
                replies.append(self.read())
        except (EOFError, ConnectionResetError):
            return replies

    def __call__(self, *words):
        return self.send(encode(*words)).read()


def new_hosts(count):
    """Returns random loopback addresses, so that parallel tests can use the same ports."""
    network = f"127.{random.randrange(1, 255)}.{random.randrange(256)}"
    return [f"{network}.{i + 1}" for i in range(count)]


class Node:
    def __init__(self, folder, host, members, options, settings):
        self.host, self.log = host, folder / f"{host}.log"
        config = folder / f"{host}.json"
        config.write_text(json.dumps({
            "node_id": f"n{host}", "data_dir": str(folder / host), "checked": True,
            "bind_address": f"{host}:{RAFT_PORT}", "limits": {"disk_reserve_bytes": 0},
            "apis": [{"plugin": "api-http", "listen": f"{host}:{HTTP_PORT}"},
                     {"plugin": os.environ["KVS_REDIS_PLUGIN"], "name": "redis",
                      "listen": f"{host}:{REDIS_PORT}", "options": options}]}))
        self.command = [os.environ["KVS_SERVER"], "--config", config, "--initial-members", members,
                        *(f"--set={setting}" for setting in settings)]
        with open(self.log, "a") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log)

    def client(self):
        return Client(self.host)

    def http(self, method, path, body=None):
        connection = http.client.HTTPConnection(self.host, HTTP_PORT, timeout=PATIENCE_SECONDS)
        try:
            connection.request(method, "/api/v1/" + path, body,
                               {"Content-Type": "application/octet-stream"} if body else {})
            response = connection.getresponse()
            text = response.read()
        finally:
            connection.close()
        assert response.status in (200, 201), text
        return json.loads(text)

    def status(self):
        return self.http("GET", "cluster/status")

    def kill(self):
        self.process.kill()
        self.process.wait()

    def stop(self):
        """Fails if the checked host has logged that the plugin broke a rule."""
        self.process.send_signal(signal.SIGTERM)
        code = self.process.wait(PATIENCE_SECONDS)
        log = self.log.read_text(errors="replace")
        assert code == 0 and "_bug" not in log.lower(), f"exit status {code}\n{log[-4000:]}"


def start_cluster(add_cleanup, count, options=None, settings=()):
    """Returns the nodes once each of them serves writes."""
    folder = Path(tempfile.mkdtemp(prefix="kvs-redis."))
    add_cleanup(shutil.rmtree, folder)
    hosts = new_hosts(count)
    members = ",".join(f"n{host}={host}:{RAFT_PORT}" for host in hosts)
    nodes = [Node(folder, host, members, options or {}, settings) for host in hosts]
    for node in nodes:
        add_cleanup(node.kill)
    for node in nodes:
        def is_ready():
            assert node.process.poll() is None, node.log.read_text()
            client = node.client()  # INCR needs the feature level that a new cluster soon reaches
            return [client("INCR", "ready"), client("INCR", "ready"), client("DEL", "ready")][1:] == [2, 1]
        wait_for("a leader", is_ready)
    return nodes
