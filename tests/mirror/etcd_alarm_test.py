"""Goal: after a move, etcd acknowledges no write, and kvstore has every one that it did acknowledge.

Method: runs the real etcd of $ETCD.  A relay acts just before the switch raises etcd's alarm.
"""
import contextlib
import subprocess
from collections.abc import Callable, Iterator

from harness import TIMEOUT, Cluster, Etcd, equal, fails, wait_for
from harness.relay import Relay
from mirrors import Mirror, await_copy, command, copy_once, keys, leases, mirror, put, status

# The start of an AlarmRequest: the action ACTIVATE, and the first bytes of the mirror's member id.
ACTIVATION = b"\x08\x01\x10\xe5\xe4\xbd"


def check_refuses_writes(etcd: Etcd) -> None:
    for write in (lambda: etcd.kv.Put(key=b"late"), lambda: etcd.kv.DeleteRange(key=b"a"),
                  lambda: etcd.kv.Txn(success=[{"request_delete_range": {"key": b"a"}}]),
                  lambda: etcd.lease.LeaseGrant(TTL=60), lambda: etcd.lease.LeaseRevoke(ID=7)):
        with fails("DATA_LOSS"):
            write()


@contextlib.contextmanager
def before_the_alarm(etcd: Etcd, action: Callable[[], None]) -> Iterator[str]:
    """Yields the option for an etcd whose alarm waits for `action`."""
    def watch(pieces: Iterator[bytes]) -> Iterator[bytes]:
        for piece in pieces:
            if ACTIVATION in piece:
                action()
            yield piece

    with Relay(etcd.grpc_port, lambda link: link.forward(requests=watch)) as relay:
        yield "--from-etcd=" + relay.address


def test_a_switch_stops_etcd_and_keeps_its_last_writes() -> None:
    with Etcd() as etcd, Cluster() as target:
        def write_last() -> None:
            etcd.kv.Put(key=b"last")
            etcd.lease.LeaseRevoke(ID=6)
            etcd.lease.LeaseGrant(ID=7, TTL=600)

        etcd.kv.Put(key=b"a")
        etcd.lease.LeaseGrant(ID=6, TTL=600)
        copy_once(etcd, target)
        with before_the_alarm(etcd, write_last) as source:
            mirror("switch", None, target, source)
        check_refuses_writes(etcd)
        equal((keys(target), leases(target)), (["a", "last"], {7: 600_000}))
        put(target, "new")
        etcd.kill()
        etcd.start()
        wait_for("etcd", lambda: etcd.kv.Range(key=b"a"))
        check_refuses_writes(etcd)

        etcd.etcdctl("alarm", "disarm")
        mirror("switch", etcd, target)
        check_refuses_writes(etcd)
        etcd.etcdctl("alarm", "disarm")
        etcd.kv.Put(key=b"back")
        assert "lacks etcd's changes" in mirror("switch", etcd, target, code=5)
        etcd.kv.Put(key=b"back")


def test_an_interrupted_switch_keeps_a_lease_that_has_expired_since() -> None:
    with Etcd() as etcd, Cluster() as target:
        copy_once(etcd, target)
        etcd.kv.Put(key=b"lock/7", lease=etcd.lease.LeaseGrant(ID=7, TTL=8).ID)
        with (before_the_alarm(etcd, target[0].pause) as source,
              subprocess.Popen(command("switch", None, target, source)) as switch):
            wait_for("the alarm", lambda: etcd.maintenance.Alarm().alarms, 3 * TIMEOUT)
            switch.kill()
        target[0].resume()
        wait_for("the expiry", lambda: etcd.lease.LeaseTimeToLive(ID=7).TTL < 0, 3 * TIMEOUT)
        equal(status(target)["role"], "standby")
        mirror("switch", etcd, target)
        equal((keys(target), leases(target)), (["lock/7"], {7: 8000}))


def test_a_repeated_switch_does_not_judge_the_leases_again() -> None:
    with Etcd() as etcd, Cluster() as target:
        copy_once(etcd, target)
        etcd.kv.Put(key=b"leader", lease=etcd.lease.LeaseGrant(ID=7, TTL=600).ID)
        with (before_the_alarm(etcd, target[0].pause) as source,
              subprocess.Popen(command("switch", None, target, source, "--force")) as switch):
            wait_for("the alarm", lambda: etcd.maintenance.Alarm().alarms, 3 * TIMEOUT)
            switch.kill()
        target[0].resume()
        equal(status(target)["role"], "standby")
        mirror("switch", etcd, target)
        equal(leases(target), {7: 600_000})


def test_a_lock_that_is_taken_just_before_the_alarm() -> None:
    with Etcd() as etcd, Cluster() as target:
        def lock() -> None:
            etcd.kv.Put(key=b"leader", lease=etcd.lease.LeaseGrant(ID=7, TTL=600).ID)

        copy_once(etcd, target)
        with before_the_alarm(etcd, lock) as source:
            refusal = mirror("switch", None, target, source, code=5)
        assert "the key 'leader'" in refusal and "alarm disarm" in refusal, refusal
        assert "the key 'leader'" in mirror("switch", etcd, target, code=5)
        equal(status(target)["role"], "standby")
        mirror("switch", etcd, target, "--force")
        equal((keys(target), leases(target)), (["leader"], {7: 600_000}))


def test_a_mirror_stops_etcd_after_a_failover() -> None:
    with Etcd() as etcd, Cluster() as target, Mirror(etcd, target) as running:
        await_copy(etcd, target)
        mirror("promote", None, target, "--yes")
        running.await_log("etcd refuses writes")
        check_refuses_writes(etcd)


def test_a_copy_of_a_prefix_leaves_etcd_working() -> None:
    with Etcd() as etcd, Cluster() as target:
        copy_once(etcd, target, "--prefix=a")
        assert "promote --detach" in mirror("switch", etcd, target, code=5)
        etcd.kv.Put(key=b"other")
