"""Random damage in the files of real servers, judged by what clients can read afterwards.

A site is a stopped cluster with known content.  Each trial starts from a copy of it.  The rules:

* No read returns a wrong value, and no key is reported as missing.
* No fewer keys are readable than after the same damage with integrity.mode=off.
* One damaged member of three becomes healthy again, without a restart or a command.
"""
import base64
import collections
import contextlib
import dataclasses
import http.client
import json
import os
import random
import shutil
import subprocess
import time

from harness import OVERHEAD, VERIFIES_OFTEN, Cluster, spawn, wait_for
from harness.api import ok, request
from harness.io_faults import with_io_faults
from harness.keyspaces import await_agreement, create, encrypted_node

TRIALS_PER_SITE = 25
KEYSPACES = "default", "events"
KINDS = "flip", "zero", "cut", "delete", "bad block"
BLOCK = 4096
SETTLE_SECONDS, HEAL_SECONDS = 5 * OVERHEAD, 90 * OVERHEAD


@dataclasses.dataclass(frozen=True)
class Damage:
    node: int
    kind: str
    file: str
    offset: int
    bit: int


@dataclasses.dataclass(frozen=True)
class Trial:
    damages: list
    is_live: bool  # the servers run meanwhile, and are restarted afterwards
    verifies_often: bool


class Site:
    def __init__(self, number):
        self.random = random.Random(f"site {number}")
        size, engine, is_encrypted = (3, 3, 1)[number % 3], ("leveldb", "sqlite")[number % 2], number % 4 > 1
        self.name = f"{size} x {engine}" + ", encrypted" * is_encrypted
        self.cluster = encrypted_node(size) if is_encrypted else Cluster(size)
        for node in self.cluster.nodes:
            node.settings |= {"storage.plugin": "storage-sqlite"} if engine == "sqlite" else {}
        self.faults = [with_io_faults(node) for node in self.cluster.nodes]
        self.values = {}

    def fill(self):
        """The content is partly in tables, and partly in write-ahead files.  Some of it is history."""
        first = self.cluster[0]
        create(first, "events")
        for round_ in range(2):
            for name in KEYSPACES:
                self.put(name, {f"small/{self.random.randrange(80):02}": 300 for _ in range(60)})
                for key in "large/same", f"large/{round_}":
                    self.put(name, {key: 100_000})
                await_agreement(first, name)
            for node in self.cluster.nodes if round_ == 0 else []:
                node.restart()
                for name in KEYSPACES if self.random.random() < 0.5 else []:
                    wait_for("a shorter log", lambda at=node, name=name: request(
                        at, "POST", f"/keyspaces/{name}/admin/snapshot")[0] == 200)
        for node in self.cluster.nodes:
            node.stop()
            (node.data_dir / "ballast").unlink(missing_ok=True)
            node.data_dir.rename(self.image(node))

    def put(self, keyspace, sizes):
        values = {key: self.random.randbytes(size) for key, size in sizes.items()}
        puts = [{"op": "put", "key": key, "value": base64.b64encode(value).decode()} for key, value in values.items()]
        ok(self.cluster[0], "POST", f"/keyspaces/{keyspace}/batch?timeout=30s", {"operations": puts})
        self.values |= {f"/api/v1/keyspaces/{keyspace}/kv/{key}": value for key, value in values.items()}

    @staticmethod
    def image(node):
        return node.data_dir.with_suffix(".image")

    def draw(self, seed):
        chance, damages = random.Random(seed), []
        size = len(self.cluster.nodes)
        for victim in chance.sample(range(size), min(size, chance.choice([1, 1, 2, 3]))):
            image = self.image(self.cluster[victim])
            used = {path: len(path.read_bytes().rstrip(b"\0")) for path in sorted(image.rglob("*")) if path.is_file()}
            # Large files are more likely to be hit, but small ones get their share.
            [path] = chance.choices(list(used), [count ** 0.25 for count in used.values()])
            damages.append(Damage(victim, chance.choice(KINDS), str(path.relative_to(image)),
                                  chance.randrange(used[path]), 1 << chance.randrange(8)))
        return Trial(damages, is_live=chance.random() < 0.4, verifies_often=chance.random() < 0.75)

    def inflict(self, damage, held):
        path = self.cluster[damage.node].data_dir / damage.file
        with contextlib.suppress(FileNotFoundError):  # a running engine may have replaced it
            file = held.enter_context(open(path, "r+b")).fileno()  # so that no other file gets its inode
            size, block = os.fstat(file).st_size, damage.offset // BLOCK * BLOCK
            if damage.kind == "delete":
                path.unlink()
            elif damage.offset >= size:
                pass
            elif damage.kind == "flip":
                os.pwrite(file, bytes([os.pread(file, 1, damage.offset)[0] ^ damage.bit]), damage.offset)
            elif damage.kind == "zero":
                os.pwrite(file, bytes(min(BLOCK, size - block)), block)
            elif damage.kind == "cut":
                os.ftruncate(file, damage.offset)
            else:
                faults = self.faults[damage.node]
                faults.bad_offset, faults.bad_inode = damage.offset, os.fstat(file).st_ino

    # ---- One run

    def start(self, settings):
        """Unlike Node.start(), it accepts a server that exits."""
        for node in self.cluster.nodes:
            flags = [f"--set={key}={json.dumps(value)}" for key, value in settings.items()]
            with open(node.log_file, "a") as log:
                node.process = spawn([*node.command(), *flags], stdout=log, stderr=log)

    def stop(self, signal):
        for node in self.cluster.nodes:
            if node.process:
                getattr(node.process, signal)()
        for node in self.cluster.nodes:
            if node.process:
                node.wait_exit()

    def readable_on(self, node, consistency):
        readable, unavailable = set(), set()
        with contextlib.suppress(OSError, http.client.HTTPException), \
                contextlib.closing(node.connect(node.http_port)) as connection:
            for path, value in self.values.items():
                keyspace = path.partition("/kv/")[0]
                if keyspace in unavailable:
                    continue
                connection.request("GET", f"{path}?raw&consistency={consistency}&timeout={OVERHEAD}s")
                response = connection.getresponse()
                body = response.read()
                if response.status == 200:
                    assert body == value, f"{node.name} returns a wrong value for {path}"
                    readable.add(path)
                elif b'"not_found"' in body:
                    raise AssertionError(f"{node.name} says that {path} does not exist")
                elif b"cannot read the key" not in body:
                    unavailable.add(keyspace)
        return readable

    def is_healthy(self, node, verified_after_ms):
        with contextlib.suppress(OSError, http.client.HTTPException):
            for name in KEYSPACES:
                code, _, status = request(node, "GET", f"/keyspaces/{name}/cluster/status?health=true&timeout=1s")
                if code != 200 or [(one["role"], one.get("health", {}).get("status")) for one in status["members"]] != \
                        [("voter", "ok")] * len(self.cluster.nodes) or \
                        (status.get("verified_time_ms") or 0) < verified_after_ms:
                    return False
            return True

    def observe(self, seconds, verified_after_ms=0, wanted=None):
        """Returns the number of readable keys, and whether each member is healthy and has them all."""
        deadline = time.monotonic() + seconds
        while True:
            is_last, nodes = time.monotonic() > deadline, self.cluster.nodes
            time.sleep(0.4)
            if not is_last and not wanted and not all(self.is_healthy(node, verified_after_ms) for node in nodes):
                continue
            found = [self.readable_on(node, "linearizable") for node in nodes]
            if all(len(one) == len(self.values) for one in found) and \
                    all(self.is_healthy(node, verified_after_ms) for node in nodes):
                return len(self.values), True
            count = len(set.union(*found))
            if is_last or (wanted and count >= wanted and time.monotonic() > deadline - seconds + SETTLE_SECONDS):
                return count, False

    def run(self, trial, settings, seconds, wanted=(None, None)):
        """Returns the result of observe() for the damaged servers, and again after any restart."""
        for node, faults in zip(self.cluster.nodes, self.faults):
            faults.bad_inode = 0
            shutil.rmtree(node.data_dir, ignore_errors=True)
            subprocess.check_call(["cp", "-a", "--sparse=always", self.image(node), node.data_dir])
            with open(node.log_file, "a") as log:
                print("====", trial, settings, file=log)
        with contextlib.ExitStack() as held:
            held.callback(self.stop, "kill")
            if trial.is_live:
                self.start(settings)
                wait_for("the start", lambda: all(self.is_healthy(node, 0) for node in self.cluster.nodes))
            for damage in trial.damages:
                self.inflict(damage, held)
            results = []
            for is_running, count in zip([True, False] if trial.is_live else [False], wanted):
                if not is_running:
                    self.stop("terminate")
                    self.start(settings)
                # The pass that is under way may have read the files before the damage.
                verified_after_ms = time.time() * 1000 + 1000 * is_running if settings == VERIFIES_OFTEN else 0
                results.append(self.observe(seconds, verified_after_ms, count))
            return results

    def judge(self, trial):
        """Returns a word for the outcome, or raises an AssertionError."""
        settings = VERIFIES_OFTEN if trial.verifies_often else {}
        must_heal = len(self.cluster.nodes) == 3 and len(trial.damages) == 1
        results = self.run(trial, settings, HEAL_SECONDS if must_heal else SETTLE_SECONDS)
        if all(is_healthy for _, is_healthy in results):
            return "healthy"
        assert not must_heal, f"it has not healed: {results}"
        counts = [count for count, _ in results]
        if min(counts) == len(self.values):
            return "all keys readable"
        without = [count for count, _ in self.run(trial, {"integrity.mode": "off"}, SETTLE_SECONDS)]
        if any(one < other for one, other in zip(counts, without)):  # a repair may still have been under way
            counts = [count for count, _ in self.run(trial, settings, HEAL_SECONDS, without)]
        assert all(one >= other for one, other in zip(counts, without)), f"{counts} keys, but {without} with off"
        return "as many keys as with off" if counts == without else "more keys than with off"


def run_trials(seeds):
    """All seeds must have the same site.  Prints each failure, and returns the number of each outcome."""
    site, outcomes = Site(seeds[0] // TRIALS_PER_SITE), collections.Counter()
    with site.cluster as cluster:
        site.fill()
        for seed in seeds:
            trial = site.draw(seed)
            for node in cluster.nodes:
                node.log_file.unlink()
            try:
                outcomes[site.judge(trial)] += 1
            except AssertionError as error:
                outcomes["FAILED"] += 1
                logs = cluster.dir.with_name(f"kvs-trial-{seed}.log")
                logs.write_text("".join(f"---- {node.name}\n{node.log()}" for node in cluster.nodes))
                print(f"seed {seed}, {site.name}: {error}\n  {trial}\n  logs: {logs}", flush=True)
    return outcomes
