"""Goal: a client chooses the interval between the heartbeats of its watch.

Method: reads more heartbeats of an idle watch than the server's default interval would deliver.
"""
import contextlib
import json

from api import call, ok
from harness import Cluster, equal, wait_for


def test_the_client_sets_the_interval():
    with Cluster() as cluster, contextlib.closing(cluster[0].connect(cluster[0].http_port)) as link:
        node, lines = cluster[0], []
        link.request("GET", "/api/v1/watch?key=idle&heartbeat=100ms",
                     headers={"Accept": "application/x-ndjson"})
        response = link.getresponse()
        revision = ok(node, "PUT", "/kv/other", b"")["revision"]

        def has_advanced():
            lines.append(json.loads(response.readline()))
            return len(lines) >= 6 and lines[-1]["revision"] == revision

        wait_for("six heartbeats", has_advanced)
        equal({line["type"] for line in lines}, {"progress"})
        for query in ({"heartbeat": "99ms"}, {"heartbeat": "11m"}, {"heartbeat": "1s", "wait": "1s"}):
            status, document = call(node, "GET", "/watch", **query)
            assert status == 400 and "heartbeat" in document["error"]["message"], document
