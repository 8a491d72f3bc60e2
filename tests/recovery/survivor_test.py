"""Goal: recovery from a lost quorum keeps all writes in the survivor's log, with every log engine.

Method: kills all nodes of a real cluster, and follows docs/reference/recovery.md with one of them.
"""
import json
import shutil
import subprocess
import time

from harness import CLIENT, TIMEOUT, Cluster, equal, prefix, wait_for

KEYS = 100


def client(*arguments):
    subprocess.run([CLIENT, *arguments], check=True, timeout=TIMEOUT,
                   stdout=subprocess.DEVNULL)


def write_keys(node, count):
    for i in range(count):
        node.kv.Put(key=b"k/%d" % i, value=b"v")


def restored_keys(cluster, survivor):
    """Returns the number of keys in a new cluster that is created from the running survivor."""
    file, new = cluster.dir / "survivor.snapshot", cluster.make_node("--bootstrap")
    client("--server", f"127.0.0.1:{survivor.http_port}", "snapshot", "save", file,
           "--consistency", "stale")
    client("snapshot", "restore", file, "--data-dir", new.data_dir)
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
        (leader.data_dir / "SALVAGE").touch()
        leader.start()
        equal(restored_keys(cluster, leader), KEYS)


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
        equal(restored_keys(cluster, survivor), KEYS)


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


def test_salvaged_node_never_rejoins():
    def check_refused(text):
        done = subprocess.run(list(map(str, node.command())), capture_output=True, text=True,
                              timeout=TIMEOUT)
        assert done.returncode != 0 and text in done.stderr, done

    with Cluster(2) as cluster:
        node, other = cluster.nodes
        write_keys(node, 1)
        node.kill()
        (node.data_dir / "SALVAGE").touch()
        node.start()
        node.stop()
        node.start()
        wait_for("the loss of the leader", lambda: other.status()["leader"] is None)
        equal(other.http("PUT", "/api/v1/kv/k?timeout=3s", b"v")[0], 503)
        node.stop()
        (node.data_dir / "SALVAGE").unlink()
        check_refused("was started with the file SALVAGE")

        shutil.rmtree(node.data_dir)
        node.data_dir.mkdir()
        (node.data_dir / "SALVAGE").touch()
        check_refused("no data of a cluster to salvage")
