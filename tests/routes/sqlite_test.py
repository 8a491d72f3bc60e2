"""Goal: a node stops at a damaged row of SQLite, instead of serving it or acting on it.

Method: changes a column in the database of a stopped node, which SQLite itself cannot notice.
"""
import contextlib
import sqlite3

import grpc

from harness import Cluster, Node, equal
from keyspaces.spaces import refused_start


def change(node: Node, pattern: str, statement: str) -> None:
    [file] = node.data_dir.glob(pattern)
    with contextlib.closing(sqlite3.connect(file)) as database, database:
        assert database.execute(statement).rowcount > 0


def test_a_listing_of_keys_verifies_them() -> None:
    with Cluster(engine="sqlite") as cluster:
        node, listed = cluster[0], []
        node.kv.Put(key=b"key-a", value=bytes(2000))
        node.stop()
        change(node, "state/*/state.db", "UPDATE kv SET key = CAST('key-b' AS BLOB) WHERE space = 0")
        node.start()
        node.wait_ready()
        with contextlib.suppress(grpc.RpcError):
            listing = {"request_range": {"key": b"k", "range_end": b"l", "keys_only": True}}
            done = node.kv.Txn(success=[listing, {"request_put": {"key": b"other"}}])
            listed = [item.key for item in done.responses[0].response_range.kvs]
        equal(listed, [])
        assert node.wait_exit() != 0 and "a pair is damaged" in node.log()


def test_a_damaged_term_does_not_discard_the_log() -> None:
    with Cluster(settings={"log.plugin": "storage-sqlite"}) as cluster:
        node = cluster[0]
        node.kv.Put(key=b"a")
        node.stop()
        change(node, "log/*/log.db", "UPDATE entries SET term = term + 1 WHERE idx = (SELECT max(idx) FROM entries)")
        assert "checksum" in refused_start(node)
