"""Goal: etcd's metrics have the values that they have in etcd.

Method: sends the same requests to kvstore-etcd and to a real etcd, and compares the changes.
"""
from collections import Counter

from harness import Etcd, Stream, equal, prefix, wait_for
from replacement import get, members, start

COMPARED = ["mvcc_put_total", "mvcc_delete_total", "debugging_mvcc_total_put_size_in_bytes",
            "debugging_mvcc_events_total", "debugging_mvcc_watch_stream_total", "debugging_lease_granted_total",
            "debugging_lease_renewed_total", "debugging_lease_revoked_total", "server_health_success",
            "server_id", "server_version", "cluster_version", "mvcc_hash_rev_duration_seconds_count"]


def scrape(server):
    sums = Counter()
    for line in get(server.grpc_port, "/metrics")[1].splitlines():
        if line.startswith("etcd_"):
            sums[line.split()[0].partition("{")[0].removeprefix("etcd_")] += float(line.split()[-1])
    return sums


def work(server, watch):
    watch.send(create_request=prefix(b"k"))
    assert watch.receive().created
    server.lease.LeaseGrant(ID=1, TTL=600)
    with Stream(server.lease.LeaseKeepAlive) as renewals:
        renewals.send(ID=1)
        renewals.receive()
    server.kv.Put(key=b"k1", value=b"value", lease=1)
    server.kv.Txn(success=[{"request_put": {"key": key}} for key in (b"k2", b"k3")])
    server.kv.DeleteRange(key=b"k2")
    revision = server.lease.LeaseRevoke(ID=1).header.revision
    while watch.receive().events[-1].kv.mod_revision < revision:
        pass
    server.kv.Range(key=b"k3")
    server.maintenance.HashKV()
    server.kv.Compact(revision=revision, physical=True)
    equal(get(server.grpc_port, "/health")[0], 200)


def test_the_values_are_those_of_etcd():
    with members() as (node,), Etcd() as etcd:
        start(node)
        with Stream(node.watch.Watch) as watch, Stream(etcd.watch.Watch) as etcd_watch:
            work(etcd, etcd_watch)
            work(node, watch)
            wait_for("the compaction", lambda: scrape(node)["debugging_mvcc_db_compaction_last"])
            wait_for("the count of keys", lambda: scrape(node)["debugging_mvcc_keys_total"] == 1)
            found, expected = scrape(node), scrape(etcd)
        equal({name: found[name] for name in COMPARED}, {name: expected[name] for name in COMPARED})
        # etcd also counts its own reads.
        equal([found[name] for name in ("mvcc_range_total", "mvcc_txn_total", "network_known_peers")], [1, 1, 1])
        assert found["disk_wal_write_bytes_total"] and found["debugging_mvcc_db_compaction_keys_total"]
        wait_for("the end of the watch", lambda: scrape(node)["debugging_mvcc_watch_stream_total"] == 0)
