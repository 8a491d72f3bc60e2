"""Goal: under faults, each keyspace is linearizable, its replicas agree, and it leaves no file.

Method: clients record their operations while nodes are killed, paused and replaced, and keyspaces are
moved and deleted.  KVS_SOAK_SECONDS selects the long run, and KVS_SOAK_SEED the faults.
"""
import base64
import collections
import contextlib
import http.client
import itertools
import json
import os
import random
import shutil
import subprocess
import threading
import time

from harness import BUILD, TIMEOUT, Cluster, equal, wait_for
from harness.api import ok, request
from harness.io_faults import with_io_faults
from harness.keyspaces import add_host, await_agreement, folders

IS_LONG = "KVS_SOAK_SECONDS" in os.environ
SECONDS = int(os.environ.get("KVS_SOAK_SECONDS", "15"))
NODES, KEYSPACES = (9, 64) if IS_LONG else (5, 6)
CLIENTS = 6
PATIENCE = 3  # seconds for one request


def now_us():
    return time.monotonic_ns() // 1000


class Workload:
    """`ids` has the cluster id of each keyspace, and `histories` the operations for each id."""

    def __init__(self, cluster):
        self.cluster, self.ids, self.histories = cluster, {}, collections.defaultdict(list)
        self._numbers, self._hosts = itertools.count(1), {}
        self._is_done, self._failures = False, []

    @contextlib.contextmanager
    def running(self):
        threads = [threading.Thread(target=self._run) for _ in range(CLIENTS)]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            self._is_done = True
            for thread in threads:
                thread.join()
        equal(self._failures, [])

    def _run(self):
        try:
            while not self._is_done:
                self.operate(random.choice(list(self.ids)), random.choice("ab"),
                             random.choice(["GET", "GET", "PUT", "PUT", "DELETE"]))
                time.sleep(0.01)
        except Exception as error:
            self._failures.append(repr(error))

    def operate(self, name, key, method):
        """Returns true if the operation has succeeded."""
        cluster_id, number = self.ids[name], next(self._numbers)
        ports = self._hosts.get(name) or [node.http_port for node in self.cluster.nodes if node.process]
        step = {"kind": method.lower(), "key": key} | ({"value": str(number)} if method == "PUT" else {})
        operation = {"client": number, "call_us": now_us(), "outcome": "unknown", "steps": [step]}
        with contextlib.closing(http.client.HTTPConnection(
                "127.0.0.1", random.choice(ports), timeout=PATIENCE)) as connection:
            try:
                connection.connect()
            except OSError:
                self._hosts.pop(name, None)
                return False
            with contextlib.suppress(OSError, http.client.HTTPException):
                connection.request(method, f"/api/v1/keyspaces/{name}/kv/{key}?timeout=2s",
                                   step.get("value"), {"X-Kvstore-Cluster": cluster_id})
                self._complete(name, operation, json.load(connection.getresponse()))
        operation["return_us"] = now_us()
        if operation["outcome"] == "ok" or method != "GET":
            self.histories[cluster_id].append(operation)
        return operation["outcome"] == "ok"

    def _complete(self, name, operation, body):
        [step], error = operation["steps"], body.get("error")
        if error and error["code"] != "not_found":
            operation["outcome"] = "not_done" if error["committed"] == "no" else "unknown"
            self._hosts[name] = [int(host["api_address"].rpartition(":")[2])
                                 for host in error.get("hosts", []) if "api_address" in host]
            return
        operation["outcome"] = "ok"
        if "mod_revision" in body:
            step["version"] = body["mod_revision"]
        if step["kind"] == "get" and not error:
            step |= {"exists": True, "value": base64.b64decode(body["value"]).decode()}

    def check(self):
        for cluster_id, history in self.histories.items():
            file = self.cluster.dir / f"{cluster_id}.jsonl"
            file.write_text("".join(json.dumps(operation) + "\n" for operation in history))
            done = subprocess.run([BUILD / "bin/cluster_test", "--test-case=check-a-stored-history"],
                                  env=os.environ | {"KVS_HISTORY": str(file)}, capture_output=True,
                                  text=True, check=False)
            assert done.returncode == 0 and " operations on " in done.stdout, (file, done.stdout)


class Faults:
    def __init__(self, cluster, workload, seed):
        self.cluster, self.workload, self.random = cluster, workload, random.Random(seed)
        self.counts = collections.Counter()

    def manage(self, method, path, body=None, done=()):
        """Repeats a request until it succeeds, or fails with one of the codes in `done`."""
        def attempt():
            status, _, response = request(self.cluster[0], method, path, body)
            return response if status < 300 or response["error"]["code"] in done else None
        return wait_for(f"{method} {path} {body}", attempt)

    def keyspaces(self):
        return self.manage("GET", "/keyspaces")["keyspaces"][1:]

    def settle(self):
        wait_for("all keyspaces to be ok", lambda: all(one["status"] == "ok" for one in self.keyspaces()),
                 4 * TIMEOUT)

    def create(self, name):
        self.manage("POST", "/keyspaces", {"name": name}, ["keyspace_exists"])
        self.workload.ids[name] = self.manage("GET", "/keyspaces/" + name)["cluster_id"]

    def kill(self):
        victims = self.random.sample(self.cluster.running(), self.random.randint(1, 2))
        for node in victims:
            node.kill()
        time.sleep(self.random.uniform(0, 3))
        for node in victims:
            node.start()

    def pause(self):
        node = self.random.choice(self.cluster.running())
        node.pause()
        time.sleep(self.random.uniform(0.5, 4))
        node.resume()

    def move(self):
        """The next fault hits the move.  It may be refused while earlier ones go on."""
        keyspace = self.random.choice(self.keyspaces())
        replica = self.random.choice(keyspace["replicas"])
        self.manage("POST", "/cluster/move", {"name": keyspace["name"], "from": replica["node_id"]},
                    ["conflict", "not_a_member"])

    def delete(self):
        name = self.random.choice(sorted(self.workload.ids))
        self.manage("DELETE", "/keyspaces/" + name, done=["keyspace_not_found"])
        self.create(name)

    def replace(self):
        self.settle()
        old = self.random.choice(self.cluster.running()[3:])
        old.kill()
        shutil.rmtree(old.data_dir)
        self.manage("DELETE", f"/cluster/nodes/{old.name}?force", done=["not_a_member"])
        self.manage("POST", "/cluster/replace", {"old": old.name, "new": add_host(self.cluster).name},
                    ["not_a_member"])

    def run(self):
        """Injects each kind at least once."""
        end = time.monotonic() + SECONDS
        while time.monotonic() < end:
            kinds = [self.kill, self.pause, self.move, self.move, self.delete, self.replace]
            for fault in self.random.sample(kinds, len(kinds)):
                fault()
                self.counts[fault.__name__] += 1
                time.sleep(self.random.uniform(0, 1))


def test_random():
    seed = int(os.environ.get("KVS_SOAK_SEED", time.time()))
    print(f"KVS_SOAK_SEED={seed}", flush=True)
    with Cluster(3) as cluster:
        while len(cluster.nodes) < NODES:
            add_host(cluster)
        workload = Workload(cluster)
        faults = Faults(cluster, workload, seed)
        for number in range(KEYSPACES):
            faults.create(f"k{number}")
        with workload.running():
            faults.run()
            faults.settle()

        nodes, expected = {node.name: node for node in cluster.running()}, collections.defaultdict(list)
        for keyspace in faults.keyspaces():
            name = keyspace["name"]
            await_agreement(nodes[keyspace["replicas"][0]["node_id"]], name)
            for key in "ab":  # a lost write shows only if it is read
                wait_for(f"a read of {name}", lambda name=name, key=key: workload.operate(name, key, "GET"))
            for replica in keyspace["replicas"]:
                expected[replica["node_id"]].append(name)
        wait_for("the files of deleted replicas to go",
                 lambda: all(folders(node) == sorted(expected[name]) for name, node in nodes.items()))
        workload.check()
        outcomes = collections.Counter(operation["outcome"] for history in workload.histories.values()
                                       for operation in history)
        assert outcomes["ok"] > 100, outcomes
        print(f"{len(workload.histories)} histories: {dict(outcomes)}; faults: {dict(faults.counts)}")


def test_a_keyspace_serves_once_it_is_created():
    with Cluster() as (node,):
        faults = with_io_faults(node)
        faults.path_part, faults.sync_delay_us = b"/GROUP", 500_000  # its election ends meanwhile
        node.restart()
        ok(node, "POST", "/keyspaces", {"name": "events"})
        ok(node, "PUT", "/keyspaces/events/kv/k", "v")
