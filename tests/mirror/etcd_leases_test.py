"""Goal: the switch notices the holders of etcd's leases, and accepts keys whose lease is gone.

Method: runs the real etcd of $ETCD.  To lose a lease, its id is changed in the database.
"""
import contextlib
import time

from etcd_faults_test import RestartingEtcd
from harness import Cluster, Etcd, Stream, equal
from mirrors import Mirror, copy_once, leases, mirror, status
from workload import in_background


def hold(etcd, key, lease, ttl):
    etcd.kv.Put(key=key, lease=etcd.lease.LeaseGrant(ID=lease, TTL=ttl).ID)


@contextlib.contextmanager
def renewing(etcd, lease, pause):
    with Stream(etcd.lease.LeaseKeepAlive) as stream, in_background(lambda _: stream.send(ID=lease) or time.sleep(pause)):
        yield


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
        assert "too short to tell whether " + name in mirror("switch", etcd, target)
        with renewing(etcd, 7, 0.2):
            running.await_log("warning: " + name)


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
