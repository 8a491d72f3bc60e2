"""Goal: a new base from etcd never destroys the only copy of a write.

Method: restores the real etcd of $ETCD with $ETCDUTL, by default etcdctl.
"""
import base64
import os
import re
import shutil
import subprocess

from etcd_faults_test import RestartingEtcd
from harness import TIMEOUT, Cluster, Etcd, equal
from mirrors import CLIENT, Mirror, await_copy, await_equal, command, copy_once, keys, mirror, rolled_back, status

FAST = ["--heartbeat-interval=10", "--election-timeout=50"]


def put_and_compact(etcd, count=2):
    revisions = [etcd.kv.Put(key=b"later").header.revision for _ in range(count)]
    etcd.kv.Compact(revision=revisions[-1], physical=True)
    return revisions[-1]


def back_up(etcd):
    """Returns the revision of the backup.  The keys that start with z are beyond any sample."""
    etcd.kv.Txn(success=[{"request_put": {"key": b"k%d" % number}} for number in range(100)])
    etcd.kv.Put(key=b"z")
    revision = put_and_compact(etcd)
    etcd.etcdctl("snapshot", "save", str(etcd.dir / "backup"))
    return revision


def restore(etcd, revision, bump):
    etcd.kill()
    shutil.rmtree(etcd.data_dir)
    tool = [os.environ.get("ETCDUTL", "etcdctl"), "snapshot", "restore", etcd.dir / "backup"]
    tool += [flag for flag in etcd.command() if flag.startswith(("--name", "--data-dir", "--initial"))]
    can_bump = b"--bump-revision" in subprocess.check_output([*tool, "--help"], stderr=subprocess.STDOUT)
    flags = [f"--bump-revision={bump}", "--mark-compacted"] if can_bump and bump else []
    subprocess.run(tool + flags, check=True, capture_output=True)
    if not can_bump:  # etcd also starts at its compacted revision
        file = etcd.data_dir / "member/snap/db"
        old, new = (b"CompactRev" + number.to_bytes(8, "big") for number in (revision, revision + bump))
        file.write_bytes(file.read_bytes().replace(old, new))
    etcd.restart()


def test_a_bump_under_a_running_mirror():
    with RestartingEtcd(*FAST) as etcd, Cluster() as target:
        revision = back_up(etcd)
        with subprocess.Popen(command("run", etcd, target), stderr=subprocess.DEVNULL) as running:
            try:
                for number in range(20):
                    etcd.kv.Put(key=b"z%d" % number)
                await_copy(etcd, target)
                restore(etcd, revision, 1_000_000_000)
                equal(running.wait(TIMEOUT), 5)
            finally:
                running.kill()
        put_and_compact(etcd)
        assert "mirror_diverged" in mirror("run", etcd, target, "--format=json", code=5)
        equal((len(keys(target)), status(target)["report"]["diverged"]), (122, True))
        copy_once(etcd, target, "--force")
        equal(len(keys(target)), 102)
        put_and_compact(etcd)  # the old bump is no reason to refuse
        copy_once(etcd, target, f"--keep-dir={target.dir}")


def test_small_bumps_that_later_writes_cover():
    for bump, flags in (0, []), (3, ["--prefix=z"]), (1000, ["--force"]):
        with RestartingEtcd(*FAST) as etcd, Cluster() as target:
            revision = back_up(etcd)
            with Mirror(etcd, target, *flags) as running:
                running.await_log("copying changes")
                etcd.kv.Put(key=b"z-lost")
                await_copy(etcd, target)
            restore(etcd, revision, bump)
            put_and_compact(etcd, 5)
            if "--force" in flags:
                copy_once(etcd, target, *flags)
            else:
                assert "restored" in mirror("run", etcd, target, *flags, code=5)
            equal("z-lost" in keys(target), "--force" not in flags)


def test_a_restore_that_lost_nothing():
    with RestartingEtcd(*FAST) as etcd, Cluster() as target:
        copy_once(etcd, target)
        for _ in range(50):
            etcd.kv.Put(key=b"k")
        copy_once(etcd, target)
        etcd.etcdctl("snapshot", "save", str(etcd.dir / "backup"))
        restore(etcd, 0, 0)
        etcd.kv.Put(key=b"k")
        copy_once(etcd, target)
        put_and_compact(etcd)
        copy_once(etcd, target)


def test_old_disks_that_lack_an_update_or_a_deletion():
    for call, compacts in ("Put", True), ("DeleteRange", True), ("Put", False):
        with RestartingEtcd(*FAST) as etcd, Cluster() as target:
            back_up(etcd)
            with rolled_back(etcd):
                getattr(etcd.kv, call)(key=b"z")
                etcd.kv.Put(key=b"y")
                copy_once(etcd, target)
            etcd.kv.DeleteRange(key=b"k99")
            etcd.kv.Put(key=b"y")
            if compacts:
                put_and_compact(etcd)
            assert ("'z'" if compacts else "'k99'") in mirror("run", etcd, target, code=5)


def test_an_ordinary_compaction_keeps_the_old_state():
    with Etcd(*FAST) as etcd, Cluster() as target:
        back_up(etcd)
        copy_once(etcd, target)
        kept = []
        for number in range(4):
            etcd.kv.DeleteRange(key=b"k%d" % number)
            put_and_compact(etcd)
            with Mirror(etcd, target) as running:
                await_equal(etcd, target)
                kept += re.findall(r"is kept in (.*)", running.log())
        equal([os.path.exists(path) for path in kept], [False, True, True, True])
        assert b"99 keys" in subprocess.check_output([CLIENT, "snapshot", "restore", kept[-1],
                                                      f"--data-dir={target.dir}/restored"])
        shutil.rmtree(os.path.dirname(kept[-1]))


def test_an_encrypted_standby_and_a_state_that_cannot_be_kept():
    with Etcd(*FAST) as etcd:
        key = etcd.dir / "key"
        key.touch(0o600)
        key.write_bytes(base64.b64encode(os.urandom(32)))
        with Cluster(settings={"encryption.key": f"file:{key}"}) as target:
            etcd.kv.Put(key=b"confidential")
            copy_once(etcd, target)
            etcd.kv.DeleteRange(key=b"confidential")
            put_and_compact(etcd)
            assert "--key-file, or pass --allow-plaintext" in mirror("run", etcd, target, code=5)
            assert "cannot be kept" in mirror("run", etcd, target, f"--key-file={key}", f"--keep-dir={key}", code=5)
            equal(keys(target), ["confidential"])
            copy_once(etcd, target, f"--key-file={key}", f"--keep-dir={etcd.dir}/kept")
            [file] = etcd.dir.glob("kept/*/*")
            assert b"confidential" not in file.read_bytes()
            subprocess.check_output([CLIENT, "snapshot", "status", file, f"--key-file={key}"])
            put_and_compact(etcd)
            copy_once(etcd, target, "--force")
