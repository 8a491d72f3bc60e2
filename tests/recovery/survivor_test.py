"""Goal: recovery from a lost quorum keeps all writes in the survivor's log, with every log engine.

Method: kills all nodes of a real cluster, and follows docs/reference/recovery.md with one of them.
"""
import json
import time

from harness import Cluster, equal, prefix
from harness.programs import client, refused_start, run_server

KEYS = 100


def write_keys(node, count):
    for i in range(count):
        node.kv.Put(key=b"k/%d" % i, value=b"v")


def restored_keys(cluster):
    """Returns the number of keys in a new cluster that is created from the file `snapshot`."""
    new = cluster.make_node("--bootstrap")
    client(new, "snapshot", "restore", cluster.dir / "snapshot", "--data-dir", new.data_dir)
    new.start()
    new.wait_ready()
    return new.kv.Range(count_only=True, **prefix(b"k/")).count


def check_salvage(log_plugin):
    with Cluster(3, settings={"log.plugin": log_plugin}) as cluster:
        leader, followers = cluster.leader(), cluster.followers()
        write_keys(leader, KEYS - 1)
        # A follower that dies just after its acknowledgement has such an entry too: it is in the
        # log, but not known to be committed.
        for node in followers:
            node.pause()
        status, body = leader.http("PUT", "/api/v1/kv/k/last?timeout=1s", b"v")
        equal((status, json.loads(body)["error"]["committed"]), (504, "unknown"))
        for node in leader, *followers:
            node.kill()
        run_server(leader, "--salvage", cluster.dir / "snapshot", code=0)
        equal(restored_keys(cluster), KEYS)


def test_salvage_log_file():
    check_salvage("log-file")


def test_salvage_leveldb():
    check_salvage("storage-leveldb")


def test_salvage_sqlite():
    check_salvage("storage-sqlite")


def test_applied_writes_need_no_salvage():
    with Cluster(3) as cluster:
        survivor = cluster.followers()[0]
        write_keys(survivor, KEYS)
        time.sleep(2)  # many heartbeats, but less than the interval at which the state is synced
        for node in cluster.nodes:
            node.kill()
        survivor.start()
        client(survivor, "snapshot", "save", cluster.dir / "snapshot", "--consistency", "stale")
        equal(restored_keys(cluster), KEYS)


def test_a_crash_under_load_loses_no_revision_but_the_last():
    with Cluster(3) as cluster:
        leader, (survivor, other) = cluster.leader(), cluster.followers()
        other.kill()  # each write now waits for the survivor's log
        for _ in range(KEYS):
            write_keys(leader, 1)
            shown = survivor.kv.Range(key=b"k/0").header.revision
        write_keys(leader, 1)
        for node in survivor, leader:
            node.kill()
        survivor.start()
        assert survivor.kv.Range(key=b"k/0", serializable=True).header.revision in (shown, shown + 1)


def test_a_node_that_was_salvaged_in_place_never_rejoins():
    with Cluster(2) as cluster:
        node = cluster[0]
        write_keys(node, 1)
        node.kill()
        (node.data_dir / "SALVAGE").touch()
        assert "--salvage FILE --salvage-in-place" in refused_start(node)
        (node.data_dir / "SALVAGE").unlink()
        run_server(node, "--salvage", cluster.dir / "snapshot", "--salvage-in-place", code=0)
        assert "cannot rejoin its cluster" in refused_start(node)
        run_server(node, "--salvage", cluster.dir / "again", "--salvage-in-place", code=0)
        equal(restored_keys(cluster), 1)
