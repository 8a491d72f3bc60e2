"""Goal: replicas that share their syncs lose no acknowledged write, and their journal is bounded.

Method: several keyspaces of a single node take writes at once, and the node is killed.  log-file
keeps unsynced writes in memory, so a kill loses them as a power failure would.
"""
import hashlib
import re
import secrets
import shutil
from concurrent.futures import ThreadPoolExecutor

from harness import MIB, SANITIZED, Cluster, equal, wait_for
from harness.api import ok, turn_auth_on
from harness.keyspaces import create, encrypted_node
from harness.programs import refused_start, salvage

NAMES = ["a", "b", "c", "d"]


def write_at_once(node, names, count, value_bytes):
    """Returns the digest of each value by its path."""
    def put(number):
        path = f"/keyspaces/{names[number % len(names)]}/kv/{secrets.token_hex(8)}"
        value = secrets.token_bytes(value_bytes)
        ok(node, "PUT", f"{path}?timeout=30s" if SANITIZED else path, value)
        return path, hashlib.sha256(value).digest()
    with ThreadPoolExecutor(12) as pool:
        return dict(pool.map(put, range(count)))


def check(node, written):
    for path, digest in written.items():
        equal((path, hashlib.sha256(ok(node, "GET", path + "?raw")).digest()), (path, digest))


def journal_bytes(node):
    return sum(file.stat().st_size for file in node.data_dir.glob("journal/*/*"))


def files_of(node):
    return {path: path.is_file() and hashlib.sha256(path.read_bytes()).digest()
            for path in node.data_dir.rglob("*") if path.name != "ballast"}


def create_all(node):
    for name in NAMES:
        create(node, name)


def with_writes(cluster):
    """Returns the node, with small writes in all keyspaces, and their digests."""
    create_all(cluster[0])
    return cluster[0], write_at_once(cluster[0], NAMES, 400, 100)


def test_a_kill_loses_nothing():
    with Cluster() as cluster:
        node, written = cluster[0], {}
        assert not (node.data_dir / "journal").exists()
        create_all(node)
        for count, value_bytes in [(400, 100), (8000, 24 << 10), (40, MIB), (400, 100)]:
            written |= write_at_once(node, NAMES, count, value_bytes)
            assert 0 < journal_bytes(node) <= 128 * MIB, journal_bytes(node)
            node.kill()
            node.restart()
        assert not list(node.data_dir.glob("journal/*/0000000001.log"))
        check(node, written)


def test_it_is_encrypted():
    with encrypted_node() as cluster:
        node, written = with_writes(cluster)
        node.kill()
        stored = b"".join(file.read_bytes() for file in node.data_dir.glob("journal/*/*"))
        assert len(stored.replace(b"\0", b"")) > 100 * 100
        assert not [path for path in written if path.rpartition("/")[2].encode() in stored]
        node.restart()
        check(node, written)

        turn_auth_on(cluster)
        create(node, "secured")
        node.stop()
        equal([file for file in files_of(node)
               if file.is_file() and file.name != "ballast" and b"$y$j" in file.read_bytes()], [])
        node.restart()
        ok(node, "PUT", "/keyspaces/secured/kv/k", "v")


def test_a_folder_that_comes_back_gets_its_writes():
    with Cluster() as cluster:
        node, written = with_writes(cluster)
        node.kill()
        [folder] = node.data_dir.glob("replicas/a.*")
        shutil.move(folder, cluster.dir / "away")
        node.restart()
        wait_for("the loss", lambda: "has no replica on this node" in node.log())
        write_at_once(node, NAMES[1:], 5000, 24 << 10)
        assert not list(node.data_dir.glob("journal/*/0000000001.log"))
        node.stop()
        shutil.move(cluster.dir / "away", folder)
        node.restart()
        check(node, written)


def test_its_loss_refuses_the_start():
    with Cluster() as cluster:
        node, written = with_writes(cluster)
        node.kill()
        shutil.move(node.data_dir / "journal", cluster.dir / "away")
        before = files_of(node)
        assert re.search("journal.* it was lost", refused_start(node))
        equal(files_of(node), before)
        shutil.move(cluster.dir / "away", node.data_dir / "journal")
        node.restart()
        check(node, written)


def test_its_damage_leaves_the_rest_for_a_salvage():
    with Cluster() as cluster:
        node, written = with_writes(cluster)
        node.restart()
        # The files are measured only now and then, and the elections still append to the journal.
        wait_for("the metric", lambda: (node.metric('kvstore_storage_bytes{part="log"}') or 0) > journal_bytes(node))
        node.stop()
        [segment] = node.data_dir.glob("journal/*/*.log")
        damaged = bytearray(segment.read_bytes())
        damaged[5000] ^= 1
        segment.write_bytes(damaged)

        def stores():
            return {path: digest for path, digest in files_of(node).items()
                    if path.relative_to(node.data_dir).parts[0] in ("log", "state", "replicas")}
        before = stores()
        assert "/journal: " in refused_start(node)
        equal(stores(), before)
        assert "lost in a: any writes after" in salvage(node, cluster.dir / "a", "a", code=1)
        salvage(node, cluster.dir / "b", "b", "--salvage-without-journal")
        shutil.rmtree(node.data_dir / "journal")
        assert "salvage" in refused_start(node)
        assert "lost in c: any writes after" in salvage(node, cluster.dir / "c", "c", code=1)
        for path in written:
            name, _, key = path.removeprefix("/keyspaces/").partition("/kv/")
            assert name == "d" or key.encode() in (cluster.dir / name).read_bytes(), path


def test_an_old_copy_refuses_the_start():
    for pattern in "journal", "replicas/d.*":
        with Cluster() as cluster:
            node = cluster[0]
            create_all(node)
            written = write_at_once(node, NAMES[2:], 200, 100)
            node.kill()
            [folder] = node.data_dir.glob(pattern)
            shutil.copytree(folder, cluster.dir / "old")
            for _ in range(2):
                node.restart()
                written |= write_at_once(node, NAMES, 200, 100)
                node.kill()
            shutil.move(folder, cluster.dir / "right")
            shutil.move(cluster.dir / "old", folder)
            refusal = refused_start(node)
            assert "an old copy" in refusal and "module=raft" not in refusal, refusal
            shutil.rmtree(folder)
            shutil.move(cluster.dir / "right", folder)
            node.restart()
            check(node, written)


def test_other_log_plugins_need_none():
    with Cluster(settings={"log.plugin": "storage-sqlite"}) as cluster:
        node, written = with_writes(cluster)
        node.kill()
        node.restart()
        check(node, written)
        assert not (node.data_dir / "journal").exists()
