"""Goal: the mirrors of a new chain can start in any order, and no start deletes users without --force.

Method: real servers.  A relay refuses one request, as a source does whose base turns auth on meanwhile.
"""
import itertools

from harness import Cluster, equal, wait_for
from harness.relay import Relay
from mirrors import (
    Mirror,
    as_root,
    await_copy,
    await_equal,
    copy_once,
    keys,
    leases,
    mirror,
    ok,
    put,
    status,
    turn_auth_on,
)

BODY = b'{"error":{"code":"unauthenticated","message":"the request has no user","retryable":false,"committed":"no"}}'
REFUSAL = (b"HTTP/1.1 401 Unauthorized\r\nContent-Type: application/json\r\nConnection: close\r\n"
           b"Content-Length: %d\r\n\r\n%s" % (len(BODY), BODY))


def refusing(node, refused):
    numbers = itertools.count()

    def serve(link):
        request = link.read_request()
        for piece in [REFUSAL] if next(numbers) in refused else link.exchange(*request):
            link.client.sendall(piece)
    return Relay(node.http_port, serve)


def test_only_a_repeated_refusal_ends_the_mirror():
    with Cluster() as source, Cluster() as standby:
        for number in range(3):
            put(source, f"key{number}")
            with refusing(source[0], [number]) as relay, Mirror(relay.address, standby):
                await_copy(source, standby)
        with refusing(source[0], range(1000)) as relay:
            assert "has no user" in mirror("run", relay.address, standby, f"--keep-dir={standby.dir}", code=6)


def test_the_end_of_a_chain_can_start_first():
    with Cluster() as primary, Cluster() as middle, Cluster() as end, Mirror(middle, end):
        put(primary, "key")
        await_copy(middle, end)
        copy_once(primary, middle)
        await_equal(middle, end)
        equal(keys(end), ["key"])


def test_the_end_of_a_secured_chain_can_start_first():
    with Cluster() as primary, Cluster() as middle, Cluster() as end:
        for site in primary, middle, end:
            turn_auth_on(site)
        logins = [*as_root(primary, "from", "secret"), *as_root(end, "to", "secret"), "--allow-open-raft-port"]
        copy_once(middle, end, *logins)
        put(primary, "key")
        copy_once(primary, middle, *logins)
        copy_once(middle, end, *logins)
        equal(keys(end), ["key"])


def test_the_end_of_a_chain_keeps_the_keys_that_its_source_has_discarded():
    with Cluster() as primary, Cluster() as middle, Cluster() as end:
        put(middle, "discarded")
        copy_once(middle, end)
        for key in "ab":
            put(primary, key)
        copy_once(primary, middle, "--force")
        assert "has writes that" in mirror("run", middle, end, code=5)
        equal(keys(end), ["discarded"])


def test_the_end_of_a_chain_keeps_a_discarded_lease():
    with Cluster() as primary, Cluster() as middle, Cluster() as end:
        ok(middle[0], "POST", "/leases", {"ttl": "1h"})
        copy_once(middle, end)
        put(primary, "key")
        copy_once(primary, middle, "--force")
        assert "has writes that" in mirror("run", middle, end, code=5)
        equal(len(leases(end)), 1)


def test_the_end_of_a_chain_keeps_its_own_users():
    with Cluster() as primary, Cluster() as middle, Cluster() as end:
        turn_auth_on(end)
        ok(end[0], "PUT", "/auth/users/own", {"password": "secret"})
        copy_once(middle, end, *as_root(end, "to", "secret"))
        put(primary, "key")
        turn_auth_on(primary)
        logins = [*as_root(primary, "from", "secret"), *as_root(end, "to", "secret"), "--allow-open-raft-port"]
        with Mirror(primary, middle, *logins) as first:
            first.await_log("copying changes")
        assert "has writes that" in mirror("run", middle, end, *logins, code=5)
        ok(end[0], "GET", "/auth/users/own")


def test_the_end_of_a_chain_keeps_its_own_users_with_auth_off():
    with Cluster() as primary, Cluster() as middle, Cluster() as end:
        turn_auth_on(end)
        ok(end[0], "PUT", "/auth/users/own", {"password": "secret"})
        copy_once(middle, end, *as_root(end, "to", "secret"))
        ok(end[0], "PUT", "/auth", {"state": "off"})
        put(primary, "key")
        copy_once(primary, middle)
        assert "has writes that" in mirror("run", middle, end, code=5)
        ok(end[0], "GET", "/auth/users/own")


def interrupt_first_copy(source, target, *flags):
    def serve(link):
        request = link.read_request()
        for piece in [] if status(target)["role"] == "copying" else link.exchange(*request):
            link.client.sendall(piece)
    with Relay(source[0].http_port, serve) as relay, Mirror(relay.address, target, *flags):
        wait_for("the start of the copy", lambda: status(target)["role"] == "copying")


def test_an_unfinished_copy_of_prefixes_keeps_its_own_rules():
    with Cluster() as source, Cluster() as target:
        put(source, "a/key")
        interrupt_first_copy(source, target, "--prefix=a/")
        rules = {"/auth/users/own": {"password": "secret"}, "/auth/roles/own": {}, "/namespaces/own": {"keys_max": 9}}
        for path, body in rules.items():
            ok(target[0], "PUT", path, body)
            assert "own users, roles and namespaces" in mirror("run", source, target, code=5)
            ok(target[0], "DELETE", path)
        copy_once(source, target)
        equal(keys(target), ["a/key"])
