"""Goal: a transaction that writes can read and compare as much as in etcd.

Method: sends the same transactions to kvstore and to a real etcd.
"""
from harness import Cluster, Etcd, equal, prefix

ALL = prefix(b"k/")


def put(key, value=b"new", **fields):
    return {"request_put": {"key": key, "value": value} | fields}


def read(**fields):
    return {"request_range": ALL | fields}


def delete(key, end, **fields):
    return {"request_delete_range": {"key": key, "range_end": end} | fields}


READS = [read(keys_only=True), read(count_only=True), read(limit=3), read(limit=2, sort_order="DESCEND"),
         read(min_mod_revision=41), read(sort_target="CREATE", sort_order="DESCEND", keys_only=True, limit=1),
         read(key=b"k/01", range_end=b""), read(revision=3), read(key=b"z")]
TRANSACTIONS = [
    {"success": [read(range_end=b"k/10"), put(b"other")]},
    {"compare": [ALL | {"target": "MOD", "result": "LESS", "mod_revision": 42}], "success": [put(b"other")]},
    {"compare": [ALL | {"target": "MOD", "result": "LESS", "mod_revision": 41}], "success": [put(b"other")],
     "failure": READS},
    {"success": [put(b"k/00", lease=7), put(b"k/005"), put(b"k/01", b"", ignore_value=True), *READS,
                 {"request_txn": {"success": [delete(b"k/38", b"k/40"), *READS]}}]},
    {"success": [put(b"k/%02d" % i, prev_kv=True, ignore_lease=True) for i in range(12)] + [read(limit=1)]},
    {"success": [delete(b"k/10", b"k/30", prev_kv=True), read()]}]


def test_the_results_are_those_of_etcd():
    with Cluster(compatibility="etcd") as (node,), Etcd() as etcd:
        for server in node, etcd:
            server.lease.LeaseGrant(ID=7, TTL=600)
            for i in range(40):
                server.kv.Put(key=b"k/%02d" % i, value=bytes([i]) * 500_000)
        for number, request in enumerate(TRANSACTIONS):
            found, expected = node.kv.Txn(**request), etcd.kv.Txn(**request)
            equal((found.succeeded, found.header.revision), (expected.succeeded, expected.header.revision))
            for step, (one, other) in enumerate(zip(found.responses, expected.responses, strict=True)):
                assert one == other, (number, step)
