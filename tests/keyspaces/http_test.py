"""Goal: a request over HTTP reaches the keyspace that it names, or none.

Method: real servers.  Keyspaces have the same keys with different values and revisions.
"""
import contextlib
import json
import time

from harness import MIB, TIMEOUT, Cluster, equal, wait_for
from harness.api import ok, refusal, request, turn_auth_on
from harness.keyspaces import add_host, create, folders, with_listeners
from harness.programs import client

MISSING = (404, "keyspace_not_found")
DATA_REQUESTS = [
    ("GET", "/kv/k", None), ("PUT", "/kv/k", "v"), ("PUT", "/kv/k", "v" * (3 << 20)),
    ("DELETE", "/kv/k", None), ("GET", "/kv", None), ("DELETE", "/kv?prefix=k", None),
    ("POST", "/txn", {"then": [{"op": "put", "key": "k", "text": "v"}]}),
    ("POST", "/batch", {"operations": [{"op": "put", "key": "k", "text": "v"}]}),
    ("GET", "/watch?prefix=k&wait=1s", None), ("POST", "/leases", {"ttl": "1m"}),
    ("GET", "/admin/snapshot", None), ("GET", "/auth", None)]


def first_definite_status(node):
    """Asks without a pause, because a wrong 404 would last only a moment."""
    deadline = time.monotonic() + TIMEOUT
    while (status := request(node, "GET", "/keyspaces/events/kv")[0]) == 503:
        assert time.monotonic() < deadline, f"{node.name} does not catch up"
    return status


def test_keyspaces_are_separate():
    with Cluster(3) as cluster:
        node = cluster[0]
        events = create(node, "events", keys_max=2)
        for _ in range(10):
            ok(node, "PUT", "/kv/k", "of default")
        ok(cluster[1], "PUT", "/keyspaces/events/kv/k", "of events")
        equal(ok(node, "GET", "/keyspaces/default/kv/k?raw"), b"of default")
        equal(ok(node, "GET", "/keyspaces/events/kv/k?raw"), b"of events")
        # An error has no revision of its own, and shows the newest of its keyspace.
        _, headers, _ = request(node, "GET", "/keyspaces/events/kv/k?unknown")
        equal((headers["X-Kvstore-Revision"], headers["X-Kvstore-Cluster"]),
              ("2", events["cluster_id"]))
        pinned = {"X-Kvstore-Cluster": events["cluster_id"]}
        equal(refusal(node, "GET", "/kv/k", headers=pinned), (421, "wrong_cluster"))

        ok(node, "PUT", "/keyspaces/events/kv/second", "v")
        equal(refusal(node, "PUT", "/keyspaces/events/kv/third", "v"), (507, "quota_exceeded"))
        ok(node, "PUT", "/keyspaces/events", {"keys_max": 0, "bytes_max": "1MiB", "history_keep": "until_compacted"})
        equal(refusal(node, "PUT", "/keyspaces/events", {"history_keep_ms": 1}), (400, "invalid_argument"))
        wait_for("the new quota", lambda: request(node, "PUT", "/keyspaces/events/kv/third", "v")[0] == 200)
        wait_for("the count", lambda: ok(node, "GET", "/keyspaces/events")["keys"] == 3)

        for name in ("unknown", "Events", "ev%65nts"):
            for method, path, body in DATA_REQUESTS:
                equal(refusal(node, method, f"/keyspaces/{name}{path}", body), MISSING)
        equal(refusal(node, "GET", "/keyspaces//kv/k"), (404, "unknown_route"))
        equal(refusal(node, "POST", "/keyspaces", {"name": "events"}), (409, "keyspace_exists"))
        equal(refusal(node, "GET", "/keyspaces/events/keyspaces"), (400, "invalid_argument"))
        equal(ok(node, "GET", "/kv/k?raw"), b"of default")

        own = ok(node, "GET", "/keyspaces/events/metrics").decode().splitlines()
        assert own and all('keyspace="events"' in line for line in own if line[0] != "#")
        assert node.metric('kvstore_raft_term{keyspace="events"}')
        ok(node, "DELETE", "/keyspaces/events")
        wait_for("the files to go", lambda: not any(map(folders, cluster.nodes)))
        wait_for("the series to go", lambda: b"events" not in node.http("GET", "/metrics")[1])


def test_a_request_stays_in_its_keyspace():
    with Cluster() as cluster, contextlib.closing(cluster[0].connect(cluster[0].http_port)) as slow:
        node = cluster[0]
        old = create(node, "events")
        for _ in range(5):
            ok(node, "PUT", "/keyspaces/events/kv/k", "old")
        ticket = ok(node, "POST", "/keyspaces/events/auth/ticket")["ticket"]
        slow.request("PUT", "/api/v1/keyspaces/events/kv/late",
                     headers={"Content-Length": "1", "Expect": "100-continue"})
        assert slow.sock.recv(100).startswith(b"HTTP/1.1 100")
        ok(node, "DELETE", "/keyspaces/events")
        create(node, "events")
        slow.send(b"v")
        equal(json.load(slow.getresponse())["error"]["code"], "keyspace_not_found")

        equal(ok(node, "GET", "/keyspaces/events/kv")["items"], [])
        equal(request(node, "GET", "/keyspaces/events/kv?unknown")[1]["X-Kvstore-Revision"], "1")
        equal(refusal(node, "GET", "/keyspaces/events/kv", headers={"X-Kvstore-Cluster": old["cluster_id"]}),
              (421, "wrong_cluster"))
        equal(refusal(node, "GET", f"/keyspaces/events/admin/snapshot?ticket={ticket}"),
              (401, "invalid_token"))


def test_a_keyspace_that_appears_during_a_request_is_not_denied():
    with Cluster(2) as cluster, contextlib.ExitStack() as stack:
        waiting = []
        for node, expected in zip(cluster.nodes, [(503, "unreachable"), (421, "not_hosted")]):
            for method, path, body in DATA_REQUESTS:
                if body:
                    text = (json.dumps(body) if isinstance(body, dict) else body).encode()
                    slow = stack.enter_context(contextlib.closing(node.connect(node.http_port)))
                    slow.request(method, "/api/v1/keyspaces/events" + path, headers={
                        "Content-Type": "application/json" if isinstance(body, dict) else "text/plain",
                        "Content-Length": len(text), "Expect": "100-continue"})
                    assert slow.sock.recv(100).startswith(b"HTTP/1.1 100")
                    waiting.append((path, slow, text, expected))
        create(cluster[0], "events", nodes=[cluster[0].name])
        for path, slow, text, expected in waiting:
            slow.send(text)
            response = slow.getresponse()
            equal((path, response.status, json.load(response)["error"]["code"]), (path, *expected))
        equal(ok(cluster[0], "GET", "/keyspaces/events/kv")["items"], [])


def test_other_nodes_redirect():
    with Cluster() as cluster:
        first, host = cluster[0], add_host(cluster)
        create(first, "events", nodes=[host.name])
        for node, other, base in [(first, host, "/keyspaces/events"), (host, first, "")]:
            for method, path, body in DATA_REQUESTS:
                status, _, response = request(node, method, base + path, body)
                equal((path, status, response["error"]["code"], response["error"]["hosts"]),
                      (path, 421, "not_hosted",
                       [{"node_id": other.name, "api_address": f"127.0.0.1:{other.http_port}"}]))
        equal(refusal(first, "GET", "/keyspaces/events/readyz"), (421, "not_hosted"))
        equal(refusal(host, "GET", "/keyspaces/default/readyz"), (421, "not_hosted"))
        wait_for("the host to be up to date", lambda: refusal(host, "GET", "/keyspaces/unknown/kv") == MISSING)
        equal(ok(host, "GET", "/health")["checks"]["keyspaces"]["ok"], True)


def test_a_node_that_is_cut_off_denies_no_keyspace():
    with Cluster(2) as cluster:
        first, host, new = cluster[0], add_host(cluster), cluster.add_node(admit=False)
        create(first, "events")
        client(new, "--keyspace=events", "put", "k", "v", others=[first])
        cluster[1].kill()
        for node in new, first, host:
            wait_for("the doubt", lambda node=node: refusal(node, "GET", "/keyspaces/newer/kv")[0] == 503)


def test_a_node_that_catches_up_denies_no_keyspace():
    with Cluster(3) as cluster:
        leader, late = cluster.leader(), cluster.followers()[0]
        late.stop()
        for _ in range(60):
            ok(leader, "PUT", "/kv/k", "v" * MIB)
        create(leader, "events", nodes=[leader.name])
        late.start()
        equal(first_definite_status(late), 421)


def test_a_delayed_check_does_not_make_a_copy_current():
    with Cluster() as cluster:
        first, host = cluster[0], add_host(cluster)
        wait_for("the host to be up to date", lambda: refusal(host, "GET", "/keyspaces/events/kv") == MISSING)
        host.pause()
        time.sleep(1.2)  # a check of the copy is now on its way
        create(first, "events", nodes=[first.name])
        time.sleep(3)
        host.resume()
        equal(first_definite_status(host), 421)


def test_a_slow_heartbeat_is_no_doubt():
    with Cluster(2, settings={"raft.heartbeat_ms": 2000, "raft.election_timeout_ms": 10_000}) as cluster:
        [follower] = cluster.followers()
        wait_for("a definite response", lambda: refusal(follower, "GET", "/keyspaces/events/kv") == MISSING)


def test_a_listener_serves_its_keyspace():
    with with_listeners(1, "events") as cluster:
        node = cluster[0]
        own = {"port": node.own_http}
        equal(refusal(node, "PUT", "/kv/k", "v", **own), MISSING)
        equal(refusal(node, "GET", "/readyz", **own), MISSING)
        ok(node, "GET", "/livez", **own)
        ok(node, "POST", "/keyspaces/default/keyspaces", {"name": "events"}, **own)
        wait_for("the keyspace", lambda: request(node, "GET", "/readyz", **own)[0] == 200)
        ok(node, "PUT", "/kv/k", "v", **own)
        equal(ok(node, "GET", "/keyspaces/events/kv/k?raw"), b"v")
        _, headers, _ = request(node, "GET", "/keyspaces/default/kv/k", **own)
        equal(headers["X-Kvstore-Cluster"], node.status()["cluster_id"])
        ok(node, "GET", "/stats", **own)


def test_the_first_requests_after_a_join_may_name_the_cluster():
    with Cluster(1) as cluster:
        leader = cluster[0]
        pinned = {"X-Kvstore-Cluster": leader.status()["cluster_id"]}
        for _ in range(4):  # the requests must overlap, which takes some luck
            node = cluster.add_node(admit=False)
            ok(leader, "POST", "/cluster/nodes", {"node_id": node.name, "address": node.raft_address})
            wait_for("its promotion", lambda: sum(
                member["role"] == "voter" for member in leader.status()["members"]) == len(cluster.nodes))
            connections = [node.connect(node.http_port) for _ in range(32)]
            for connection in connections:
                connection.connect()
            node.pause()
            for connection in connections:
                connection.request("PUT", "/api/v1/kv/k", "v", pinned)
            node.resume()
            for connection in connections:
                with contextlib.closing(connection):
                    response = connection.getresponse()
                    assert response.status < 300, response.read()


def test_a_new_keyspace_is_never_open():
    with Cluster(3, settings={"auth.hash_cost": 1}) as cluster:
        create(cluster[0], "older")
        turn_auth_on(cluster)
        anonymous = [node.using(authorization=None) for node in cluster.nodes]
        # A timeout this short does not wait for the keyspace.
        request(cluster[0], "POST", "/keyspaces?timeout=200ms", {"name": "events"})

        def refuses_everywhere():
            found = {request(node, "GET", "/keyspaces/events/kv?consistency=stale&timeout=1s")[0]
                     for node in anonymous}
            assert 200 not in found
            return found == {401}
        wait_for("the keyspace to ask for a user", refuses_everywhere)
        ok(cluster[1], "PUT", "/keyspaces/events/kv/k", "v")
        wait_for("the states of auth", lambda: ["on", "on", "on"] == [
            one["auth"] for one in ok(cluster[0], "GET", "/keyspaces")["keyspaces"]])
        assert "only its own users" in client(cluster[0], "--keyspace=events", "get", "k", code=6)


def test_a_new_keyspace_reports_its_inherited_auth():
    with Cluster() as cluster:
        turn_auth_on(cluster)
        equal([create(cluster[0], f"k{number}")["auth"] for number in range(40)], ["on"] * 40)
