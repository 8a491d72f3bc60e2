"""Goal: a live etcd moves to kvstore with its revisions, leases and users.

Method: runs the real etcd of $ETCD, and sends the same requests to both.
"""
import os
import shutil
import time

from harness import MIB, Cluster, Etcd, Stream, basic, equal, pb, prefix, wait_for
from harness.pki import Pki
from mirrors import Mirror, as_root, await_copy, await_equal, keys, leases, mirror, status
from workload import in_background

ALL = {"key": b"\0", "range_end": b"\0"}


def write_all_kinds(etcd, start):
    lease, _, revoked = (etcd.lease.LeaseGrant(TTL=600).ID for _ in range(3))
    for key, its_lease in [(b"twice", 0), (b"twice", lease), (b"revoked", revoked), (b"deleted", 0)]:
        etcd.kv.Put(key=start + key, value=key, lease=its_lease)
    etcd.kv.Put(key=start + b"large", value=os.urandom(MIB + 1))
    etcd.kv.DeleteRange(key=start + b"deleted")
    etcd.lease.LeaseRevoke(ID=revoked)


def events(server, count):
    found = []
    with Stream(server.watch.Watch) as stream:
        stream.send(create_request=ALL | {"start_revision": 2, "prev_kv": True})
        while len(found) < count:
            found += stream.receive().events
    return found


def test_a_move_keeps_history_and_leases():
    with Etcd() as etcd, Cluster(3) as target:
        write_all_kinds(etcd, b"base/")
        with Mirror(etcd, target) as running:
            await_copy(etcd, target)
            write_all_kinds(etcd, b"feed/")
            with in_background(lambda _: etcd.kv.Put(key=b"busy") and time.sleep(0.05)):
                assert "stop its writers" in mirror("switch", etcd, target, "--wait=1ms", code=5)
            equal(status(target)["role"], "standby")
            last = etcd.lease.LeaseGrant(TTL=600).ID
            mirror("switch", etcd, target, "--force")
            ours, theirs = target[0].kv.Range(**ALL), etcd.kv.Range(**ALL)
            revision = theirs.header.revision
            equal((ours.header.revision, ours.kvs), (revision, theirs.kvs))
            equal(events(target[1], revision - 1), events(etcd, revision - 1))
            equal(leases(target), {lease.ID: 600_000 for lease in etcd.lease.LeaseLeases().leases})
            equal(target[0].kv.Put(key=b"next", lease=last).header.revision, revision + 1)
            etcd.etcdctl("alarm", "disarm")
            etcd.kv.Put(key=b"forgotten")
            running.await_log("warning: etcd has changed")
            assert "since the switch" in mirror("verify", etcd, target, code=1)
            equal(running.bases(), 1)


def test_a_large_deletion_a_restart_and_a_compaction():
    with Etcd("--max-txn-ops=1000") as etcd, Cluster() as target:
        with Mirror(etcd, target) as running:
            await_copy(etcd, target)
            for first in range(0, 100_000, 1000):
                etcd.kv.Txn(success=[pb.RequestOp(request_put={"key": b"many/%020d" % n})
                                     for n in range(first, first + 1000)])
            etcd.kill()
            etcd.start()
            assert "100000 keys" in await_equal(etcd, target)
            etcd.kv.DeleteRange(**prefix(b"many/"))

            def is_deleted():
                count = target[0].kv.Range(**ALL, count_only=True).count
                assert count in (0, 100_000), count
                return count == 0
            wait_for("the deletion", is_deleted)
            equal(running.bases(), 1)
        etcd.kv.Compact(revision=etcd.kv.Put(key=b"k").header.revision)
        with Mirror(etcd, target):
            assert ": 1 key" in await_equal(etcd, target)


def test_prefixes_and_an_etcd_that_was_created_again():
    with Etcd() as etcd, Cluster() as target:
        write_all_kinds(etcd, b"a/")
        with Mirror(etcd, target, "--prefix=a/t", "--prefix=b/l"):
            await_copy(etcd, target)
            write_all_kinds(etcd, b"b/")
            await_equal(etcd, target)
        etcd.kill()
        shutil.rmtree(etcd.data_dir)
        etcd.start()
        for compacts in False, True, False:  # behind the standby, ahead, and compacted
            assert "created again" in mirror("run", etcd, target, "--prefix=a/t", "--prefix=b/l", code=5)
            revisions = [etcd.kv.Put(key=b"a/t%d" % n).header.revision for n in range(20)]
            if compacts:
                etcd.kv.Compact(revision=revisions[-1])
        equal(keys(target), ["a/twice", "b/large"])


class TlsEtcd(Etcd):
    def __init__(self, pki):
        own = pki.node("etcd")
        super().__init__(f"--cert-file={own}/node.crt", f"--key-file={own}/node.key", "--bcrypt-cost=4",
                         f"--trusted-ca-file={own}/ca.crt", "--client-cert-auth")
        self.tls = pki.user("mirror")

    def command(self):
        return [word.replace("http://" + self.address, "https://" + self.address) for word in super().command()]


def test_tls_and_users():
    pki = Pki()
    with TlsEtcd(pki) as etcd, Cluster() as target:
        for words in ["user add root:secret", "user add gone:gone", "user add app:old", "role add app",
                      "role grant-permission app readwrite app/ --prefix", "user grant-role app app", "auth enable"]:
            etcd.etcdctl(*words.split())
        etcd.use(authorization=basic("root", "secret"))
        tls = [f"--from-cacert={etcd.tls}/ca.crt", f"--from-cert={etcd.tls}/client.crt",
               f"--from-key={etcd.tls}/client.key"]
        mirror("run", etcd, target, *tls, *as_root(target, "from", "wrong"), code=6)
        flags = [*tls, *as_root(target, "from", "secret"), *as_root(target, "to", "secret")]
        assert "Raft port" in mirror("run", etcd, target, *flags, code=5)
        with Mirror(etcd, target, "--allow-open-raft-port", *flags) as running:
            running.await_log("copying changes")
            for words in ["user delete gone", "user add new:new", "user grant-role new app", "put app/k v"]:
                etcd.etcdctl(*words.split())
            mirror("switch", etcd, target, *flags)
        for user in "app:old", "new:new":
            equal(target.etcdctl("--user", user, "get", "app/k"), "app/k\nv\n")
            assert "permission denied" in target.etcdctl("--user", user, "put", "other", "v", ok=False)
        assert "authentication failed" in target.etcdctl("--user=gone:gone", "get", "app/k", ok=False)
