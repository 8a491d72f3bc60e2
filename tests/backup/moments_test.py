"""Goal: a restore to any moment gives exactly the keys that the cluster had at that moment.

Method: a random workload runs on three nodes, with auth, encryption, several bases, a failover, a
killed agent and a revision bump.  After each phase, random moments are chosen, and their keys are
read from the cluster's own history.  Each moment is then restored into a real server and compared.
KVS_MOMENTS sets the number of moments, and KVS_SEED the seed.
"""
import base64
import contextlib
import datetime
import json
import os
import random
import time

from agent import CALM, Agent, call, client, new_key, put
from harness import MIB, Cluster, basic, equal, wait_for
from restoring import LIGHT, keys_at, parse_items, put_many, restore, revision_of, running, same_keys

MOMENTS = int(os.environ.get("KVS_MOMENTS", 25))
SEED = int(os.environ.get("KVS_SEED", random.randrange(1 << 32)))
PHASES = 5
PERMANENT_LEASE, PERMANENT_TTL_MS = 1 << 60, 86_400_000
MARKER = b"plaintext marker "


class Workload:
    """Writes that fail, for example during an election, are simply not part of the history."""

    def __init__(self, cluster, rng):
        self.cluster, self.rng = cluster, rng

    def send(self, method, path, body=None):
        status, text = self.rng.choice(self.cluster.running()).http(method, "/api/v1" + path, body)
        assert status not in (400, 401, 403, 500), (method, path, status, text)

    def key(self):
        return self.rng.choice(["a/", "b/", "ns/"]) + str(self.rng.randrange(12))

    def value(self):
        return MARKER + self.rng.randbytes(self.rng.randrange(40))

    def put(self):
        self.send("PUT", f"/kv/{self.key()}", self.rng.choice([self.value(), self.value(), b""]))

    def put_binary_key(self):
        self.send("PUT", f"/kv/%FF%00{self.rng.randrange(3)}", self.value())

    def put_with_ttl(self):
        ttl = self.rng.choice(["100ms", "300ms", "1h"])
        self.send("PUT", f"/kv/a/{self.rng.randrange(12)}?ttl={ttl}", self.value())

    def put_with_lease(self):
        lease = self.rng.randrange(1, 5)  # the same ids are granted again with other TTLs
        self.send("POST", "/leases", {"id": lease, "ttl": self.rng.choice(["300ms", "1h", "2h"])})
        for _ in range(self.rng.randrange(3)):
            self.send("PUT", f"/kv/b/{self.rng.randrange(12)}?lease={lease}", self.value())

    def revoke(self):
        self.send("DELETE", f"/leases/{self.rng.randrange(1, 5)}")

    def delete(self):
        self.send("DELETE", f"/kv/{self.key()}")

    def delete_prefix(self):
        self.send("DELETE", f"/kv?prefix={self.key()[:-1]}")

    def transaction(self):
        def operations(key):
            write = {"op": "put", "key": key, "value": base64.b64encode(self.value()).decode()}
            delete = {"op": "delete", "key": key}
            return self.rng.choice([[write], [write], [delete], [delete, write], [write, delete]])
        keys = sorted({self.key() for _ in range(4)})
        self.send("POST", "/txn", {"then": [op for key in keys for op in operations(key)]})

    def keep_value(self):
        key = self.rng.choice(["large", f"a/{self.rng.randrange(12)}"])
        self.send("POST", "/txn", {"then": [{"op": "put", "key": key, "keep_value": True, "ttl": "1h"}]})

    def keep_lease(self):
        self.send("POST", "/txn",
                  {"then": [{"op": "put", "key": self.key(), "text": "kept", "keep_lease": True}]})

    def put_large(self):
        size = self.rng.choice([MIB, MIB + 1, 2 * MIB, 2 * MIB + 7])
        self.send("PUT", "/kv/large", (self.value() * size)[:size])

    def run(self, steps):
        kinds = [self.put] * 4 + [self.transaction] * 3 + [self.put_with_lease] * 2 + [
            self.put_binary_key, self.put_with_ttl, self.revoke, self.delete, self.delete_prefix,
            self.keep_lease]
        large_at = self.rng.randrange(steps)
        for step in range(steps):
            if step == large_at:
                self.put_large()
            (self.keep_value if self.rng.randrange(30) == 0 else self.rng.choice(kinds))()


def time_text(ms, rng):
    zone = datetime.timezone(datetime.timedelta(minutes=rng.choice([0, 60, -210, 765])))
    moment = datetime.datetime.fromtimestamp(ms // 1000, zone).replace(microsecond=ms % 1000 * 1000)
    return moment.isoformat(timespec="milliseconds")


class History:
    """The chosen moments, each as (flags, keys)."""

    def __init__(self, cluster, rng):
        self.cluster, self.rng, self.moments, self.phases = cluster, rng, [], 0

    def begin(self):
        self.first = revision_of(self.cluster.leader())

    def times(self, node, last):
        """Returns the time of each revision with changes that a backup has."""
        times = {}
        with contextlib.closing(node.connect(node.http_port)) as connection:
            connection.request("GET", f"/api/v1/watch?from_revision={self.first + 1}&origin=true", None,
                               {"Accept": "application/x-ndjson", "Authorization": node.authorization})
            for line in map(json.loads, connection.getresponse()):
                if "time_ms" in line and not line.get("key", "").startswith("_kvstore/backup/"):
                    times[line["revision"]] = line["time_ms"]
                if last in times:
                    return times
        raise AssertionError(f"the watch ended with {line}")

    def end(self, agent, required=()):
        """Chooses the moments of a phase.  Then compacts, which keeps the later bases small."""
        node = self.cluster.leader()
        last = put(node, "end", b"")
        times = self.times(node, last)
        count = (MOMENTS * (self.phases + 1)) // PHASES - len(self.moments)
        self.phases += 1
        for number in range(count):
            is_required = number < len(required)
            if is_required or self.rng.randrange(2):
                revision = required[number] if is_required else self.rng.randint(self.first, last)
                flags = ["--revision", revision]
            else:
                near = self.rng.choice(list(times.values())) + self.rng.randint(-1, 1)
                ms = max(min(times.values()), min(near, times[last] - 1))
                revision = min(later for later in times if times[later] > ms) - 1
                flags = ["--until", time_text(ms, self.rng)]
            self.moments.append((flags, keys_at(node, revision)))
        # A new base may reach `last` before the changes do.
        agent.wait_until("the changes of the phase", lambda: any(
            period["first_revision"] <= self.first and period["last_revision"] >= last
            for period in agent.catalog()["periods"]))
        call(node, "POST", "/admin/compact", {"revision": last})


def record(cluster, make_agent, rng):
    """Runs the phases, and returns the moments."""
    work, history = Workload(cluster, rng), History(cluster, rng)
    call(cluster[0], "PUT", "/namespaces/ns%2F", {"keys_max": 2})
    work.run(20)
    with make_agent() as agent:
        agent.wait_saved()
        history.begin()
        call(cluster[0], "PUT", "/namespaces/ns%2F", {"keys_max": 100})  # the base has the old quota
        work.send("POST", "/leases", {"id": PERMANENT_LEASE, "ttl": f"{PERMANENT_TTL_MS}ms"})
        work.send("PUT", f"/kv/permanent?lease={PERMANENT_LEASE}", b"")
        work.run(80)
        history.end(agent)

        history.begin()
        work.run(30)
        agent.kill()
        work.run(30)
        agent.start()
        leader = cluster.leader()
        leader.kill()
        cluster.leader()
        work.run(30)
        leader.start()
        leader.wait_ready()
        history.end(agent)

    with make_agent("--base", "1s", "--base-min", "1s") as agent:
        history.begin()
        bases = len(agent.catalog()["bases"])
        while len(agent.catalog()["bases"]) < bases + 2:
            work.run(30)
        history.end(agent)

        bumped = revision_of(cluster[0]) + 1_000_000
        call(cluster[0], "POST", "/admin/bump-revision", {"revision": bumped})
        agent.wait_saved(bumped)
        history.begin()
        work.run(60)
        history.end(agent)

    with make_agent() as agent:
        history.begin()
        work.run(30)
        put_many(cluster[0], [f"many/{n}" for n in range(10_000)])
        deleted = call(cluster[0], "DELETE", "/kv?prefix=many/&atomic=true")["revision"]
        work.run(30)
        history.end(agent, required=[deleted])
    return history.moments


def check(destination, key, node, flags, expected):
    report = restore(destination, node, "--key-file", key, *flags)
    equal(report["keys"], len(expected))
    with running(node):
        same_keys(keys_at(node, report["new_revision"]), expected)
        in_namespace = [name for name in expected if name.startswith("ns/")]
        equal(call(node, "GET", "/namespaces/ns%2F")["keys"], len(in_namespace))
        if "permanent" in expected:
            equal(call(node, "GET", f"/leases/{PERMANENT_LEASE}")["ttl_ms"], PERMANENT_TTL_MS)
    return report


def assert_no_plaintext(folder):
    files = [path for path in folder.rglob("*") if path.is_file()]
    assert files and not [path for path in files if MARKER in path.read_bytes()]


def test_random():
    print(f"KVS_SEED={SEED} KVS_MOMENTS={MOMENTS}")
    rng, cluster = random.Random(SEED), Cluster(3, authorization=basic("root", "secret"))
    destination, key = cluster.dir / "backups", new_key(cluster.dir / "backup.key")
    password = cluster.dir / "password"
    password.touch(0o600)
    password.write_text("secret")
    for node in cluster.nodes:
        node.settings |= CALM | LIGHT | {"auth.required": True, "auth.hash_cost": 1,
                                         "auth.root_password_file": str(password)}

    def make_agent(*flags):
        return Agent(cluster, destination, "--key-file", key, "--user", "root",
                     "--password-file", password, *flags)

    with cluster:
        wait_for("level 7", lambda: cluster[0].status()["feature_level"] >= 7)
        moments = record(cluster, make_agent, rng)
        for node in cluster.running():
            node.stop()
        verified = client("backup", "verify", "--from", destination, "--key-file", key, "--restore")
        assert "compared its" in verified, verified

        node, started, reports = cluster.make_node("--bootstrap"), time.monotonic(), []
        node.settings |= LIGHT | {"encryption.restore_key": f"file:{key}", "encryption.key":
                                  f"file:{new_key(cluster.dir / 'master.key')}"}
        for number, (flags, expected) in enumerate(moments):
            node.settings["state.plugin"] = "storage-sqlite" if number % 4 == 3 else "storage-leveldb"
            try:
                reports.append(check(destination, key, node, flags, expected))
                if number % 5 == 0:
                    lines = client("backup", "export", "--from", destination, "--key-file", key, *flags)
                    same_keys(parse_items(lines.splitlines()), expected)
            except AssertionError as error:
                raise AssertionError(f"moment {number}: {flags}") from error
        assert_no_plaintext(node.data_dir)
        restore(destination, node, "--key-file", key, *moments[0][0])
        assert_no_plaintext(node.data_dir)
        equal(len(reports), MOMENTS)
        print(f"{len(reports)} moments are equal: {len({r['revision'] for r in reports})} revisions, "
              f"{len({r['base_revision'] for r in reports})} bases, "
              f"{sum(r['changes'] for r in reports)} replayed changes, "
              f"{time.monotonic() - started:.0f} s")
