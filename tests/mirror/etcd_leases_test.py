"""Goal: the switch notices the holders of etcd's leases, and accepts keys whose lease is gone.

Method: runs the real etcd of $ETCD.  To lose a lease, its id is changed in the database.
"""
import contextlib
import subprocess
import time

from etcd_faults_test import RestartingEtcd
from harness import Cluster, Etcd, Stream, equal
from mirrors import Mirror, command, copy_once, keys, leases, mirror, status
from workload import in_background


def hold(etcd, key, lease, ttl):
    etcd.kv.Put(key=key, lease=etcd.lease.LeaseGrant(ID=lease, TTL=ttl).ID)


@contextlib.contextmanager
def renewing(etcd, lease, pause):
    with Stream(etcd.lease.LeaseKeepAlive) as stream, in_background(lambda _: stream.send(ID=lease) or time.sleep(pause)):
        yield


def check_untouched(etcd, target):
    equal((status(target)["role"], list(etcd.maintenance.Alarm().alarms)), ("standby", []))


def test_a_holder_stops_the_switch():
    with Etcd() as etcd, Cluster() as target:
        copy_once(etcd, target)
        hold(etcd, b"lock/1f", 0x1f, 10)
        with renewing(etcd, 0x1f, 3):
            refusal = mirror("switch", etcd, target, "--wait=1ms", code=5)
        assert "still renews lease 000000000000001f with the key 'lock/1f'" in refusal, refusal
        equal(status(target)["role"], "standby")
        assert "counts as stopped" in mirror("switch", etcd, target)
        equal(leases(target), {0x1f: 10_000})


def test_a_holder_that_renews_rarely():
    with Etcd() as etcd, Cluster() as target, Mirror(etcd, target) as running:
        hold(etcd, b"leader", 7, 600)
        running.await_log("copying changes")
        name = "a client still renews lease 0000000000000007 with the key 'leader'"
        started = time.monotonic()
        refusal = mirror("switch", etcd, target, code=5)
        assert time.monotonic() - started < 50, "the default --wait cannot suffice"
        assert all(part in refusal for part in (name, "--wait 602s", "--force")), refusal
        check_untouched(etcd, target)
        with renewing(etcd, 7, 0.2):
            assert "stop it" in mirror("switch", etcd, target, "--force", "--wait=1ms", code=5)
        assert "too short to tell whether " + name in mirror("switch", etcd, target, "--force")
        with renewing(etcd, 7, 0.2):
            running.await_log("warning: " + name)


def test_a_holder_that_renews_after_more_than_half_of_the_ttl():
    with Etcd() as etcd, Cluster() as target:
        copy_once(etcd, target)
        hold(etcd, b"lock/1f", 0x1f, 15)
        with renewing(etcd, 0x1f, 10):
            assert "stop it" in mirror("switch", etcd, target, "--wait=16s", code=5)
        check_untouched(etcd, target)


def test_the_suggested_wait_suffices():
    with Etcd() as etcd, Cluster() as target:
        copy_once(etcd, target)
        hold(etcd, b"leader", 7, 15)
        assert "--wait 17s" in mirror("switch", etcd, target, "--wait=1s", code=5)
        assert "counts as stopped" in mirror("switch", etcd, target, "--wait=17s")
        equal((keys(target), leases(target)), (["leader"], {7: 15_000}))


def test_only_the_leases_of_kubernetes_need_no_wait():
    with Etcd() as etcd, Cluster() as target:
        copy_once(etcd, target)
        hold(etcd, b"/registry/events/default/a", 7, 3660)
        hold(etcd, b"/registry/masterleases/10.0.0.1", 8, 600)
        etcd.kv.Put(key=b"/registry/leader", lease=7)
        assert "'/registry/leader'" in mirror("switch", etcd, target, code=5)
        etcd.kv.DeleteRange(key=b"/registry/leader")
        assert "Warning" not in mirror("switch", etcd, target)
        equal(leases(target), {7: 3_660_000, 8: 600_000})


def test_a_lease_that_gets_a_key_during_the_switch():
    with Etcd() as etcd, Cluster() as target:
        copy_once(etcd, target)
        etcd.lease.LeaseGrant(ID=7, TTL=600)

        def write(_):
            etcd.kv.Put(key=b"busy")
            time.sleep(0.05)

        with contextlib.ExitStack() as stack:
            with in_background(write):
                switch = stack.enter_context(subprocess.Popen(command("switch", etcd, target), text=True,
                                                              stderr=subprocess.PIPE))
                assert "Waiting" in switch.stderr.readline()
                etcd.kv.Put(key=b"old", lease=7)
                hold(etcd, b"new", 8, 900)
            assert "the key 'new' (and 1 more)" in switch.stderr.read()
        check_untouched(etcd, target)


def test_force_is_only_for_etcd():
    with Cluster() as cluster:
        assert "--force requires --from-etcd" in mirror("switch", cluster, cluster, "--force", code=2)


def test_keys_whose_lease_is_gone():
    lease = 0x1122334455667701
    with RestartingEtcd() as etcd, Cluster() as from_feed, Cluster() as from_base:
        copy_once(etcd, from_feed)
        hold(etcd, b"orphan", lease, 600)
        etcd.stop()
        file = etcd.data_dir / "member/snap/db"
        # The key of the record, and the first byte of the id in its value.
        old, new = (number.to_bytes(8, "big") + bytes([8, number & 0x7f | 0x80]) for number in (lease, lease + 1))
        file.write_bytes(file.read_bytes().replace(old, new))
        etcd.restart()
        etcd.lease.LeaseRevoke(ID=lease + 1)
        equal(etcd.kv.Range(key=b"orphan").kvs[0].lease, lease)
        copy_once(etcd, from_base)
        etcd.lease.LeaseGrant(ID=lease, TTL=600)
        mirror("verify", etcd, from_base)
        etcd.lease.LeaseRevoke(ID=lease)
        for target in from_base, from_feed:
            mirror("switch", etcd, target)
            assert ": 1 key" in mirror("verify", etcd, target)
            equal(leases(target), {})
            target[0].kill()
            target[0].restart()
            equal(target[0].kv.DeleteRange(key=b"orphan").deleted, 1)
