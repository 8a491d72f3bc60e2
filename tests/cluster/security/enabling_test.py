"""Goal: auth is turned on without a failed request, and then no node serves anonymous clients.

Method: turns auth on under load, and sends anonymous requests to nodes that start, join or lag.
"""
import subprocess
import time
from functools import partial

from accounts import (APP, FAST_HASH, ROOT, Client, Load, add_app, add_root, login, ok, outcome,
                      secured, send, service_key, set_state, watch)
from harness import TIMEOUT, Cluster, equal, wait_for
from harness.pki import Pki
from tokens_test import restore

STALE = "/kv/app/a?consistency=stale&timeout=200ms"
WOULD_REFUSE = "kvstore_auth_would_refuse_total"


def test_from_no_users_to_on_under_load():
    with Cluster(3, settings=FAST_HASH | {"raft.election_timeout_ms": 2000}) as cluster:
        node, clients = cluster[0], [Client(node, None) for node in cluster.nodes * 2]

        def work(client):
            for request in [("PUT", "/kv/app/a", b"1"), ("GET", "/kv/app/a"),
                            ("GET", "/kv?prefix=app/&consistency=stale"),
                            ("GET", "/watch?prefix=app/&from_revision=1&wait=20s")]:
                status, body = client.send(*request)
                assert status == 200, (request, status, body)

        anonymous = watch(cluster[1], None, "key=other")
        next(anonymous)
        with Load([partial(work, client) for client in clients]) as load:
            load.wait()
            add_root(node)
            add_app(node)
            cluster.use(authorization=ROOT)
            set_state(node, "observe")
            load.wait()
            assert all(n.metric(WOULD_REFUSE + '{reason="unauthenticated"}') for n in cluster.nodes)
            for client, who in zip(clients, [APP, login(node), service_key(node)] * 2):
                client.authorization = who
            load.wait()
            counts = [n.metric(WOULD_REFUSE) for n in cluster.nodes]
            equal(outcome(node, APP, "PUT", "/kv/b", b""), "ok")
            load.wait()
            equal([n.metric(WOULD_REFUSE) for n in cluster.nodes], [counts[0] + 1, *counts[1:]])
            set_state(node, "on")
            revision = ok(node, "PUT", "/kv/other", b"secret")["revision"]
            load.wait()
        *progress, end = anonymous
        assert all(line["type"] == "progress" for line in progress), progress
        equal(end["error"]["code"], "unauthenticated")
        assert end["resume_from"] <= revision
        for node in cluster.nodes:
            equal(outcome(node, None, "PUT", "/kv/app/a", b""), "unauthenticated")


def test_conditions_for_turning_auth_on():
    with Cluster(3, settings=FAST_HASH, authorization=ROOT) as cluster:
        node, other = cluster.leader(), cluster.followers()[0]

        def problem(force=True):
            status, body = send(node, None, "PUT", "/auth", {"state": "on", "force": force})
            return body["error"]["message"] if status != 200 else ""

        wait_for("all members", lambda: "user 'root'" in problem())
        ok(node, "PUT", "/auth/roles/root", {})
        ok(node, "PUT", "/auth/users/root", {"roles": ["root"]})
        wait_for("a refusal", lambda: "root could not log in" in problem())
        other.stop()
        wait_for("a refusal", lambda: problem().endswith("start or remove " + other.name))
        other.restart()
        cluster.use(authorization=service_key(node, "root"))
        wait_for("a refusal", lambda: "tls.peers" in problem(force=False))
        set_state(node, "on")


def test_required_has_no_open_moment():
    """Covers a new cluster, a node that joins it, and the restore of an open cluster."""
    with Cluster() as source:
        ok(source[0], "PUT", "/kv/app/a", b"1")
        snapshot = ok(source[0], "GET", "/admin/snapshot")
    with secured() as first, Cluster(0, settings=first[0].settings, authorization=ROOT) as cluster:
        statuses = set()

        def attack():
            for node in first.nodes + cluster.nodes:
                for request in [("GET", STALE), ("PUT", "/kv/b?timeout=200ms", b"")]:
                    try:
                        statuses.add(send(node, None, *request)[0])
                    except OSError:
                        time.sleep(0.002)

        with Load([attack] * 2) as load:
            equal(ok(restore(cluster, snapshot), "GET", STALE.replace("200ms", "9s"))["version"], 1)
            cluster.make_node("--bootstrap").restart()
            joining = first.add_node(admit=False)
            load.wait(2)
            equal(send(joining, None, "GET", "/readyz/auth")[0], 503)
            equal(outcome(joining, ROOT, "GET", STALE), "unreachable")
            ok(first[0], "POST", "/cluster/nodes",
               {"node_id": joining.name, "address": joining.raft_address})
            joining.wait_ready()
            load.wait()
        equal(statuses, {401, 503})
        for state in ("off", "observe"):
            equal(send(joining, ROOT, "PUT", "/auth", {"state": state})[0], 409)


def test_required_needs_a_way_in_for_root():
    pki = Pki()
    with Cluster(settings={"auth.required": True, "auth.open_metrics": True}, pki=pki,
                 tls=pki.user("root")) as cluster:
        equal(cluster[0].http("PUT", "/api/v1/kv/a", b"1")[0], 200)
        anonymous = cluster[0].using(tls=pki.client())
        equal([anonymous.http("GET", path)[0] for path in ("/api/v1/kv/a", "/metrics")], [401, 200])
        waiting = cluster.add_node(admit=False)
        equal(waiting.status()["node"]["node_id"], waiting.name)
        equal(waiting.http("GET", "/api/v1" + STALE)[0], 503)
        node = cluster.make_node("--bootstrap", "--set=tls.client_certificate=off")
        done = subprocess.run(map(str, node.command()), capture_output=True, timeout=TIMEOUT)
        assert done.returncode != 0 and b"root could not log in" in done.stderr, done


def test_a_new_node_hides_the_history_that_it_replays():
    with Cluster(settings=FAST_HASH, authorization=ROOT) as cluster:
        leader = cluster[0]
        for _ in range(40):
            ok(leader, "PUT", "/kv/app/a", bytes(500_000))
        add_root(leader)
        set_state(leader, "on")
        node, statuses = cluster.add_node(admit=False), set()
        assert (node.data_dir / "CATCHING_UP").exists()
        with Load([lambda path=path: statuses.add(send(node, None, "GET", path)[0])
                   for path in (STALE, STALE, "/watch?prefix=app/&from_revision=1&wait=1s")]) as load:
            ok(leader, "POST", "/cluster/nodes",
               {"node_id": node.name, "address": node.raft_address})
            wait_for("the rules", lambda: outcome(node, None, "GET", STALE) == "unauthenticated")
            load.wait()
        assert statuses <= {401, 503}, statuses
        finish_catching_up(node)


def finish_catching_up(node):
    ok(node, "POST", "/admin/snapshot")
    wait_for("the file to be removed", lambda: not (node.data_dir / "CATCHING_UP").exists())


def test_a_restart_does_not_end_catching_up():
    with Cluster(2) as cluster:
        node = cluster[0]
        ok(node, "PUT", "/kv/app/a", b"1")
        finish_catching_up(node)
        cluster[1].kill()
        node.kill()
        (node.data_dir / "CATCHING_UP").touch()
        node.start()
        equal(outcome(node, None, "GET", STALE), "too_stale")
        cluster[1].start()
        wait_for("a stale read", lambda: outcome(node, None, "GET", STALE) == "ok")


def test_a_certificate_without_a_user_costs_nothing_while_auth_is_off():
    pki = Pki()
    with Cluster(2, pki=pki, tls=pki.user("nobody")) as cluster:
        equal(cluster[0].http("PUT", "/api/v1/kv/a", b"1")[0], 200)
        cluster[1].kill()  # a barrier would outlast the client's timeout
        equal(cluster[0].http("GET", f"/api/v1/kv/b?consistency=stale&timeout={4 * TIMEOUT}s")[0], 404)


def test_stale_reads_need_recent_rules():
    with secured(2, {"auth.stale_ms_max": 300}) as cluster:
        node = cluster[0]
        ok(node, "PUT", "/kv/app/a", b"1")
        token = login(node, "root", "root secret")
        finish_catching_up(node)
        cluster[1].kill()
        wait_for("the limit", lambda: outcome(node, token, "GET", STALE) == "too_stale")
        node.kill()
        node.settings["auth.stale_ms_max"] = 0
        node.start()
        wait_for("a stale read", lambda: outcome(node, token, "GET", STALE) == "ok")
