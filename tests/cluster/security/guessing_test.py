"""Goal: guessing is slow, and neither guessing nor a flood of refused requests hurts other users.

Method: attacks a real server from several loopback networks, and counts responses and hashes.  The
response times are printed, not asserted.
"""
import itertools
import select
import statistics
import sys
import time
from collections import Counter

from accounts import (APP, FAST_HASH, ROOT, Client, Load, add_app, add_root, login, ok, outcome,
                      secured, set_state)
from harness import TIMEOUT, Cluster, basic, equal, wait_for

READ = ("GET", "/kv/app/a")
HASHES = "kvstore_auth_password_hashes_total"
DEFAULT_COST = {"auth.hash_cost": 5}


def milliseconds(client, *request):
    started = time.perf_counter()
    status, _ = client.send(*request)
    return status, (time.perf_counter() - started) * 1000


def p99(client):
    results = [milliseconds(client, *READ) for _ in range(500)]
    equal({status for status, _ in results}, {200})
    return sorted(ms for _, ms in results)[494]


def test_a_flood_of_wrong_passwords_costs_few_hashes():
    sys.setswitchinterval(0.0001)  # otherwise the attacking thread delays the measuring one
    with secured(settings=DEFAULT_COST) as cluster:
        node = cluster[0]
        ok(node, "PUT", "/kv/app/a", b"1")
        user, numbers, codes = Client(node, login(node)), itertools.count(), Counter()
        attacker, quiet = Client(node, None, "127.0.1.1"), p99(user)

        def guess():
            wrong = {"user": "app", "password": str(next(numbers))}
            status, body = attacker.send("POST", "/auth/login", wrong)
            codes[status, body["error"]["code"]] += 1
            assert status != 429 or 1 <= int(attacker.response.getheader("Retry-After")) <= 60

        hashes, started = node.metric(HASHES), time.monotonic()
        with Load([guess]) as load:
            load.wait(20)
            attacked = p99(user)
            equal(outcome(node, APP, *READ, source="127.0.2.1"), "ok")
            load.wait(500)
        rate = codes.total() / (time.monotonic() - started)
        print(f"{rate:.0f} guesses/s, {dict(codes)}; p99 {quiet:.2f} ms, then {attacked:.2f} ms")
        equal(codes.keys(), {(401, "login_failed"), (429, "too_many_logins")})
        # After 5 failures the delays double, so 12 failures take two minutes.
        assert 5 <= codes[401, "login_failed"] < 12, codes
        equal(node.metric(HASHES) - hashes, codes[401, "login_failed"] + 1)
        equal(node.metric('kvstore_auth_logins_total{result="failed"}'), codes.total())
        equal(node.metric('kvstore_auth_refused_total{reason="too_many_logins"}'),
              codes[429, "too_many_logins"])


def test_a_host_with_the_old_password_does_not_lock_out_the_new_one():
    with secured() as cluster:
        node = cluster[0]
        ok(node, "PUT", "/kv/app/a", b"1")
        equal(outcome(node, APP, *READ, source="127.0.1.1"), "ok")
        ok(node, "PUT", "/auth/users/app", {"password": "new"})
        hashes = node.metric(HASHES)
        for host in range(2, 14):
            old = {outcome(node, APP, *READ, source="127.0.1.1") for _ in range(10)}
            new = outcome(node, basic("app", "new"), *READ, source=f"127.0.1.{host}")
            equal((new, old), ("ok", {"login_failed"}))
        equal(node.metric(HASHES) - hashes, 2)


def test_correct_logins_wait_their_turn():
    """The followers are paused until all logins have been sent, so that they wait together."""
    with secured(3, {"limits.request_timeout_ms": 1000 * TIMEOUT}) as cluster:
        node, others = cluster.leader(), cluster.followers()
        ok(node, "PUT", "/kv/app/a", b"1")
        for route in READ, ("POST", "/auth/login"):
            clients = {f"{route[0]}{number}": Client(node, None) for number in range(130)}
            for user, client in clients.items():
                ok(node, "PUT", f"/auth/users/{user}", {"password": user, "roles": ["app"]})
                client.authorization = basic(user, user)
            for other in others:
                other.pause()
            for user, client in clients.items():
                client.start(*route, {"user": user, "password": user} if "POST" in route else None)
            for other in others:
                other.resume()
            equal(Counter(client.receive()[0] for client in clients.values()), {200: 130})


def test_logins_outlast_the_default_timeout():
    """A pause of the node stands for a busy machine."""
    with secured(settings=DEFAULT_COST) as (node,):
        users = [f"user{number}" for number in range(40)]
        for user in users:
            ok(node, "PUT", f"/auth/users/{user}", {"password": user, "roles": ["app"]})
        anonymous, calls, clients, hashes = node.using(authorization=None), [], [], node.metric(HASHES)
        native = anonymous.stub("kvstore.v1.KvStore")
        for etcd_user, native_user, reader, http_user in zip(*[iter(users)] * 4, strict=True):
            calls += [anonymous.auth.Authenticate.future(name=etcd_user, password=etcd_user),
                      native.Login.future(user=native_user, password=native_user)]
            clients += [Client(node, basic(reader, reader)), Client(node, None)]
            clients[-2].start(*READ)
            clients[-1].start("POST", "/auth/login", {"user": http_user, "password": http_user})
        calls += [node.auth.UserAdd.future(name=f"new {user}", password=user) for user in users[:10]]
        wait_for("the first hashes", lambda: node.metric(HASHES) > hashes + 4)
        node.pause()
        time.sleep(7.5)
        node.resume()
        # A request that was past its hash during the pause has timed out.
        assert 429 not in [client.receive()[0] for client in clients]
        assert "RESOURCE_EXHAUSTED" not in [call.code().name for call in calls]
        assert node.metric(HASHES) >= hashes + len(users)


def test_an_unknown_user_costs_the_same_hash():
    with secured(settings=DEFAULT_COST) as cluster:
        node, times, bodies = cluster[0], {"app": [], "nobody": []}, []
        hashes = node.metric(HASHES)
        for network, user in itertools.product(range(1, 11), times):
            client = Client(node, basic(user, "wrong"), f"127.0.{network}.1")
            started = time.perf_counter()
            bodies.append(client.send(*READ))
            times[user].append((time.perf_counter() - started) * 1000)
        print({user: f"{statistics.median(ms):.1f} ms" for user, ms in times.items()})
        equal((bodies[0][0], bodies), (401, bodies[:1] * 20))
        equal(node.metric(HASHES) - hashes, 20)


def test_waiting_requests_are_limited_per_source():
    """Without a quorum, requests wait for their barrier, so those above a limit return first."""
    settings = FAST_HASH | {"limits.request_timeout_ms": 4000 * TIMEOUT,
                            "apis.0.options.max_waiting_requests": 1000}
    with Cluster(3, settings=settings, authorization=ROOT) as cluster:
        node = cluster.leader()
        add_root(node)
        add_app(node)
        ok(node, "PUT", "/kv/app/a", b"1")
        set_state(node, "on")
        token, others = login(node), cluster.followers()
        for other in others:
            other.pause()
        timeout = f"?timeout={2 * TIMEOUT}s"
        large = ("PUT", "/kv/b" + timeout, bytes(1000_000))  # 16 of a source's 512 units
        floods = [(None, large, 32, 401, 401), (token, large, 32, 429, 403),
                  (None, ("GET", "/metrics"), 4, 401, 401),
                  (token, ("GET", "/auth" + timeout), 256, 429, 200)]
        waiting = []
        for number, (who, request, limit, above, final) in enumerate(floods, 1):
            clients = [Client(node, who, f"127.0.{number}.1") for _ in range(limit + 1)]
            for client in clients:
                client.start(*request)
            sockets = {client.connection.sock: client for client in clients}
            first = sockets.pop(select.select(sockets, [], [], TIMEOUT)[0][0])
            equal((number, first.receive()[0]), (number, above))
            waiting.append((sockets, final))
        stale = ("GET", "/kv/app/a?consistency=stale")
        equal([outcome(node, who, *stale) for who in (token, token[:-1])], ["ok", "invalid_token"])
        equal([select.select(sockets, [], [], 0)[0] for sockets, _ in waiting], [[]] * len(floods))
        for other in others:
            other.resume()
        for sockets, final in waiting:
            equal({client.receive()[0] for client in sockets.values()}, {final})
