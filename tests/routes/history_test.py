"""Goal: the history has what a watch delivers, in bounded pages, and origins outlive a compaction.

Method: requests to real servers.  tests/unit/kv compares the history with a model.
"""
import contextlib

from api import call, ok, put_all
from harness import MIB, Cluster, basic, equal, wait_for


def pages(node, **query):
    while True:
        yield (page := ok(node, "GET", "/history", **query))
        if not page["more"]:
            return
        query["cursor"] = page["cursor"]


def events(node, **query):
    return [event for page in pages(node, **query) for event in page["events"]]


def without(names, changes):
    return [{name: change[name] for name in change.keys() - names} for change in changes]


def test_equals_a_reversed_watch():
    for engine in ("leveldb", "sqlite"):
        with Cluster(engine=engine) as (node,):
            for size in (0, 300, 2 * MIB):
                put_all(node, {b"a/1": b"x", b"a/\xff": b"y" * 300, b"b": b""})
                ok(node, "PUT", "/kv/a/1", bytes(size), ttl="1h")
                ok(node, "DELETE", "/kv", prefix="a/")
            for target in ({"prefix": "a/"}, {"key": "a/1"}):
                watched = ok(node, "GET", "/watch", from_revision=1, wait="1m", prev="true", **target)
                found = events(node, limit=2, prev="true", **target)
                equal(without({"time_ms"}, found[::-1]), without({"more"}, watched["events"]))
                equal(events(node, prev="true", from_revision=3, revision=6, **target),
                      [event for event in found if 3 <= event["revision"] <= 6])


def test_time_and_user_outlive_a_compaction():
    with Cluster() as (node,):
        ok(node, "PUT", "/auth/users/ada", {"password": "secret"})
        ok(node, "PUT", "/auth", {"state": "observe"})
        for value in (b"old", b"new" * 100):
            ok(node.using(authorization=basic("ada", "secret")), "PUT", "/kv/k", value)
        current, _ = events(node, key="k")
        assert current["user"] == "ada" and current["time_ms"] > 0, current
        ok(node, "POST", "/admin/compact", {"revision": ok(node, "PUT", "/kv/x", b"")["revision"]})
        node.restart()
        equal(events(node, key="k"), [current])
        equal(events(node, prefix="k"), [])
        equal(call(node, "GET", "/history", key="k", from_revision=2)[0], 410)
        ok(node, "DELETE", "/kv/k")
        history = node.stub("kvstore.v1.KvStore").History
        first = history(range={"key": b"k"}, limit=1)
        equal([event.type for event in first.events], [1])
        (kept,) = history(range={"key": b"k"}, cursor=first.cursor).events
        equal((kept.item.value, kept.user, kept.time_ms), (b"new" * 100, "ada", current["time_ms"]))


def test_pages_are_bounded():
    with Cluster() as (node,):
        for _ in range(5):
            ok(node, "PUT", "/kv/large", bytes(MIB))
        put_all(node, {b"other/%d" % number: b"" for number in range(50_000)})
        equal([page["count"] for page in pages(node, prefix="large")], [0, 2, 2, 1])
        equal([page["count"] for page in pages(node, key="large", keys_only="true")], [5])


def test_scans_report_the_new_term():
    with Cluster(3) as cluster:
        survivors = cluster.followers()
        cluster.leader().stop()
        for node, path in zip(survivors, ("kv", "history"), strict=True):
            term = wait_for("a leader", lambda node=node: node.kv.Range(key=b"a")).header.raft_term
            with contextlib.closing(node.connect(node.http_port)) as connection:
                connection.request("GET", f"/api/v1/{path}?prefix=a")
                equal(connection.getresponse().getheader("X-Kvstore-Term"), str(term))
