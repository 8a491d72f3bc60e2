"""Goal: one user cannot use up a shared limit, or cause work before a permission is checked.

Method: a user takes all that a real server gives, and then another user and root ask for the same.
tests/unit/kv/shares_test.cpp fills the limits of the state machine, which takes too long here.
"""
import contextlib
import socket

from guarded import call, guarded, may, succeed
from harness import MIB, TIMEOUT, Cluster, Stream, equal, fails, wait_for

NATIVE = "kvstore.v1.KvStore"


def test_leases_of_a_user_without_permissions():
    with guarded() as node:
        user = node.user()
        grant = ("POST", "/leases", {"ttl": "1h"})
        granted = 0
        while (response := call(user, *grant))[0] < 300:
            granted += 1
            assert granted < 1000
        assert response[0] == 429 and "no write permission" in response[1]["error"]["message"]
        own = succeed(node.root, *grant)["id"]
        succeed(node.root, "DELETE", f"/auth/users/{user.user}")
        wait_for("the user's leases to end",
                 lambda: node.state()[2] == sorted([own, node.ownerless_lease]))


def test_a_forbidden_value_is_not_replicated():
    with guarded() as node:
        nobody, writer = node.user(), node.user(may("write", prefix="own/"))
        value = bytes(MIB + 1)
        before = node.root.status()["commit_index"]
        for user in (nobody, writer):
            equal(call(user, "PUT", "/kv/other", value)[0], 403)
            for attempt in (lambda u: u.kv.Put(key=b"other", value=value),
                            lambda u: u.kv.Txn(
                                failure=[{"request_put": {"key": b"other", "value": value}}]),
                            lambda u: u.stub(NATIVE).Put(key=b"other", value=value)):
                with fails("PERMISSION_DENIED"):
                    attempt(user)
        # These also need `read`.
        equal(call(writer, "PUT", "/kv/own/a?prev=true", value)[0], 403)
        equal(call(writer, "PUT", "/kv/own/a", value, {"If-None-Match": "*"})[0], 403)
        put = {"key": b"own/a", "value": value}
        for attempt in (lambda: writer.kv.Put(prev_kv=True, **put),
                        lambda: writer.kv.Txn(success=[{"request_put": put | {"prev_kv": True}}]),
                        lambda: writer.kv.Txn(compare=[{"key": b"own/a"}],
                                              success=[{"request_put": put}]),
                        lambda: writer.stub(NATIVE).Put(prev=True, **put),
                        lambda: writer.stub(NATIVE).Put(if_absent=True, **put)):
            with fails("PERMISSION_DENIED"):
                attempt()
        equal(node.root.status()["commit_index"], before)
        succeed(writer, "PUT", "/kv/own/%FF", value)
        writer.kv.Put(key=b"own/\xff", value=value)
        writer.stub(NATIVE).Put(**put)
        node.user(may("read", "write", prefix="own/")).kv.Put(prev_kv=True, **put)


def test_watches_of_a_node():
    with guarded({"limits.watches_max": 32}) as node, contextlib.ExitStack() as streams:
        def watch(user, count):
            """Returns the number of watches that were created."""
            stream = streams.enter_context(Stream(user.watch.Watch))
            for created in range(count):
                stream.send(create_request={"key": b"a"})
                if stream.receive().canceled:
                    return created
            return count

        greedy, other = (node.user(may("read", all=True)) for _ in range(2))
        equal([watch(greedy, 32), watch(other, 2), watch(node.root, 2)], [27, 2, 2])


def start(connections, user, request, length=0):
    """Sends the head of a request, and returns the socket."""
    sock = connections.enter_context(socket.create_connection(("127.0.0.1", user.http_port), TIMEOUT))
    sock.sendall(f"{request} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n"
                 f"Authorization: {user.authorization}\r\n\r\n".encode())
    return sock


def test_a_refused_upload_leaves_no_parts():
    """They would count against the limit on open uploads until they are swept."""
    with guarded() as node, contextlib.ExitStack() as connections:
        def has_parts():
            return len(node.root.http("GET", "/api/v1/admin/snapshot")[1]) > MIB

        user = node.user(may("write", all=True), password="secret")
        lease = succeed(node.root, "POST", "/leases", {"ttl": "1h"})["id"]
        equal(call(user, "PUT", f"/kv/a?lease={lease}", bytes(MIB + 1))[0], 403)
        wait_for("the removal after a refusal", lambda: not has_parts())

        login = succeed(node.anonymous, "POST", "/auth/login", {"user": user.user, "password": "secret"})
        session = user.using(authorization="Bearer " + login["token"])
        sock = start(connections, session, "PUT /api/v1/kv/a", 3 * MIB)
        sock.sendall(bytes(2 * MIB))
        wait_for("the first part", has_parts)
        succeed(session, "POST", "/auth/logout")
        sock.close()
        wait_for("the removal after a logout", lambda: not has_parts())


def test_watches_of_the_http_api():
    with guarded({"apis.0.options.max_watches": 16}) as node, contextlib.ExitStack() as connections:
        def watch(user):
            return int(start(connections, user, "GET /api/v1/watch?key=a").recv(4096).split()[1])

        greedy, other = (node.user(may("read", all=True)) for _ in range(2))
        equal([watch(greedy) for _ in range(16)], [200] * 13 + [429] * 3)
        assert "share of 16" in call(greedy, "GET", "/watch?key=a")[1]["error"]["message"]
        equal([watch(other), watch(node.root)], [200, 200])


def test_the_http_api_has_no_shares_while_auth_is_off():
    with (Cluster(settings={"apis.0.options.max_watches": 16}, authorization="Bearer x") as cluster,
          contextlib.ExitStack() as connections):
        equal([int(start(connections, cluster[0], "GET /api/v1/watch?key=a").recv(4096).split()[1])
               for _ in range(17)], [200] * 16 + [429])


def test_reads_that_wait_for_a_revision():
    with guarded() as node, contextlib.ExitStack() as connections:
        greedy, other = node.user(), node.user(may("read", all=True))
        path = "/kv/a?consistency=stale&min_revision=1000000&timeout="
        for _ in range(128):
            start(connections, greedy, f"GET /api/v1{path}10m")
        wait_for("a refusal", lambda: call(greedy, "GET", path + "50ms")[0] == 429)
        equal(call(other, "GET", path + "50ms")[1]["error"]["code"], "revision_not_reached")
