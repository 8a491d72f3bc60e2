"""Goal: a node stops at a damaged row of SQLite, instead of serving it or acting on it.

Method: changes a column in the database of a stopped node, which SQLite itself cannot notice.
"""
import contextlib
import sqlite3

import grpc

from harness import Cluster, Node, equal, wait_for
from harness.programs import refused_start


def change(node: Node, pattern: str, statement: str) -> None:
    [file] = node.data_dir.glob(pattern)
    with contextlib.closing(sqlite3.connect(file)) as database, database:
        assert database.execute(statement).rowcount > 0


def test_a_listing_of_keys_verifies_them() -> None:
    with Cluster(engine="sqlite") as cluster:
        node, listed = cluster[0], []
        node.kv.Put(key=b"key-a", lease=node.lease.LeaseGrant(ID=7, TTL=600).ID)
        node.stop()
        # Only a listing without values reads the keys of a lease.
        change(node, "state/*/state.db", "UPDATE kv SET key = CAST(substr(key, 1, length(key) - 1) || 'b' AS BLOB) "
                                         "WHERE space = 1 AND substr(key, -5) = CAST('key-a' AS BLOB)")
        node.start()
        node.wait_ready()
        with contextlib.suppress(grpc.RpcError):
            listed = list(node.lease.LeaseTimeToLive(ID=7, keys=True).keys)
        equal(listed, [])
        wait_for("the report", lambda: "a pair is damaged" in node.log())


def test_a_damaged_term_does_not_discard_the_log() -> None:
    with Cluster(settings={"log.plugin": "storage-sqlite"}) as cluster:
        node = cluster[0]
        node.kv.Put(key=b"a")
        node.stop()
        change(node, "log/*/log.db", "UPDATE entries SET term = term + 1 WHERE idx = (SELECT max(idx) FROM entries)")
        assert "checksum" in refused_start(node)
