"""Goal: the verification finds damage on the disk, although reads are served from a cache.

Method: flips a bit in the image of a loop device, below the kernel's cache.  It needs root.
"""
import contextlib
import ctypes
import fcntl
import mmap
import os
import subprocess
import sys

from damage import await_log
from harness import MIB, VERIFIES_OFTEN, Cluster, equal, wait_for
from harness.api import ok
from harness.keyspaces import encrypted_node

VERIFIES = VERIFIES_OFTEN | {"integrity.mode": "verify"}
CLONE_NEWNS = 0x20000
FIBMAP = 1  # maps a block of a file to one of its device


@contextlib.contextmanager
def on_a_loop_device(cluster):
    """Yields the running node, and the content of its disk."""
    if not os.access("/dev/loop-control", os.W_OK) or ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0:
        print("skipped: needs root and loop devices")
        sys.exit(77)
    node, image, disk = cluster[0], cluster.dir / "image", cluster.dir / "disk"
    node.data_dir = disk / "data"
    node.settings |= VERIFIES
    subprocess.check_call(["mount", "--make-rprivate", "/"])
    subprocess.check_call(["/sbin/mkfs.ext4", "-q", image, "512M"])
    subprocess.check_call(["mount", "--mkdir", "-o", "loop", image, disk])
    with cluster, open(image, "r+b") as file, mmap.mmap(file.fileno(), 0) as content:
        try:
            yield node, content
        finally:
            subprocess.check_call(["umount", "--lazy", disk])


def flip_on_the_disk(disk, path, offset):
    """Only the disk changes: readers of the file still get the cached bytes."""
    with open(path, "rb") as file:
        os.fsync(file.fileno())
        os.pread(file.fileno(), 1, offset)
        block_bytes = os.statvfs(path).f_bsize
        block = ctypes.c_int(offset // block_bytes)
        fcntl.ioctl(file, FIBMAP, block)
    disk[block.value * block_bytes + offset % block_bytes] ^= 1


def check_found(cluster, pattern, value_bytes=100, offset=None):
    """Damages the value, or the byte at `offset`, in the largest file that matches."""
    value = os.urandom(value_bytes)
    with on_a_loop_device(cluster) as (node, disk):
        ok(node, "PUT", "/kv/key", value)
        node.restart()  # the engine empties its write-ahead file
        equal(ok(node, "GET", "/kv/key?raw"), value)
        ok(node, "PUT", "/kv/later", os.urandom(MIB // 16))  # an append would rewrite the first page
        wait_for("a pass", lambda: node.status()["verified_time_ms"])
        path = max(node.data_dir.glob(pattern), key=os.path.getsize)
        content = wait_for("the content", path.read_bytes)
        flip_on_the_disk(disk, path, content.index(value[value_bytes // 2:][:16]) if offset is None else offset % len(content))
        await_log(node, "is damaged")


def with_engine(name):
    return Cluster(settings={"storage.plugin": f"storage-{name}"})


def test_a_cached_value():
    check_found(Cluster(), "state/*/*.val", MIB // 2)


def test_an_encrypted_value():
    check_found(encrypted_node(), "state/*/*.val", MIB // 2, offset=MIB // 4)


def test_a_cached_block_and_the_index_of_a_table():
    check_found(Cluster(), "state/*/*.ldb")
    check_found(Cluster(), "state/*/*.ldb", offset=-55)  # the index precedes a footer of 48 bytes


def test_files_that_leveldb_reads_only_at_a_start():
    check_found(Cluster(), "state/*/MANIFEST-*", offset=10)
    check_found(Cluster(), "state/*/CURRENT", offset=10)
    check_found(with_engine("leveldb"), "log/*/*.log", offset=10)


def test_deleted_files_that_are_still_open():
    sqlite = {"storage.plugin": "storage-sqlite"}
    for engine, pattern in [({}, "state/*/*.ldb"), ({}, "state/*/MANIFEST-*"), ({}, "state/*/*.log"),
                            (sqlite, "state/*/state.db"), (sqlite, "log/*/log.db-wal")]:
        with Cluster(settings=VERIFIES | engine) as cluster:
            node = cluster[0]
            ok(node, "PUT", "/kv/key", "value")
            node.restart()
            next(node.data_dir.glob(pattern)).unlink()
            wait_for("the report", lambda at=node: "is damaged" in at.log() or "were deleted" in at.log())


def test_cached_pages_of_sqlite():
    for pattern in "state/*/state.db", "log/*/log.db":
        check_found(with_engine("sqlite"), pattern, MIB // 2)
