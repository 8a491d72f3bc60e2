"""Goal: a repair of `default` that is killed at any call that changes a file finishes at the next start.

Method: the same member of three is damaged again and again, and killed one call later each time.
The cases share the calls among them, so that they can run in parallel.
"""
import itertools
import json
import os
import shutil

from damage import await_health
from harness import MIB, Cluster, equal, spawn, wait_for
from harness.api import ok, request
from harness.disks import flip_a_bit
from harness.io_faults import with_io_faults
from harness.keyspaces import await_agreement, create

VALUE = os.urandom(MIB // 4)
SHARES = 4
# CI takes every fifth call.  `scripts/soak --only damage` takes all.
STEP = int(os.environ.get("KVS_KILL_STEP", 5))
LEFTOVERS = {"set-aside", "stand-in", "DAMAGED", "REPAIR", "old-data-1"}


def forget_earlier_damage(node):
    """A node is replaced only once a day."""
    identity = json.loads((node.data_dir / "node.json").read_text())
    identity.pop("damage_time_ms", None)
    identity.pop("crc32c", None)
    (node.data_dir / "node.json").write_text(json.dumps(identity))


def has_value(node, keyspace):
    status, _, body = request(node, "GET", f"/keyspaces/{keyspace}/kv/k?raw")
    assert status != 404 and (status != 200 or body == VALUE), (status, body[:200])
    return status == 200


def is_repaired(node):
    """Reading the value is also what finds a damaged one."""
    return has_value(node, "default") and has_value(node, "own") and not LEFTOVERS & set(os.listdir(node.data_dir)) \
        and "former_id" not in (node.data_dir / "node.json").read_text()


def check_kills(spoil, calls):
    cluster = Cluster(3)
    victim, other, _ = cluster.nodes
    faults = with_io_faults(victim)
    with cluster:
        create(other, "own", nodes=[victim.name])
        ok(victim, "PUT", "/keyspaces/own/kv/k", VALUE)
        ok(other, "PUT", "/kv/k", VALUE)
        for call in calls:
            await_agreement(other, "default")
            victim.stop()
            forget_earlier_damage(victim)
            spoil(victim)
            faults.changes_until_kill = call
            with open(victim.log_file, "a") as log:
                print("==== the kill comes at call", call, file=log, flush=True)
                victim.process = spawn(victim.command(), stdout=log, stderr=log)
            wait_for("the kill or the repair", lambda: victim.process.poll() is not None or is_repaired(victim))
            was_killed, faults.changes_until_kill = faults.changes_until_kill <= 0, 0
            if not was_killed:
                assert call > 50, call
                return print("the repair has fewer calls than", call)
            equal(victim.wait_exit(), -9)
            ok(other, "PUT", "/kv/later", "v")
            victim.start()
            wait_for("the repair", lambda: victim.check_running() or is_repaired(victim))
            await_health(other)
            wait_for("three voters", lambda: [one["role"] for one in other.status()["members"]] == ["voter"] * 3)


def check_replacement(share):
    check_kills(lambda node: shutil.rmtree(node.data_dir / "state"), itertools.count(1 + share * STEP, SHARES * STEP))


def test_a_replacement_1():
    check_replacement(0)


def test_a_replacement_2():
    check_replacement(1)


def test_a_replacement_3():
    check_replacement(2)


def test_a_replacement_4():
    check_replacement(3)


def test_a_mend():
    def spoil(node):
        assert flip_a_bit(node, "state/*/*.val", VALUE[1000:1064])
    check_kills(spoil, itertools.count(1, STEP))
