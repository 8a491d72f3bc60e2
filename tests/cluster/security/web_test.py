"""Goal: a web page cannot use a node on the visitor's machine.

Method: sends the requests that a browser sends for a hostile page, to both API ports.
"""
from harness import Cluster, equal


def test_pages_of_other_origins_are_refused():
    with Cluster() as cluster:
        node, page = cluster[0], {"Origin": "https://evil.example"}
        txn = b'{"then":[{"op":"put","key":"a","value":"1"}]}'
        for content_type in ({}, {"Content-Type": "application/x-www-form-urlencoded"}):
            status, body = node.http("POST", "/api/v1/txn", txn, page | content_type)
            assert status == 403 and b"cross_origin" in body, (status, body)
            equal(node.request("POST", "/v3/kv/put", b'{"key":"YQ=="}', page | content_type)[0], 403)
        equal(node.kv.Range(key=b"a").count, 0)


def test_unknown_hosts_are_refused():
    with Cluster() as cluster:
        node, host = cluster[0], {"Host": "evil.example"}
        status, body = node.http("GET", "/api/v1/kv/a", headers=host)
        assert status == 421 and b"unknown_host" in body, (status, body)
        equal(node.request("POST", "/v3/kv/range", {"key": "YQ=="}, host)[0], 421)
