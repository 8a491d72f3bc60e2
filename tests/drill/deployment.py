"""The cluster under test: its processes and disks, its operator's commands, and the findings."""
import contextlib
import functools
import itertools
import json
import os
import random
import shutil
import subprocess
import tempfile
import threading
import time
from pathlib import Path
from types import SimpleNamespace

import etcd_flags
from backup.agent import CLIENT, new_key
from harness import TIMEOUT, Cluster, Node, spawn
from harness.pki import Pki
from harness.clusters import VERIFIES_OFTEN
from libraries.network import Peers

NODES_MAX = 6
SMALL_DISK_MIB = 700  # the default reserve and its ballast take 384
COMMAND_SECONDS = 2 * TIMEOUT
RECOVERY_SECONDS = 4 * TIMEOUT
INTERRUPT_SECONDS_MAX = 0.5
ALREADY_A_STANDBY = "is already a standby of that cluster"
ALREADY_DONE = ["needs no recovery", ALREADY_A_STANDBY]  # no exit code tells these apart
ROLES = {"voter": [], "learner": ["--learner"], "host": ["--host-only"]}
ENGINES = {"default": {}, "leveldb": {"storage.plugin": "storage-leveldb"},
           "sqlite": {"storage.plugin": "storage-sqlite"}}


def stretched(seconds):
    """Extends a time limit while more than four threads compete for each core."""
    return seconds * max(1, os.getloadavg()[0] / (4 * os.cpu_count()))


def urls(nodes):
    return ",".join(f"127.0.0.1:{node.http_port}" for node in nodes)


def _is_operation(words):
    return words[0] in ("keyspace", "member", "cluster", "mirror") and not {"list", "get", "--dry-run"} & set(words)


def _run_for(seconds, command, input):
    """Kills the command after this time.  Its exit code is then None."""
    try:
        return subprocess.run(command, input=input, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, timeout=seconds)
    except subprocess.TimeoutExpired as error:
        return subprocess.CompletedProcess(command, None, (error.stdout or b"").decode())


class Stuck(Exception):
    """The run cannot continue.  The broken promise has been reported."""


class Deployment(Cluster):
    """NODES_MAX machines.  `with` prepares their disks, and ends all processes and mounts.

    Other threads may only read attributes and call report() and background().
    """

    def __init__(self, features):
        pki = Pki() if features.security != "none" else None
        super().__init__(features.voters, settings={"checked": False}, pki=pki,
                         tls=pki and pki.user("root"))
        self.features = features
        self.roles = dict.fromkeys(self.nodes, "voter")  # the members that the operator wants
        self.leaving = set()  # members whose removal may or may not take effect
        self.wiped = set()  # members that must be rebuilt
        self.rotten = set()  # nodes that have used up their repair of the day
        self.ledgers = {}  # by name, for the keyspaces that certainly exist
        self.has_had_bulk = False
        self.revocations = {}  # the time at which each service key was deleted
        self.key_flags = ["--key-file", new_key(self.dir / "backup.key")] if features.encryption else []
        self.broken = {}  # the first evidence against each promise, by its number
        self.standbys, self.mirrors = [], []  # see sites.py
        self.needs_rejoin = False
        self.peers = SimpleNamespace(cut_off=None)  # with the feature `relays`, their Peers
        self.client, self._numbers = [CLIENT, *(["--tls", self.tls] if pki else [])], itertools.count(1)
        while len(self.nodes) < NODES_MAX:
            self.make_node()
        engines = features.engines.split(",")
        for number, node in enumerate(self.nodes):
            node.disk, node.data_dir = node.data_dir, node.data_dir / "data"
            node.starting = threading.Event()  # set until it listens
            node.settings |= ENGINES[engines[number % len(engines)]]
            if features.etcd:
                node.command = functools.partial(etcd_flags.command, self, node)
            if features.repairs:
                node.settings |= VERIFIES_OFTEN
            if features.zones:
                node.settings["zone"] = f"zone{features.zones[number % len(features.zones)]}"
            if features.encryption:
                node.settings["encryption.restore_key"] = f"file:{self.key_flags[1]}"
                node.settings["encryption.key"] = f"file:{new_key(self.dir / f'{node.name}.key')}"

    def _run(self):
        with contextlib.ExitStack() as cleanup:
            if self.features.relays:
                self.peers = cleanup.enter_context(Peers(self))
            for node in self.nodes:
                node.disk.mkdir()
                cleanup.callback(shutil.rmtree, node.disk)
                if self.features.small_disks:
                    subprocess.check_call(
                        ["mount", "-t", "tmpfs", f"-osize={SMALL_DISK_MIB}m", "drill", node.disk])
                    cleanup.callback(subprocess.check_call, ["umount", "--lazy", node.disk])
                cleanup.callback(self.kill, node)
            yield self

    def note(self, text):
        with open(self.dir / "drill.log", "a") as log:
            print(time.strftime("%T", time.gmtime()), text.rstrip(), file=log)

    def report(self, promise, evidence):
        self.note(f"BROKEN {promise}: {evidence}")
        self.broken.setdefault(promise, evidence.rstrip())

    def expect(self, promise, what, condition):
        """Returns the first true result of `condition`, or ends the run."""
        started = time.monotonic()
        while (elapsed := time.monotonic() - started) < stretched(RECOVERY_SECONDS):
            with contextlib.suppress(OSError):
                if result := condition():
                    return result
            time.sleep(min(0.1 + elapsed / 4, 3))  # most conditions start a process
        self.report(promise, f"timed out waiting for {what}\n{self.command('keyspace', 'list').stdout}")
        raise Stuck

    def node(self, name):
        return next(node for node in self.nodes if node.name == name)

    def peer_address(self, node):
        return node.settings.get("advertise_address", node.raft_address)

    def start(self, node, may_fail=False):
        node.starting.set()
        try:
            node.start()
        except AssertionError as error:
            if may_fail:
                return
            if node.process.poll() is not None:
                self.report(5, f"{error}\n{node.log()[-600:]}")
                raise Stuck from error
            # The harness does not allow for an overloaded machine.
            self.expect(5, f"{node.name} to listen", lambda: node.request("GET", "/livez"))
            node.use()
        finally:
            node.starting.clear()

    def kill(self, node):
        """Accepts a node in any state."""
        if self.peers.cut_off is node:
            self.peers.cut_off = None  # the relays recognize a node by its process
        if node.process:
            node.process.kill()
            node.wait_exit()
        node.paused = False

    def erase(self, node):
        self.kill(node)
        shutil.rmtree(node.data_dir, ignore_errors=True)

    def retire(self, node):
        """Makes a removed member a spare machine."""
        self.erase(node)
        del self.roles[node]
        self.leaving.discard(node)
        self.wiped.discard(node)

    @contextlib.contextmanager
    def scratch(self):
        with tempfile.TemporaryDirectory(dir=self.dir) as folder:
            yield Path(folder)

    @contextlib.contextmanager
    def twin(self, node, *flags):
        """Yields a stopped server outside the cluster, with the name and the settings of `node`."""
        with self.scratch() as folder:
            twin = Node(node.name, folder, flags, node.settings, None)
            twin.settings.pop("advertise_address", None)
            twin.starting = threading.Event()
            twin.tls, twin.log_file = self.tls, self.dir / "twins.log"
            try:
                yield twin
            finally:
                self.kill(twin)

    def _run_interrupted(self, seconds, command, input):
        done = _run_for(random.uniform(0, INTERRUPT_SECONDS_MAX), command, input)
        if done.returncode is None:
            self.note(f"interrupted the first attempt of the next command\n{done.stdout}")
            done = _run_for(seconds, command, input)
            if any(text in done.stdout for text in ALREADY_DONE):
                done.returncode = 0
        return done

    def command(self, *arguments, nodes=None, input=""):
        """Runs kvstore-client.  `stdout` of the result includes standard error."""
        words, nodes = list(map(str, arguments)), nodes or self.running() or self.roles
        run = self._run_interrupted if self.features.interrupts and _is_operation(words) else _run_for
        done = run(stretched(COMMAND_SECONDS), [*self.client, "--server", urls(nodes), *words], input)
        if done.returncode is None or done.returncode < 0:
            self.report(5, f"'{' '.join(words)}' hangs or crashes after printing:\n{done.stdout}")
        self.note(f"$ {' '.join(words)}: exit code {done.returncode}\n{done.stdout[:2000]}")
        return done

    @contextlib.contextmanager
    def background(self, *arguments):
        """Runs kvstore-client.  Yields its `process`, and the files `output` and `errors`."""
        name = f"client{next(self._numbers)}"
        output, errors = self.dir / f"{name}.out", self.dir / f"{name}.log"
        self.note(f"$ {' '.join(map(str, arguments))}: runs as {name}")
        with open(output, "w") as stdout, open(errors, "w") as stderr, spawn(
                [*self.client, *arguments], stdin=subprocess.PIPE, stdout=stdout, stderr=stderr) as process:
            try:
                yield SimpleNamespace(process=process, output=output, errors=errors)
            finally:
                process.kill()

    def attempt(self, *arguments, **named):
        return self.command(*arguments, **named).returncode == 0

    def insist(self, *arguments, promise=5, codes=(0,), **named):
        """Repeats a command until it exits with one of `codes`.  Returns its output."""
        def run():
            done = self.command(*arguments, **named)
            return done.returncode in codes and done
        return self.expect(promise, f"'{' '.join(map(str, arguments))}' to succeed", run).stdout

    def admit(self, node):
        return self.attempt("member", "add", node.name, self.peer_address(node), *ROLES[self.roles[node]])

    def members(self):
        listed = json.loads(self.insist("member", "list", "--format=json"))["members"]
        return {self.node(member["node_id"]): member for member in listed}

    def keyspaces(self):
        listed = json.loads(self.insist("keyspace", "list", "--format=json"))["keyspaces"]
        return {keyspace["name"]: keyspace for keyspace in listed}

    def hosts(self, name):
        """Returns the names of a keyspace's nodes, or none if the command fails."""
        done = self.command("keyspace", "get", name, "--format=json")
        return [] if done.returncode else [one["node_id"] for one in json.loads(done.stdout)["replicas"]]

    def placement(self):
        """Returns the nodes of each keyspace."""
        return {name: [self.node(replica["node_id"]) for replica in keyspace["replicas"]]
                for name, keyspace in self.keyspaces().items()}
