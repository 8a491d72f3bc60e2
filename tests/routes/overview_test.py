"""Goal: one node reports the statistics of all members, its recent events and the rest of a TTL.

Method: asks a follower of three real nodes, while the leader and the members change.
"""
from api import call, ok
from harness import Cluster, equal, wait_for

HOUR_MS = 3_600_000


def test_statistics_of_another_member():
    with Cluster(3) as cluster:
        asked, other = cluster.followers()
        path = "/cluster/stats/" + other.name

        def with_reads():
            ok(other, "GET", "/kv")
            stats = ok(asked, "GET", path)
            return any(stats["series"]["reads_per_s"]) and stats

        stats = wait_for("a sample with reads", with_reads)
        own, samples = ok(other, "GET", "/stats"), len(stats["series"]["term"])
        equal(stats["series"], {name: values[:samples] for name, values in own["series"].items()})
        equal(ok(asked, "GET", path, since=stats["until_ms"] + HOUR_MS)["series"]["term"], [])
        other.kill()
        status, document = call(asked, "GET", path, timeout="1s")
        equal(status, 503)
        assert f"no statistics from '{other.name}'" in document["error"]["message"], document
        other.restart()


def test_events():
    def seen_by(node):
        return [(event["type"], event["node_id"])
                for event in reversed(ok(node, "GET", "/cluster/events")["events"])]

    with Cluster(3) as cluster:
        asked, other = cluster.followers()
        equal(seen_by(asked)[0], ("started", asked.name))
        ok(asked, "POST", "/cluster/leader", {"node_id": other.name})
        wait_for("the election", lambda: ("leader", other.name) in seen_by(asked))
        new = cluster.add_node()
        wait_for("the promotion", lambda: ("voter", new.name) in seen_by(asked))
        assert ("voter", asked.name) not in seen_by(new), "an old change counts as recent"
        new.kill()
        wait_for("the lost connection", lambda: ("disconnected", new.name) in seen_by(asked))
        ok(asked, "DELETE", "/cluster/nodes/" + new.name)
        wait_for("the removal", lambda: ("removed", new.name) in seen_by(asked))


def test_time_left():
    with Cluster(3, settings={"raft.election_timeout_ms": 5000}) as cluster:
        node = cluster.followers()[0]

        def left(key):
            return ok(node, "GET", "/ttl", key=key)["remaining_ms"]

        ok(node, "PUT", "/kv/%ff", "", ttl="1h")
        before = wait_for("the TTL to run", lambda: (ms := left(b"\xff")) < HOUR_MS - 500 and ms)
        # The time of the last change does not tell when this TTL ends.
        put = {"op": "put", "key_base64": "/w==", "text": "new", "keep_lease": True}
        revision = ok(node, "POST", "/txn", {"then": [put]})["revision"]
        found = ok(node, "GET", "/ttl", key=b"\xff")
        equal((found["mod_revision"], found["ttl_ms"]), (revision, HOUR_MS))
        assert 0 < found["remaining_ms"] <= before, (found, before)

        lease = ok(node, "POST", "/leases", {"ttl": "1h"})["id"]
        revision = ok(node, "PUT", "/kv/leased", "", lease=lease)["revision"]
        equal(ok(node, "GET", "/ttl", key="leased"), {"mod_revision": revision})
