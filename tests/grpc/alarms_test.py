"""Goal: the quota raises NOSPACE, and alarms hold on all members until they are cleared.

Method: real clusters, with a quota that a few large values fill.
"""
import json
import os
import subprocess
import time

import grpc

from harness import CLIENT, MIB, OVERHEAD, Cluster, Stream, equal, fails, pb, prefix, wait_for
from replacement import members, start

NO_SPACE = ("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded")
QUOTA = 16 * MIB


def alarms(node):
    return [(alarm.memberID, alarm.alarm) for alarm in node.maintenance.Alarm().alarms]


def fill(node, key=None):
    with fails(*NO_SPACE):
        for i in range(200):
            node.kv.Put(key=key or b"k/%d" % i, value=os.urandom(100_000))


def test_the_quota_counts_keys_and_history():
    with Cluster(3, settings={"limits.quota_bytes": QUOTA}, compatibility="etcd") as cluster:
        node = cluster.followers()[0]
        for key in (None, b"k/same"):
            fill(node, key)
            found = alarms(node)
            status = node.maintenance.Status()
            equal((found, status.dbSizeQuota), ([(status.leader, pb.NOSPACE)], QUOTA))
            assert 0.98 < status.dbSize / QUOTA < 1.02 and "alarm:NOSPACE" in status.errors[0], status
            equal(json.loads(node.request("GET", "/health")[1])["reason"], "ALARM NOSPACE")
            equal(node.request("GET", "/readyz")[0], 200)
            equal(node.http("PUT", "/api/v1/kv/small", "v")[0], 507)
            with fails(*NO_SPACE):
                node.lease.LeaseGrant(TTL=60)
            revision = node.kv.DeleteRange(**prefix(b"k/")).header.revision
            node.kv.Compact(revision=revision, physical=True)
            with fails(*NO_SPACE):
                node.kv.Put(key=b"small")
            node.etcdctl("alarm", "disarm")
            node.kv.Put(key=b"small", value=bytes(MIB))
            equal(alarms(node), [])
            wait_for("the removal", lambda: node.maintenance.Status().dbSize < 3 * MIB)


def test_a_watch_sees_the_delete_that_makes_room():
    # The server keeps the events for 5 s, in which a sanitizer reads fewer of them.
    with Cluster(settings={"limits.quota_bytes": QUOTA // OVERHEAD}, compatibility="etcd") as cluster:
        node = cluster[0]
        with fails(*NO_SPACE):
            for page in range(100):
                node.kv.Txn(success=[{"request_put": {"key": b"k/%d.%d" % (page, i), "value": bytes(2000)}}
                                     for i in range(100)])
        with Stream(node.watch.Watch) as stream:
            stream.send(create_request=prefix(b"k/") | {"prev_kv": True})
            assert stream.receive().created
            deleted = node.kv.DeleteRange(**prefix(b"k/"))
            node.kv.Compact(revision=deleted.header.revision)
            equal(len(stream.receive().events), deleted.deleted)


def test_frequent_compactions_do_not_suspend_the_quota():
    with Cluster(settings={"limits.quota_bytes": QUOTA}, compatibility="etcd") as cluster, fails(*NO_SPACE):
        for revision in range(2, 40):
            cluster[0].kv.Put(key=b"k", value=bytes(MIB))
            cluster[0].kv.Compact(revision=revision)
            for _ in range(4):
                cluster[0].kv.Put(key=b"k", value=bytes(MIB))
                time.sleep(0.15)


def test_a_new_quota_counts_the_existing_data():
    with Cluster(compatibility="etcd") as cluster:
        node = cluster[0]
        for i in range(20):
            node.kv.Put(key=b"%d" % i, value=bytes(MIB))
        node.settings["limits.quota_bytes"] = QUOTA
        node.restart()
        wait_for("the count", lambda: node.maintenance.Status().dbSize >= 20 * MIB)
        with fails(*NO_SPACE):
            node.kv.Put(key=b"small")


def test_an_alarm_survives_restarts_and_snapshots_but_no_restore():
    with Cluster() as cluster:
        node = cluster[0]
        once = ("PUT", "/api/v1/kv/once", "v", {"Idempotency-Key": "a"})
        status = node.http(*once)[0]
        node.maintenance.Alarm(action="ACTIVATE", alarm="NOSPACE", memberID=2**64 - 1)
        equal(node.http(*once)[0], status)
        node.http("POST", "/api/v1/admin/snapshot")
        node.kill()
        node.restart()
        added = cluster.add_node()
        equal(alarms(added), [(2**64 - 1, pb.NOSPACE)])
        with fails(*NO_SPACE):
            added.kv.Put(key=b"large", value=bytes(MIB + 9))
        assert json.loads(node.http("GET", "/api/v1/admin/hash")[1])["agree"]

        restored = cluster.make_node("--bootstrap")
        node.etcdctl("snapshot", "save", cluster.dir / "saved")
        subprocess.run([CLIENT, "snapshot", "restore", cluster.dir / "saved",
                        "--data-dir", restored.data_dir], check=True)
        restored.restart()
        restored.kv.Put(key=b"k")


def test_corrupt_stops_all_writes_and_readiness():
    with Cluster() as cluster:
        node = cluster[0]
        node.kv.Put(key=b"k")
        equal(len(node.maintenance.Alarm(action="ACTIVATE", alarm="CORRUPT").alarms), 1)
        for call in (node.kv.Put, node.kv.DeleteRange):
            with fails("DATA_LOSS", "etcdserver: corrupt cluster"):
                call(key=b"k")
        with fails("DATA_LOSS"):
            node.kv.Compact(revision=2)
        equal(node.http("DELETE", "/api/v1/kv/k")[0], 409)
        equal(node.kv.Range(key=b"k").count, 1)
        equal([node.request("GET", path)[0] for path in
               ("/livez", "/readyz", "/readyz/data_corruption", "/health", "/health?exclude=CORRUPT")],
              [200, 503, 503, 503, 200])
        for count in (1, 0):
            equal(len(node.maintenance.Alarm(action="DEACTIVATE", alarm="CORRUPT").alarms), count)
        node.kv.Put(key=b"k")


def test_corrupt_stops_automatic_compaction():
    with members(flags={"auto-compaction-retention": "2s"}) as (node,):
        start(node)
        first = node.kv.Put(key=b"k").header.revision
        node.kv.Put(key=b"k")
        node.maintenance.Alarm(action="ACTIVATE", alarm="CORRUPT")
        time.sleep(14)  # the retention, and the time until an idle leader notices its end
        equal(node.kv.Range(key=b"k", revision=first).count, 1)


def test_their_number_is_limited():
    with Cluster() as cluster:
        try:
            for member in range(100):
                cluster[0].maintenance.Alarm(action="ACTIVATE", alarm="NOSPACE", memberID=member)
        except grpc.RpcError as error:
            assert "64 members" in error.details()
        equal(len(alarms(cluster[0])), 64)
