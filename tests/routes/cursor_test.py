"""Goal: all pages of a list or a history show one revision, or fail clearly.

Method: changes the keys between two pages, over HTTP and native gRPC.
"""
import json

from api import call, ok, put_all
from harness import Cluster, equal, fails, wait_for
from harness.servers import Node

from libraries.network import Peers

KEYS = [b"b", b"c", b"d"]


def rename(node: Node, old: str, new: str) -> None:
    ok(node, "POST", "/txn", {"then": [{"op": "delete", "key": old}, {"op": "put", "key": new, "text": ""}]})


def test_a_rename_between_pages_is_not_seen() -> None:
    with Cluster() as (node,):
        put_all(node, dict.fromkeys(KEYS, b"x"))
        store = node.stub("kvstore.v1.KvStore")
        queries = [{}, {"separator": "/"}, {"contains": "x", "in": "values"}, {"consistency": "stale"}]
        firsts = [ok(node, "GET", "/kv", limit=1, **query) for query in queries]
        lines = {"Accept": "application/x-ndjson"}
        end = json.loads(node.http("GET", "/api/v1/kv?limit=1", None, lines)[1].splitlines()[-1])
        forward, backward = store.List(limit=1), store.List(limit=1, reverse=True)
        rename(node, "c", "a")

        for query, first in zip(queries, firsts, strict=True):
            second = ok(node, "GET", "/kv", limit=1, cursor=first["cursor"], **query)
            third = ok(node, "GET", "/kv", cursor=second["cursor"], **query)
            equal([item["key"] for item in second["items"] + third["items"]], ["c", "d"])
            equal({second["revision"], third["revision"]}, {first["revision"]})
        rest = node.http("GET", f"/api/v1/kv?cursor={end['cursor']}", None, lines)[1].splitlines()
        equal([json.loads(line).get("key") for line in rest], ["c", "d", None])
        equal([item.key for item in store.List(cursor=forward.cursor).items], [b"c", b"d"])
        equal([item.key for item in store.List(cursor=backward.cursor, reverse=True).items], [b"c", b"b"])
        equal([item.key for chunk in store.Export(cursor=forward.cursor) for item in chunk.items], [b"c", b"d"])


def test_another_or_a_compacted_revision_is_an_error() -> None:
    with Cluster() as (node,):
        put_all(node, dict.fromkeys(KEYS, b"x"))
        store = node.stub("kvstore.v1.KvStore")
        firsts = {path: ok(node, "GET", path, limit=1) for path in ("/kv", "/history")}
        cursors = [(method, method(limit=1).cursor) for method in (store.List, store.History)]
        newest = ok(node, "PUT", "/kv/e", b"")["revision"]
        for path, first in firsts.items():
            equal(ok(node, "GET", path, cursor=first["cursor"], revision=first["revision"])["count"], 2)
            status, body = call(node, "GET", path, cursor=first["cursor"], revision=newest)
            equal((status, body.get("error", {}).get("code")), (400, "invalid_cursor"))
        ok(node, "POST", "/admin/compact", {"revision": newest})
        for path, first in firsts.items():
            status, body = call(node, "GET", path, cursor=first["cursor"])
            assert status == 410 and "start again" in body["error"]["message"], body
        for method, cursor in cursors:
            with fails("OUT_OF_RANGE"):
                method(cursor=cursor)


def test_a_node_that_lags_waits_for_the_revision() -> None:
    cluster = Cluster(3)
    with Peers(cluster) as peers, cluster:
        leader, behind = cluster.leader(), cluster.followers()[0]
        peers.cut_off = behind
        wait_for("the cut", lambda: not behind.is_ready())
        put_all(leader, dict.fromkeys(KEYS, b"x"))
        cursors = {path: ok(leader, "GET", path, limit=1)["cursor"] for path in ("/kv", "/history")}
        for path, cursor in cursors.items():
            equal(call(behind, "GET", path, cursor=cursor, consistency="stale", timeout="200ms")[0], 503)
        peers.cut_off = None
        wait_for("the healing", behind.is_ready)
        for path, cursor in cursors.items():
            equal(ok(behind, "GET", path, cursor=cursor, consistency="stale")["count"], 2)


def test_the_cursors_of_earlier_releases_continue() -> None:
    with Cluster() as (node,):
        put_all(node, {b"a/3": b"", b"b": b""})
        equal([item["key"] for item in ok(node, "GET", "/kv", cursor="AespQrUHjJgIYS8z")["items"]], ["b"])
        equal([item.key for item in node.stub("kvstore.v1.KvStore").List(cursor=b"b").items], [b"b"])
