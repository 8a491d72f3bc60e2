"""Goal: a standby stays within its disks, and its lag and its reads of the source can be seen.

Method: real clusters.  Small disks are tmpfs mounts.
"""
import json
import os
import time

from harness.disks import with_small_disks
from harness import MIB, Cluster, Etcd, equal, wait_for
from mirrors import Mirror, await_copy, copy_once, mirror, ok, put, status
from switch_test import proxy


def await_compaction(cluster, revision):
    wait_for("the compaction", lambda: cluster[0].metric("kvstore_state_compacted_revision") == revision)


def test_compactions_pass_down_a_chain():
    settings = {"history.keep": "until_compacted"}
    with (Etcd() as etcd, Cluster(settings=settings) as first, Cluster(settings=settings) as last,
          Mirror(etcd, first)):
        await_copy(etcd, first)
        with Mirror(first, last):
            for kept in 7, 0:
                revision = [etcd.kv.Put(key=b"k").header.revision for _ in range(20)][-1] - kept
                await_copy(etcd, first)
                await_copy(first, last)
                etcd.kv.Compact(revision=revision)
                await_compaction(last, revision)


def test_the_lag_includes_that_of_the_source():
    with Cluster() as primary, Cluster() as first, Cluster() as last:
        copy_once(primary, first)
        with Mirror(first, last):
            await_copy(first, last)
            wait_for("the lag", lambda: status(last)["report"]["lag_ms"] > 3000)


def test_the_feed_is_audited_once():
    source = Cluster()
    source[0].settings["audit.file"] = str(file := source.dir / "audit")
    with source:
        for _ in range(3):
            ok(source[0], "POST", "/mirror/feed", {"from": {"revision": 1}})
        source[0].stop()
        equal([json.loads(line).get("do") for line in file.read_text().splitlines()].count("mirror.feed"), 1)


def fill(cluster, mib):
    for number in range(mib // 4):
        put(cluster, str(number), os.urandom(4 * MIB))


def test_a_stopped_base_leaves_no_upload():
    uploads = []

    def on_request(*point):
        if point == ("upload", "after"):
            uploads.append(point)
            time.sleep(0.5)
    with Cluster() as source, Cluster() as standby, proxy(standby[0], on_request) as address:
        fill(source, 40)
        with Mirror(source, address):
            wait_for("two uploads", lambda: len(uploads) >= 2)
        mirror("promote", None, standby, "--detach", "--yes")  # it serves no snapshot until then
        assert len(ok(standby[0], "GET", "/admin/snapshot")) < MIB


def limit_disk(node, mib):
    command = node.command
    node.command = lambda: [*with_small_disks(f"{mib}m,mode=700", node.data_dir), *command()]


def test_followers_without_room_refuse_a_base():
    standby = Cluster(3, settings={"limits.disk_reserve_bytes": 32 * MIB})
    for node in standby.nodes[1:]:
        limit_disk(node, 425)
    with Cluster() as source, standby:
        fill(source, 220)
        with Mirror(source, standby) as running:
            running.await_log("nearly full")
        for node in standby.nodes:
            node.check_running()
