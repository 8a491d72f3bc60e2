"""Goal: /stats counts the requests of all APIs, but no polling, and its metrics exist.

Method: sends writes over gRPC and polls over HTTP, until a sample has the writes.
tests/unit/http/stats_test.cpp checks the arithmetic.
"""
from api import ok
from harness import Cluster, equal, wait_for


def test_requests_and_polling():
    with Cluster() as cluster:
        node = cluster[0]

        def load():
            node.kv.Put(key=b"k", value=b"v")
            ok(node, "GET", "/kv/k", None, {"X-Kvstore-Background": "true"})
            stats = ok(node, "GET", "/stats")
            last = {name: values[-1] for name, values in stats["series"].items() if values}
            known = ("writes_per_s", "log_write_p99_ms", "term", "disk_free_bytes")
            return all(last.get(name) for name in known) and (stats, last)

        stats, last = wait_for("a sample with writes", load)
        equal({name for name, value in last.items() if value is None}, {"get_p50_ms", "get_p99_ms"})
        for name in ("reads_per_s", "errors_per_s"):
            assert not any(stats["series"][name]), stats
        equal(stats["limits"], {"waiting_writes": node.metric("kvstore_engine_proposals_limit"),
                                "watches": node.metric("kvstore_engine_watches_limit")})
        equal(stats["sources"].keys(), stats["series"].keys())
        assert node.metric('kvstore_http_requests_total{api="api-http",code="200",route="background"')
        future = ok(node, "GET", "/stats", since=stats["until_ms"] + 3_600_000)
        equal(future["series"]["term"], [])
