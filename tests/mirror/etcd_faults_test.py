"""Goal: a move from etcd loses nothing silently when etcd or its clients misbehave.

Method: runs the real etcd of $ETCD.
"""
import contextlib
import os
import shutil
import socket
import subprocess
import threading
import time

from harness import MIB, TIMEOUT, Cluster, Etcd, Program, equal, wait_for
from harness.relay import Relay
from mirrors import Mirror, await_copy, command, copy_once, keys, leases, mirror, rolled_back, status
from workload import in_background


class RestartingEtcd(Etcd):
    def restart(self):
        self.start()
        wait_for("etcd", lambda: self.kv.Range(key=b"x"))


def test_locks_and_users_while_the_switch_waits():
    with Etcd("--bcrypt-cost=4") as etcd, Cluster() as target, contextlib.ExitStack() as stack:
        for name in "gone", "kept":
            etcd.etcdctl("user", "add", name + ":x")
        etcd.lease.LeaseGrant(ID=7, TTL=600)
        copy_once(etcd, target)
        with in_background(lambda _: etcd.kv.Put(key=b"busy") and time.sleep(0.05)):
            switch = stack.enter_context(Program(command("switch", etcd, target), stderr=subprocess.STDOUT))
            assert "Waiting" in switch.receive()
            etcd.lease.LeaseRevoke(ID=7)
            etcd.kv.Put(key=b"lock", lease=etcd.lease.LeaseGrant(ID=7, TTL=5).ID)
            etcd.etcdctl("user", "delete", "gone")
            time.sleep(5)
        wait_for("the switch", lambda: status(target)["role"] == "primary")
        equal((keys(target), leases(target)), (["busy", "lock"], {7: 5000}))
        equal(target.etcdctl("user", "list"), "kept\n")


def test_a_rollback_that_spares_the_first_keys():
    with RestartingEtcd() as etcd, Cluster() as target:
        for number in range(100):
            etcd.kv.Put(key=b"a%d" % number)
        with rolled_back(etcd):
            etcd.kv.Put(key=b"undone")
            copy_once(etcd, target)
        for key in b"x", b"y":
            etcd.kv.Put(key=key)
        assert "restored" in mirror("run", etcd, target, code=5)
        copy_once(etcd, target, "--force")
        equal(keys(target)[100:], ["x", "y"])


def test_a_rollback_is_remembered():
    with RestartingEtcd() as etcd, Cluster() as target:
        for number in range(100):
            etcd.kv.Put(key=b"a%d" % number)
        with rolled_back(etcd):
            for key in b"undone", b"lock":
                etcd.kv.Put(key=key)
            etcd.kv.DeleteRange(key=b"lock")
            copy_once(etcd, target)
        for _ in range(5):  # until the sample no longer shows it
            assert "restored" in mirror("run", etcd, target, code=5)
            etcd.kv.Put(key=b"x")
        assert "has lost changes" in mirror("switch", etcd, target, code=5)


def test_compactions_at_the_head_need_no_base():
    with Etcd() as etcd, Cluster() as target, Mirror(etcd, target) as running:
        await_copy(etcd, target)
        for number in range(8):
            revision = etcd.kv.Put(key=b"k").header.revision
            if number != 0:
                etcd.kv.Compact(revision=revision)
            await_copy(etcd, target)
        equal(running.bases(), 1)


def test_an_endpoint_of_another_etcd():
    with Etcd() as etcd, Etcd() as other, Cluster() as target:
        etcd.lease.LeaseGrant(ID=7, TTL=600)
        with subprocess.Popen(command("run", None, target, f"--from-etcd={etcd.address},{other.address}")) as running:
            try:
                await_copy(etcd, target)
                etcd.kill()
                equal(running.wait(TIMEOUT), 5)
            finally:
                running.kill()
        equal(leases(target), {7: 600_000})


def test_a_learner_is_listed_first():
    with Etcd() as etcd, Cluster() as target, contextlib.ExitStack() as stack:
        learner = Etcd()
        stack.callback(shutil.rmtree, learner.dir)
        etcd.etcdctl("member", "add", "learner", "--learner", "--peer-urls=http://" + learner.raft_address)
        learner.flags = ["--name=learner", "--initial-cluster-state=existing",
                         f"--initial-cluster=etcd=http://{etcd.raft_address},learner=http://{learner.raft_address}"]
        learner.start()
        stack.callback(learner.kill)
        wait_for("the learner", lambda: learner.kv.Range(key=b"x", serializable=True))
        copy_once(etcd, target)
        etcd.kv.Put(key=b"k")
        mirror("switch", None, target, f"--from-etcd={learner.address},{etcd.address}")
        equal(keys(target), ["k"])


def test_the_watch_leaves_a_hung_member():
    members = [Etcd() for _ in range(3)]
    peers = ",".join(f"m{number}=http://{member.raft_address}" for number, member in enumerate(members))
    with Cluster() as target, contextlib.ExitStack() as stack:
        for number, member in enumerate(members):
            stack.callback(shutil.rmtree, member.dir)
            member.flags = [f"--name=m{number}", "--initial-cluster=" + peers]
            member.start()
            stack.callback(member.kill)
        hung, healthy, _ = members
        for member in members:
            wait_for("a leader", lambda member=member: member.kv.Put(key=b"before"))
        with Mirror(None, target, f"--from-etcd={hung.address},{healthy.address}") as running:
            running.await_log("copying changes")
            healthy.kv.Put(key=b"watched")
            await_copy(healthy, target)
            hung.pause()
            wait_for("a write", lambda: healthy.kv.Put(key=b"after"), 3 * TIMEOUT)
            await_copy(healthy, target)
            assert "does not deliver" not in running.log()


def lose_connection_while_behind(change, then=lambda _etcd, _result: None):
    """The standby gets `change` late, and `then` follows it in etcd."""
    is_held, has_asked, may_apply = threading.Event(), threading.Event(), threading.Event()

    def hold_changes(pieces):
        for piece in pieces:
            if b"/mirror/apply" in piece and not may_apply.is_set():
                is_held.set()
                may_apply.wait()
            elif piece.startswith(b"GET /api/v1/mirror"):
                has_asked.set()
            yield piece

    may_apply.set()
    with (Etcd() as etcd, Cluster() as target, Relay(int(etcd.address.split(":")[1])) as to_etcd,
          Relay(target[0].http_port, lambda link: link.forward(requests=hold_changes)) as to_target,
          Mirror(None, to_target.address, "--from-etcd", to_etcd.address)):
        etcd.kv.Put(key=b"a")
        await_copy(etcd, target)
        may_apply.clear()
        result = change(etcd)
        assert is_held.wait(TIMEOUT)
        then(etcd, result)
        has_asked.clear()
        for connection in list(to_etcd.accepted):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
        etcd.kv.Put(key=b"c")
        assert has_asked.wait(TIMEOUT)
        time.sleep(1)  # a comparison of the keys would follow at once
        may_apply.set()
        await_copy(etcd, target, timeout=TIMEOUT)
        wait_for("the end of all leases", lambda: not leases(target))


def test_a_lost_connection_while_the_standby_is_behind():
    lose_connection_while_behind(lambda etcd: etcd.kv.Put(key=b"b"))


def test_a_lost_connection_while_the_standby_lacks_a_lease():
    lose_connection_while_behind(lambda etcd: etcd.lease.LeaseGrant(TTL=600),
                                 lambda etcd, lease: etcd.lease.LeaseRevoke(ID=lease.ID))


def test_a_backlog_that_exceeds_one_message():
    with Etcd() as etcd, Cluster() as target:
        copy_once(etcd, target)
        for number in range(60):
            etcd.kv.Put(key=b"%d" % number, value=os.urandom(MIB))
        with Mirror(etcd, target) as running:
            await_copy(etcd, target)
            equal(running.bases(), 0)
            assert "KVS_SANITIZE" in os.environ or running.peak_memory() < 128 * MIB, running.peak_memory()
        assert "60 keys" in mirror("verify", etcd, target)
