"""Goal: deleting the keys frees a full disk, however many keyspaces share it.  Only the keyspaces
that have filled it lose their history.

Method: a node on a small tmpfs.
"""
import itertools
import os
import time
from concurrent.futures import ThreadPoolExecutor

from harness import MIB, Cluster, equal, wait_for
from harness.api import ok, request
from harness.disks import fill_small_disk, small_disk, use_small_disk
from harness.keyspaces import create, encrypted_node
from harness.programs import client

NAMES = [f"ks{number}" for number in range(16)]


def check_deletes_free_the_disk(cluster):
    """Each keyspace has less data than a single store would reclaim.  The node needs the space of
    both their logs and their values."""
    node = cluster[0]
    use_small_disk(node)
    with cluster, ThreadPoolExecutor(len(NAMES)) as pool:
        for name in NAMES:
            create(node, name)
            for number in range(12):
                ok(node, "PUT", f"/keyspaces/{name}/kv/k{number}", os.urandom(MIB // 2))
        fill_small_disk(node, 180)
        wait_for("the shortage", lambda: node.log().count("low disk space") > len(NAMES))
        list(pool.map(lambda name: client(node, "--keyspace", name, "delete", "--prefix", "k"), NAMES))
        wait_for("puts", lambda: all(request(node, "PUT", f"/keyspaces/{name}/kv/k", "v")[0] < 300 for name in NAMES))


def test_default_engines():
    check_deletes_free_the_disk(Cluster())


def test_sqlite():
    check_deletes_free_the_disk(Cluster(engine="sqlite", settings={"log.plugin": "storage-sqlite"}))


def test_encrypted():
    check_deletes_free_the_disk(encrypted_node())


def put(node, name, key):
    return request(node, "PUT", f"/keyspaces/{name}/kv/{key}", os.urandom(MIB // 2))[0] < 300


def test_batches_of_deletes_with_sqlite():
    """SQLite copies deleted values to the history, and a batch cannot be split."""
    cluster = Cluster(engine="sqlite")
    node = cluster[0]
    use_small_disk(node)
    with cluster, ThreadPoolExecutor(len(NAMES)) as pool:
        for name in NAMES:
            create(node, name)
        deletes = []

        def add_a_key():
            deletes.append({"op": "delete", "key": f"k{len(deletes)}"})
            return all(put(node, name, deletes[-1]["key"]) for name in NAMES)

        def delete_all(name):
            return request(node, "POST", f"/keyspaces/{name}/batch", {"operations": deletes})

        while add_a_key():
            while add_a_key():
                pass
            time.sleep(6)  # the next compaction of the logs may make room for more
        for status, _, body in pool.map(delete_all, NAMES):
            assert status in (200, 207), body  # a delete that has timed out still takes effect
        wait_for("puts", lambda: all(put(node, name, "k") for name in NAMES))


def is_compacted(node, name, revision):
    return request(node, "GET", f"/keyspaces/{name}/kv?prefix=small&revision={revision}")[0] == 410


def test_a_bystander_keeps_its_history():
    cluster = Cluster(2)
    leader, follower = cluster.nodes
    use_small_disk(follower)
    with cluster:
        for name in "flood", "quiet":
            create(leader, name, nodes=[leader.name, follower.name], history_keep="until_compacted")
        first = ok(leader, "PUT", "/keyspaces/quiet/kv/small", "v")["revision"]
        assert all(put(leader, "quiet", "k") for _ in range(40))
        fill_small_disk(follower, 450)
        oldest = ok(leader, "PUT", "/keyspaces/flood/kv/k", "v")["revision"]
        numbers = itertools.count()

        def flood():
            while put(leader, "flood", f"k{next(numbers) * 9 // 10}"):
                pass
            return is_compacted(leader, "flood", oldest)

        wait_for("the flood to lose its history", flood)
        wait_for("a lasting shortage", lambda: flood() and not put(leader, "quiet", "k"))
        ok(leader, "DELETE", "/keyspaces/quiet/kv/small")
        assert not is_compacted(leader, "quiet", first)
        client(leader, "--keyspace=flood", "delete", "--prefix", "k")
        wait_for("puts", lambda: put(leader, "quiet", "k"))
        equal(ok(leader, "GET", f"/keyspaces/quiet/kv/small?raw&revision={first}"), b"v")


def test_all_make_room_for_another_program():
    cluster = Cluster()
    node = cluster[0]
    use_small_disk(node)
    with cluster:
        for name in "a", "b":
            create(node, name)
            assert all(put(node, name, "k") for _ in range(20))
        fill_small_disk(node, 150)
        wait_for("the compactions", lambda: is_compacted(node, "a", 2) and is_compacted(node, "b", 2))


def test_a_long_log_is_not_copied():
    with Cluster(2) as cluster:
        old, new = cluster.nodes
        create(old, "events", nodes=[old.name], history_bytes_max=MIB)
        assert all(put(old, "events", "k") for _ in range(80))
        wait_for("the log to be compacted", lambda: "kvstore_raft_first_index{keyspace=\"events\"} 2" in client(old, "metrics"))
        client(old, "keyspace", "move", "events", old.name, new.name, "--wait")
        stored = sum(len(file.read_bytes().rstrip(b"\0")) for file in new.data_dir.glob("replicas/*/log/*/*"))
        assert stored < MIB, stored


def test_a_staged_restore_spares_the_reserve():
    cluster = Cluster()
    node, file = cluster[0], cluster.dir / "snapshot"
    use_small_disk(node)
    with cluster:
        assert all(put(node, "default", number) for number in range(100))
        client(node, "snapshot", "save", file)
        restore = "snapshot", "restore", file, "--data-dir", small_disk(node), "--as-keyspace=copy"
        (small_disk(node) / "ballast").unlink()
        filler = fill_small_disk(node, 295)
        assert "reserve of 256 MiB" in client(node, *restore, code=5)
        filler.unlink()
        client(node, *restore)
