"""Clients that use whichever of two clusters is the primary."""
import base64
import contextlib
import http.client
import itertools
import json
import os
import random
import subprocess
import threading
import time

from harness import BUILD, equal, wait_for
from mirrors import ok, request, status

PAUSE_SECONDS = 0.005  # clients that never wait would take the cores from the other tests


@contextlib.contextmanager
def in_background(*steps):
    """Repeats each step on a thread, with a unique number.  Lost connections are not failures."""
    numbers, failures, has_ended = itertools.count(1), [], threading.Event()

    def repeat(step):
        try:
            while not has_ended.is_set():
                with contextlib.suppress(OSError, http.client.HTTPException):
                    step(next(numbers))
        except Exception as error:
            failures.append(repr(error))

    threads = [threading.Thread(target=repeat, args=[step]) for step in steps]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        has_ended.set()
        for thread in threads:
            thread.join()
    equal(failures, [])


class Workload:
    """Its steps send each request to a random node of either cluster."""

    def __init__(self, *clusters, keyspace="default"):
        self.keyspace, self._base = keyspace, "/keyspaces/" + keyspace
        self.clusters, self.history, self.events, self.locks = clusters, [], [], 0
        self.lease = ok(clusters[0][0], "POST", self._base + "/leases", {"ttl": "20s"})["id"]
        self._holder, self._next_revision = threading.Lock(), 1

    def _node(self):
        return random.choice(random.choice(self.clusters).nodes)

    def _request(self, node, method, path, *arguments):
        return request(node, method, self._base + path, *arguments)

    def _on_primary(self, *arguments):
        def attempt():
            code, _, body = self._request(self._node(), *arguments)
            return code < 500 and body.get("error", {}).get("code") != "standby" and code
        return wait_for("a primary", attempt)

    def operate(self, number):
        node, key, is_put = self._node(), random.choice("ab"), random.random() < 0.6
        step = {"kind": "put", "key": key, "value": str(number)} if is_put else {"kind": "get", "key": key}
        role = None if is_put else self._request(node, "GET", "/mirror")[2]
        call_us = time.monotonic_ns() // 1000
        code, _, body = self._request(node, step["kind"].upper(), "/kv/" + key, step.get("value"))
        operation = {"client": number, "call_us": call_us, "return_us": time.monotonic_ns() // 1000, "steps": [step]}
        # A standby is behind, so only the reads of a primary belong to the history.
        if role and (code not in (200, 404) or role.get("role") != "primary"
                     or self._request(node, "GET", "/mirror")[2].get("version") != role["version"]):
            return time.sleep(PAUSE_SECONDS)
        if code < 300:
            step["version"] = body["mod_revision"]
        if code < 300 and not is_put:
            step |= {"exists": True, "value": base64.b64decode(body["value"]).decode()}
        failure = is_put and code >= 300 and ("not_done" if body["error"]["committed"] == "no" else "unknown")
        self.history.append(operation | {"outcome": failure or "ok"})
        time.sleep(PAUSE_SECONDS)

    def lock(self, number):
        """Its lease must outlive all switches."""
        equal(self._on_primary("POST", f"/leases/{self.lease}/keepalive"), 200)
        code = self._on_primary("PUT", f"/kv/lock?lease={self.lease}", "",
                                {"If-None-Match": "*", "Idempotency-Key": f"lock-{number}"})
        if code == 412:
            return time.sleep(10 * PAUSE_SECONDS)
        assert code < 300 and self._holder.acquire(blocking=False), f"the lock is held twice: {code}"
        time.sleep(0.1)
        self.locks += 1
        self._holder.release()
        equal(self._on_primary("DELETE", "/kv/lock", None, {"Idempotency-Key": f"unlock-{number}"}), 200)

    def watch(self, _):
        code, _, body = self._request(self._node(), "GET",
                                      f"/watch?prefix=&from_revision={self._next_revision}&wait=100ms")
        assert code != 410, body
        for event in body.get("events", []):
            self.events.append(event)
            self._next_revision = event["revision"] + 1
        time.sleep(10 * PAUSE_SECONDS)

    def check(self, primary):
        last = status(primary, self.keyspace)["head"]["revision"]
        wait_for("the last event", lambda: self.watch(0) or self._next_revision > last)
        equal([event["revision"] for event in self.events], list(range(2, last + 1)))
        acknowledged = [one["steps"][0] for one in self.history if "version" in one["steps"][0]]
        for step in acknowledged:
            equal(base64.b64decode(self.events[step["version"] - 2]["value"]).decode(), step["value"])
        file = primary.dir / "history.jsonl"
        file.write_text("".join(json.dumps(operation) + "\n" for operation in self.history))
        done = subprocess.run([BUILD / "bin/cluster_test", "--test-case=check-a-stored-history"],
                              env=os.environ | {"KVS_HISTORY": str(file)}, capture_output=True, text=True, check=False)
        assert done.returncode == 0 and " operations on " in done.stdout, done.stdout
        assert acknowledged and self.locks
        print(f"{len(acknowledged)} acknowledged operations, {len(self.events)} events, {self.locks} locks")
