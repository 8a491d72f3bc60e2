"""Goal: a switch of a whole cluster loses no write, and never leaves both sites writable.

Method: two encrypted sites of three nodes with users.  Clients write, watch and lock, and keyspaces come and go.  A
proxy kills switches at a random step.  KVS_SWITCHES="KEYSPACES PLAIN KILLED" sets the numbers.
"""
import collections
import functools
import itertools
import os
import random
import statistics
import subprocess
import time

from harness import TIMEOUT, basic, equal, wait_for
from harness.keyspaces import encrypted_node
from mirrors import (Mirror, as_root, await_whole_copy, command, create, listed, mirror, ok, request, status,
                     turn_auth_on)
from switch_test import proxy
from workload import Workload, in_background

KEYSPACES, PLAIN, KILLED = map(int, os.environ.get("KVS_SWITCHES", "3 2 6").split())


@functools.cache
def as_app(node):
    return node.using(authorization=basic("app", "its"))


def put(site, name, key):
    return request(as_app(random.choice(site.nodes)), "PUT", f"/keyspaces/{name}/kv/{key}", "")[0] < 300


class Writers:
    """Each step writes a new key to whichever site accepts it."""

    def __init__(self, sites, names):
        self.sites = sites
        self.written = {name: [] for name in names}  # key, site, start, end
        self.alive, self.deleted = collections.deque(), set()

    def steps(self):
        return [lambda number, name=name: self._write(name, number) for name in self.written]

    def _write(self, name, number):
        for site in self.sites:
            start = time.monotonic()
            if put(site, name, f"w{number}"):
                self.written[name].append((f"w{number}", site, start, time.monotonic()))
        time.sleep(0.1)

    def _at_primary(self, method, path, body, done):
        wait_for(f"{method} {path}", lambda: any(
            answer[0] < 300 or (answer[2]["error"]["code"] == done and status(site)["role"] == "primary")
            for site in self.sites for answer in [request(site[0], method, path, body)]), 4 * TIMEOUT)

    def change_keyspaces(self, number):
        name = f"short{number}"
        self._at_primary("POST", "/keyspaces", {"name": name}, "keyspace_exists")
        wait_for("its first write", lambda: any(put(site, name, "k") for site in self.sites), 4 * TIMEOUT)
        self.alive.append(name)
        if len(self.alive) > 2:
            self._at_primary("DELETE", "/keyspaces/" + self.alive[0], None, "keyspace_not_found")
            self.deleted.add(self.alive.popleft())
        time.sleep(1)

    def pause(self, start, end):
        """Returns the longest time in which a keyspace acknowledged nothing."""
        return max(later[3] - earlier[3] for writes in self.written.values()
                   for earlier, later in itertools.pairwise(writes) if later[3] > start and earlier[3] < end)

    def check_order(self, source, target, start, end):
        """No write to the old primary began after one to the new primary had ended, in any keyspaces."""
        during = [one for writes in self.written.values() for one in writes if start < one[2] and one[3] < end]
        first = min((one[3] for one in during if one[1] is target), default=end)
        equal([one[0] for one in during if one[1] is source and one[2] > first], [])

    def check(self, primary):
        expected = {name: {one[0] for one in writes} for name, writes in self.written.items()}
        for name, acknowledged in (expected | dict.fromkeys(self.alive, {"k"})).items():
            stored = client_keys(primary, name)
            equal((name, acknowledged - stored), (name, set()))
        equal(self.deleted & set(listed(primary)), set())
        print(f"{sum(map(len, expected.values()))} acknowledged writes, none lost; "
              f"{len(self.alive) + len(self.deleted)} keyspaces created, {len(self.deleted)} deleted")


def client_keys(site, name):
    found, cursor = set(), ""
    while cursor is not None:
        page = ok(site[0], "GET", f"/keyspaces/{name}/kv?keys_only=true&limit=1000" + (cursor and "&cursor=" + cursor))
        found |= {item["key"] for item in page["items"]}
        cursor = page["cursor"] if page["more"] else None
    return found


def kill_a_switch(source, target, flags):
    """Returns false if the switch has not come to the chosen step."""
    point = random.choice(["demote", "promote", "promote", "follow", "feed"]), random.choice(["before", "after"])
    left = itertools.count(random.choice([0, random.randrange(KEYSPACES + 1)]), -1)

    def on_request(*reached):
        is_due = reached == point and next(left) <= 0
        if is_due:
            process.kill()
        return is_due
    with proxy(source[0], on_request) as first, proxy(target[0], on_request) as second:
        process = subprocess.Popen(command("switch", first, second, *flags), stdout=subprocess.PIPE,
                                   stderr=subprocess.STDOUT)
        output = process.communicate(timeout=6 * TIMEOUT)[0]
    assert process.returncode in (0, -9), output
    return process.returncode != 0


def has_primary(site):
    answers = (request(site[0], "GET", f"/keyspaces/{name}/mirror") for name in listed(site))
    return any(code == 200 and body["role"] == "primary" for code, _, body in answers)


def test_switches_under_load():
    with encrypted_node(3) as source, encrypted_node(3) as target:
        turn_auth_on(source)
        ok(source[0], "PUT", "/auth/roles/app", {"cluster_wide": True, "permissions": [{"access": ["read", "write"], "all": True}]})
        ok(source[0], "PUT", "/auth/users/app", {"password": "its", "roles": ["app"]})
        names = [f"ks{number}" for number in range(KEYSPACES)]
        for name in names:
            create(source[0], name)
        flags = *as_root(source, "from", "secret"), *as_root(target, "to", "secret")
        with Mirror(source, target, "--allow-open-raft-port", *flags) as running:
            running.await_log("copying changes")
            target.use(authorization=basic("root", "secret"))
            await_whole_copy(source, target)
            loads = [Workload(source, target, keyspace=name) for name in ("default", names[-1])]
            writers, plain, killed = Writers((source, target), ["default", *names]), [], 0
            steps = [step for load in loads for step in (load.operate, load.lock, load.lock, load.watch)]
            with in_background(*steps, *writers.steps(), writers.change_keyspaces):
                while len(plain) < PLAIN or killed < KILLED:
                    time.sleep(0.5)
                    start, kills = time.monotonic(), len(plain) >= PLAIN
                    if kills:
                        killed += kill_a_switch(source, target, flags)
                        assert not (has_primary(target) and has_primary(source))
                        if random.random() < 0.1:
                            running.crash_and_restart()
                    mirror("switch", source, target, *flags)
                    assert not has_primary(source)
                    writers.check_order(source, target, start, time.monotonic())
                    if not kills:
                        plain.append((start, time.monotonic()))
                    source, target = target, source
            await_whole_copy(source, target)
            mirror("verify", source, target, *flags)
        writers.check(source)
        for load in loads:
            load.check(source)
        pauses = [writers.pause(*times) for times in plain]
        print(f"{len(plain)} switches, and {killed} that were killed; the longest pause of any keyspace: "
              f"median {statistics.median(pauses):.2f} s, maximum {max(pauses):.2f} s")
