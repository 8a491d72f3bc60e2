"""Goal: a hostile client gains nothing from the exceptions, limits and retries of the engine.

Method: sends requests that are allowed only by an exception to the rules, or that only cause
errors and conflicts.  Checks what their responses reveal, and that root can still act.
"""
import contextlib
import socket

import grpc

from guarded import call, guarded, may, succeed
from harness import MIB, TIMEOUT, basic, equal, wait_for


def test_a_size_limit_reveals_no_forbidden_key():
    """The values that a nested transaction names are limited to 64 MiB together."""
    with guarded() as node:
        node.root.kv.Put(key=b"secret", value=b"1234")
        user = node.user(may("read", "write", prefix="own/"))
        user.kv.Put(key=b"own/large", value=bytes(MIB))
        padding = {"request_txn": {"compare": [{"key": b"own/large"}] * 64}}

        def probe(key):
            always = {"key": key, "target": "MOD", "result": "NOT_EQUAL", "mod_revision": -1}
            try:
                user.kv.Txn(compare=[always], success=[{"request_put": {"key": b"own/a"}}],
                            failure=[padding])
            except grpc.RpcError as error:
                return error.code().name
            return "OK"

        equal([probe(b"own/absent"), probe(b"own/large")], ["OK", "INVALID_ARGUMENT"])
        equal([probe(b"absent"), probe(b"secret")], ["PERMISSION_DENIED"] * 2)


def test_a_range_without_keys_cannot_be_granted():
    with guarded() as node:
        user, other = node.user(), node.user()
        before = node.state()
        grant = {"start": "", "end": "\0", "access": ["grant"]}
        for role in (other.user, "root", "missing"):
            path = f"/auth/roles/{role}/permissions"
            equal(call(user, "POST", path, grant)[0], 403)
            equal(call(user, "DELETE", path + "?start=&end=%00")[0], 403)
        equal(node.state(), before)


def test_changes_of_the_rules_are_limited_except_for_root():
    """Each change makes the concurrent ones of root start again."""
    with guarded() as node:
        user, other = node.user(), node.user()
        statuses = []

        def log_out():
            statuses.append(call(user, "POST", "/auth/logout")[0])
            return statuses[-1] != 200

        while not log_out():
            assert len(statuses) < 500
        assert len(statuses) > 32 and statuses[-1] == 429, statuses
        succeed(user, "GET", "/auth/keys")
        succeed(other, "POST", "/auth/logout")
        for _ in statuses:
            succeed(node.root, "POST", "/auth/logout")
        wait_for("the next change", lambda: not log_out())


def test_refused_requests_hold_no_slot():
    """The server still waits for the rest of each body, so that it can keep the connection."""
    limits = {"apis.0.options.max_waiting_requests": 4, "apis.0.options.body_timeout_ms": 600_000}
    with guarded(settings=limits) as node, contextlib.ExitStack() as connections:
        def announce(request, content_type="application/json"):
            sock = connections.enter_context(
                socket.create_connection(("127.0.0.1", node.root.http_port), TIMEOUT))
            sock.sendall(f"{request} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 20\r\n"
                         f"Content-Type: {content_type}\r\n\r\n".encode())
            return sock

        for _ in range(5):
            refused = [announce("GET /api/v1/auth"), announce("PUT /api/v1/auth", "text/plain")]
            equal([int(sock.recv(4096).split()[1]) for sock in refused], [400, 415])
        succeed(node.root, "PUT", "/auth/roles/new", {})


def test_a_service_key_creates_no_other_credential():
    with guarded() as node:
        thief = node.user(password="old")
        owner = thief.using(authorization=basic(thief.user, "old"))
        for request in (("POST", "/auth/keys", {"label": "more"}),
                        ("PUT", f"/auth/users/{thief.user}", {"password": "new"})):
            equal(call(thief, *request)[0], 403)
            succeed(owner, *request)


def test_observe_reports_a_service_key_that_creates_a_credential():
    with guarded() as node:
        program = node.user()
        succeed(node.root, "PUT", "/auth", {"state": "observe"})
        succeed(program, "POST", "/auth/keys", {})
        succeed(program, "PUT", f"/auth/users/{program.user}", {"password": "new"})
        equal(node.root.metric('kvstore_auth_would_refuse_total{reason="permission_denied"}'), 2)
