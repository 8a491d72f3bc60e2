"""Goal: a target that could not protect the data, or not accept puts, is refused while the source still works.

Method: real clusters with quotas, alarms, a small disk and an open Raft port.
"""
import os
from pathlib import Path

from copy_test import FAST_LOGINS
from harness import MIB, Cluster, Etcd, equal, wait_for
from mirrors import (Mirror, as_root, await_copy, copy_once, create, keys, mirror, ok, put, request, status,
                     turn_auth_on)
from refusals_test import refused
from upkeep_test import limit_disk


def refused_switch(reason, source, target, *flags):
    output = mirror("switch", source, target, *flags, code=5)
    assert "cannot take over" in output and reason in output, output
    equal(status(source)["role"], "primary")


def test_an_open_raft_port():
    with Cluster(settings=FAST_LOGINS) as source, Cluster(settings=FAST_LOGINS) as target:
        turn_auth_on(source)
        flags = [*as_root(source, "from", "secret"), *as_root(target, "to", "secret")]
        refused("Raft port", "run", source, target, *flags)
        mirror("rejoin", source, target, "--force", f"--output={target.dir}/lost", *flags)
        refused("Raft port", "run", source, target, *flags)
        with Mirror(source, target, "--allow-open-raft-port", *flags) as running:
            running.await_log("copying changes")
        assert "can bypass auth" in mirror("switch", source, target, *flags)


def test_auth_that_is_turned_on_later_warns_of_the_raft_port():
    with Cluster(settings=FAST_LOGINS) as source, Cluster(settings=FAST_LOGINS) as target:
        copy_once(source, target)
        turn_auth_on(source)
        with Mirror(source, target, *as_root(source, "from", "secret"), *as_root(target, "to", "secret")) as running:
            running.await_log("can bypass auth")
        equal(request(target[0], "GET", "/kv/k")[0], 401)


def test_the_quota_of_a_keyspace():
    with Cluster() as source, Cluster() as target:
        create(target[0], "copy", replicas=1, keys_max=2)
        with Mirror(source, target, "--to-keyspace=copy"):
            await_copy(source, target, "copy")
        for key in "abc":
            put(source, key)
        refused_switch("quota of keys", source, target, "--to-keyspace=copy")
        assert "refuses puts" in mirror("promote", None, target, "--to-keyspace=copy", "--yes")


def test_the_quota_of_a_node():
    target = Cluster(3, compatibility="etcd", settings={"limits.quota_bytes": 100 * MIB})
    target[2].settings["limits.quota_bytes"] = 3 * MIB + 10_000
    with Etcd() as etcd, target:
        for key in b"a", b"b", b"c":
            etcd.kv.Put(key=key, value=os.urandom(MIB))
        copy_once(etcd, target)
        refused("limits.quota_bytes", "switch", etcd, target)


def fill_disk(node):
    """Returns the file that fills it."""
    filler = Path(f"/proc/{node.process.pid}/root{node.data_dir}/filler")
    with filler.open("wb") as file:
        disk = os.fstatvfs(file.fileno())
        os.posix_fallocate(file.fileno(), 0, disk.f_bavail * disk.f_frsize - 50 * MIB)
    wait_for("the shortage", lambda: "low disk space" in node.log())
    return filler


def test_a_full_disk_follows_deletes():
    target = Cluster()
    limit_disk(target[0], 600)
    with Cluster() as source, target:
        for key in "a", "b", "c", "_kvstore/backup/agent":
            put(source, key)
        copy_once(source, target)
        filler = fill_disk(target[0])
        put(source, "_kvstore/backup/agent")
        ok(source[0], "DELETE", "/kv/a")
        with Mirror(source, target):
            await_copy(source, target)
        ok(source[0], "DELETE", "/kv/b")
        put(source, "d")
        with Mirror(source, target) as running:
            running.await_log("nearly full")
            equal(keys(target), ["_kvstore/backup/agent", "c"])
            filler.unlink()
            await_copy(source, target)


def test_a_full_disk():
    target = Cluster()
    limit_disk(target[0], 600)
    with Cluster() as source, target:
        copy_once(source, target)
        filler = fill_disk(target[0])
        refused_switch("nearly full", source, target)
        filler.unlink()
        wait_for("the space", lambda: "disk space recovered" in target[0].log())
        mirror("switch", source, target)
        put(target, "k")
