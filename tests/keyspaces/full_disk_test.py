"""Goal: deleting the keys frees a full disk, however many keyspaces share it.

Method: 16 keyspaces on a small tmpfs each get less data than a single store would reclaim.  The disk
is then filled so far that the node needs the space of both their logs and their values.
"""
import os
from concurrent.futures import ThreadPoolExecutor

from harness import MIB, Cluster, wait_for
from spaces import client, create, fill_small_disk, ok, request, use_small_disk

NAMES = [f"ks{number}" for number in range(16)]


def check_deletes_free_the_disk(cluster):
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
