"""Goal: a data directory of etcd is restored with every acknowledged write, or refused.

Method: kills a real etcd that postpones the commits of its database.
"""
import json
import shutil
from pathlib import Path

from contents import add_users, client, log_in, save
from harness import Etcd, equal, fails, wait_for

LATE_COMMITS = "--backend-batch-interval=1h"


def forms(etcd: Etcd) -> list[Path]:
    archive = shutil.make_archive(str(etcd.dir / "packed"), "zip", etcd.dir, etcd.data_dir.name)
    return [etcd.data_dir, etcd.data_dir / "member/snap/db", Path(archive)]


def check_refused(etcd: Etcd, source: Path, reason: str) -> None:
    done = client("snapshot", "restore", source, "--data-dir", etcd.dir / "new", ok=False)
    assert reason in done.stderr and "etcdctl snapshot save" in done.stderr, done
    assert not (etcd.dir / "new").exists()


def restored_keys(etcd: Etcd, source: Path) -> int:
    done = client("--format=json", "snapshot", "restore", source, "--force", "--data-dir", etcd.dir / "good")
    equal(done.stderr, "")
    return int(json.loads(done.stdout)["keys"])


def test_a_killed_etcd_is_refused_until_it_has_run_again() -> None:
    with Etcd(LATE_COMMITS) as etcd:
        etcd.maintenance.Defragment()  # commits
        for number in range(20):
            etcd.kv.Put(key=b"%d" % number)
        etcd.kill()
        for source in forms(etcd):
            check_refused(etcd, source, "not stopped cleanly")
        assert "cleanly" in client("snapshot", "convert", "--to=etcd", etcd.data_dir, "-", ok=False).stderr
        for spare in etcd.data_dir.glob("member/wal/*.tmp"):
            spare.unlink()  # as a backup program may
        check_refused(etcd, etcd.data_dir, "not stopped cleanly")
        etcd.start()
        wait_for("the keys", lambda: etcd.kv.Range(key=b"19").count)
        equal(restored_keys(etcd, save(etcd)), 20)
        etcd.stop()
        equal(restored_keys(etcd, etcd.data_dir), 20)


def test_a_kill_matters_only_after_a_write() -> None:
    with Etcd(LATE_COMMITS) as etcd:
        revision = etcd.kv.Put(key=b"a").header.revision
        etcd.maintenance.Defragment()
        etcd.kv.Compact(revision=revision)
        etcd.auth.UserList()
        etcd.kill()
        equal(restored_keys(etcd, etcd.data_dir), 1)
        etcd.start()
        wait_for("a transaction", lambda: etcd.kv.Txn(success=[{"request_put": {"key": b"b"}}]))
        etcd.kill()
        check_refused(etcd, etcd.data_dir, "not stopped cleanly")
        for spare in etcd.data_dir.glob("member/wal/*.tmp"):
            spare.unlink()
        check_refused(etcd, etcd.data_dir, "not stopped cleanly")
        client("snapshot", "restore", etcd.data_dir, "--allow-outdated", "--data-dir", etcd.dir / "new")


def test_a_stopped_etcd_is_accepted_after_requests_without_effect() -> None:
    with Etcd("--bcrypt-cost=4") as etcd:
        etcd.kv.Put(key=b"a")
        etcd.lease.LeaseGrant(TTL=600)
        etcd.kv.DeleteRange(key=b"absent")
        etcd.kv.Txn(compare=[{"key": b"a", "target": "VERSION", "version": 9}], success=[{"request_put": {"key": b"b"}}])
        with fails("NOT_FOUND"):
            etcd.kv.Put(key=b"b", lease=99)
        etcd.stop()
        for source in forms(etcd):
            equal(restored_keys(etcd, source), 1)
        etcd.start()
        wait_for("the alarm", lambda: etcd.maintenance.Alarm(action="ACTIVATE", alarm="CORRUPT", memberID=1))
        with fails("DATA_LOSS"):
            etcd.kv.Put(key=b"b")
        etcd.maintenance.Alarm(action="DEACTIVATE", alarm="CORRUPT", memberID=1)
        etcd.stop()
        equal(restored_keys(etcd, etcd.data_dir), 1)
    with Etcd("--bcrypt-cost=4") as etcd:
        add_users(etcd)
        with fails("PERMISSION_DENIED"):
            log_in(etcd, "alice").kv.Put(key=b"b")
        etcd.use(authorization=log_in(etcd, "root").authorization)
        etcd.stop()
        equal(restored_keys(etcd, etcd.data_dir), 0)


def test_a_damaged_or_missing_log() -> None:
    with Etcd() as etcd:
        etcd.kv.Put(key=b"a", value=b"intact")
        etcd.stop()
        [segment] = etcd.data_dir.glob("member/wal/*.wal")
        with segment.open("r+b") as file:
            file.seek(file.read(1 << 16).index(b"intact"))
            file.write(b"broken")
        check_refused(etcd, etcd.data_dir, "damaged")
        shutil.rmtree(segment.parent)
        check_refused(etcd, etcd.data_dir, "--wal-dir")
        alone = shutil.copy(etcd.data_dir / "member/snap/db", etcd.dir)
        restore = ["snapshot", "restore", alone, "--data-dir", etcd.dir / "new"]
        assert "--allow-outdated" in client(*restore, ok=False).stderr
        client(*restore, "--allow-outdated")
