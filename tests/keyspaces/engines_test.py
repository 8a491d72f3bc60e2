"""Goal: nodes change their storage engines by configuration and restart, and a refusal loses nothing.

Method: real servers with keyspaces and encryption.  tests/releases kills conversions.
"""
import json
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from harness.disks import small_disk, with_small_disks
from harness import BUILD, MIB, ROOT, TIMEOUT, Cluster, equal, wait_for
from journal_test import NAMES, check, files_of, refused_start, with_writes, write_at_once
from harness.api import ok
from harness.keyspaces import await_agreement, encrypted_node

LMDB, MEMORY = (BUILD / f"tests/plugins/storage-{name}.so" for name in ("lmdb", "memory"))
DEFAULTS = ("log-file", "storage-leveldb")
SQLITE = ("storage-sqlite", "storage-sqlite")
TOUR = [SQLITE, ("storage-lmdb", "storage-lmdb"), ("storage-leveldb", "storage-leveldb"), DEFAULTS,
        ("log-file", "storage-sqlite"), DEFAULTS]


def choose(node, engines):
    node.settings |= {"log.plugin": str(engines[0]), "state.plugin": str(engines[1])}


def run(node, *flags, code=0):
    done = subprocess.run([*map(str, node.command()), *flags], capture_output=True, text=True,
                          timeout=TIMEOUT, check=False)
    assert done.returncode == code, done
    return done.stderr


def check_tour(size):
    with encrypted_node(size) as cluster:
        plugins = cluster.dir / "plugins"
        plugins.mkdir()
        for file in LMDB, *BUILD.glob("lib/kvstore/plugins/*.so"):
            (plugins / file.name).symlink_to(file.resolve())
        first, written = with_writes(cluster)
        written |= write_at_once(first, ["default", "a"], 4, 3 * MIB)
        revision = ok(first, "PUT", "/keyspaces/b/kv/k", "a secret of the past")["revision"]
        ok(first, "DELETE", "/keyspaces/b/kv/k")
        for engines in TOUR:
            for node in cluster.nodes:
                identity = node.status()["node"]["id"]
                written |= write_at_once(node, ["default", *NAMES], 50, 1000)
                node.kill()  # only the journal has the last writes
                choose(node, engines)
                node.settings["plugin_dir"] = str(plugins)
                node.restart()
                equal(node.status()["node"]["id"], identity)
                recorded = json.loads((node.data_dir / "node.json").read_text())
                equal(tuple(recorded[f"{role}_plugin"].rpartition(".")[2] for role in ("log", "state")), engines)
                equal((node.data_dir / "journal").exists(), engines[0] == "log-file")
                equal([*node.data_dir.glob("converting"), *node.data_dir.glob("replicas/*/converting")], [])
                for name in "default", *NAMES:
                    await_agreement(node, name)
            check(first, written)
            equal(ok(first, "GET", f"/keyspaces/b/kv/k?raw&revision={revision}"), b"a secret of the past")
        first.stop()
        assert not [file for file in first.data_dir.glob("replicas/b.*/**/*")
                    if file.is_file() and b"a secret" in file.read_bytes()]


def test_one_node_goes_through_all():
    check_tour(1)


def test_three_nodes_go_through_all():
    check_tour(3)


def test_a_refusal_changes_no_file():
    with Cluster() as cluster:
        def refuses(message, *flags, code=1):
            before = files_of(node)
            said = run(node, *flags, code=code)
            assert message in said, said
            equal(files_of(node), before)

        node, written = with_writes(cluster)
        node.kill()
        choose(node, SQLITE)
        refuses("the next start will convert the state", "--check-config", code=0)
        refuses("a start will fail", "--check-config", "--set=convert_storage=false")
        refuses("set convert_storage=true", "--set=convert_storage=false")
        refuses("", f"--salvage={cluster.dir}/snapshot", code=0)

        [folder], away = node.data_dir.glob("replicas/c.*"), cluster.dir / "away"
        folder.rename(away)
        refuses("the replica of 'c' is lost", "--detailed-exit-code")  # it may come back
        away.rename(folder)
        (folder / "log").rename(away)
        (folder / "log").symlink_to(away)
        refuses("is a mount point or a symbolic link")
        (folder / "log").unlink()
        away.rename(folder / "log")

        choose(node, (LMDB, LMDB))
        node.restart()
        check(node, written)
        node.stop()
        choose(node, DEFAULTS)
        refuses("put the old plugin into", code=2)
        del node.settings["log.plugin"], node.settings["state.plugin"]
        refuses("cannot be opened with")


def test_a_plugin_that_forgets_is_noticed():
    with Cluster() as cluster:
        node, written = with_writes(cluster)
        node.kill()
        choose(node, ("storage-sqlite", MEMORY))
        assert "has not kept an exact copy of the state" in run(node, "--detailed-exit-code", code=4)
        assert "\nRestartPreventExitStatus=4\n" in (ROOT / "deploy/kvstore-server.service").read_text()
        equal(list(node.data_dir.rglob("converting")), [])
        choose(node, DEFAULTS)
        node.restart()
        check(node, written)


def test_a_damaged_journal_is_noticed_before_the_state_is_converted():
    with Cluster() as cluster:
        node, _ = with_writes(cluster)
        node.stop()
        [segment] = node.data_dir.glob("journal/*/*.log")
        damaged = bytearray(segment.read_bytes())
        damaged[5000] ^= 1
        segment.write_bytes(damaged)
        choose(node, ("log-file", "storage-sqlite"))
        assert "/journal: " in refused_start(node)
        assert "sqlite" not in (node.data_dir / "node.json").read_text()


def interrupt(node, signal, file):
    """Converts to SQLite, and sends the signal when the server opens this file."""
    choose(node, SQLITE)
    return subprocess.run(["strace", "-o", "/dev/null", "-P", node.data_dir / file, "-e", f"inject=openat:signal={signal}",
                           "-E", "LSAN_OPTIONS=detect_leaks=0",  # LeakSanitizer cannot run under ptrace
                           *map(str, node.command())], capture_output=True, text=True, timeout=TIMEOUT, check=False)


def test_a_signal_cancels_it():
    with Cluster() as cluster:
        node, written = with_writes(cluster)
        node.stop()
        done = interrupt(node, "INT", "converting/VERIFIED.tmp")
        assert done.returncode == 0 and "told to stop" in done.stderr, done
        equal(list(node.data_dir.rglob("converting")), [])
        choose(node, DEFAULTS)
        node.settings["convert_storage"] = False
        node.restart()
        check(node, written)


def test_the_copies_of_an_earlier_node_replace_nothing():
    with Cluster() as cluster:
        node = cluster[0]
        node.stop()
        interrupt(node, "KILL", "node.json.tmp")
        assert (node.data_dir / "converting/VERIFIED").exists()
        for store in "log", "state":
            shutil.rmtree(node.data_dir / store)
        (node.data_dir / "node.json").unlink()
        node.restart()
        written = write_at_once(node, ["default"], 10, 100)
        node.restart()
        check(node, written)


def test_a_copy_that_outgrows_the_disk_is_deleted():
    with Cluster() as cluster:
        node, small = cluster[0], cluster.dir / "small"
        for number in range(300):
            ok(node, "PUT", f"/kv/{number}", bytes(MIB // 2))  # LevelDB compresses these
        node.stop()
        (node.data_dir / "ballast").unlink(missing_ok=True)
        used = sum(file.stat().st_blocks * 512 for file in node.data_dir.rglob("*"))
        command, original, node.data_dir = node.command, node.data_dir, small
        script = f"""
            convert() {{ "$@" --set=state.plugin=storage-sqlite || test $? = 1; }}
            cp -a {original}/. {small}
            convert "$@" --set=limits.disk_reserve_bytes=330MiB
            diff -r {original} {small}
            convert "$@"
            test ! -e {small}/converting
            exec "$@"
        """
        node.command = lambda: [*with_small_disks(used + 330 * MIB, small), "sh", "-ec", script, "-", *command()]
        node.restart()
        assert "the copy needs about" in node.log() and "the copy needs more space" in node.log()
        equal(ok(node, "GET", "/kv/299?raw"), bytes(MIB // 2))


def test_sqlite_needs_little_space_to_release_pages():
    with Cluster(engine="sqlite", settings={"limits.disk_reserve_bytes": 32 * MIB}) as cluster, ThreadPoolExecutor() as pool:
        node = cluster[0]
        node.stop()
        command = node.command
        node.command = lambda: [*with_small_disks("300m,mode=700", node.data_dir), *command()]
        node.restart()
        [database] = small_disk(node).glob("state/*/state.db")
        for number in range(96):
            ok(node, "PUT", f"/kv/{number}", bytes(MIB - 1000))
            if number % 16 == 15:
                ok(node, "POST", "/admin/snapshot")
        for number in range(48):  # the later values must move to these pages
            revision = ok(node, "DELETE", f"/kv/{number}")["revision"]
        ok(node, "POST", "/admin/snapshot")
        ok(node, "POST", "/admin/compact", {"revision": revision})

        def has_shrunk():
            ok(node, "PUT", "/kv/k", "v")
            ok(node, "POST", "/admin/snapshot")
            return database.stat().st_size < 80 * MIB
        shrunk, wal_bytes = pool.submit(wait_for, "a smaller database", has_shrunk), 0
        while not shrunk.done():
            wal_bytes = max(wal_bytes, database.with_name("state.db-wal").stat().st_size)
            time.sleep(0.002)
        shrunk.result()
        assert wal_bytes < 20 * MIB, wal_bytes  # its share of the free space, and one step
