"""Goal: only a current credential of this cluster identifies a user, on every node at once.

Method: sends damaged, expired, revoked and foreign credentials to real servers.
"""
import base64
import hmac
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor

from accounts import (APP, FAST_HASH, ROOT, Client, add_app, add_root, login, ok, outcome, secured,
                      send, service_key, set_state, watch)
from harness import CLIENT, MIB, Cluster, basic, equal, wait_for
from harness.pki import Pki

PUT = ("PUT", "/kv/app/a", b"1")


def test_bad_tokens_fail_even_with_a_valid_certificate():
    with secured() as other:
        foreign = [login(other[0]), service_key(other[0])]
    pki = Pki()
    settings = {"tls.clients": "optional"}
    with secured(settings=settings, pki=pki, tls=pki.user("root")) as cluster:
        node, before_logout = cluster[0], login(cluster[0])
        equal(outcome(node, before_logout, "POST", "/auth/logout"), "ok")
        before_password = login(node)
        equal(outcome(node, before_password, *PUT), "ok")
        ok(node, "PUT", "/auth/users/app", {"password": "app secret"})
        deleted = ok(node, "POST", "/auth/keys", {"user": "app"})
        equal(outcome(node, "Bearer " + deleted["key"], *PUT), "ok")
        ok(node, "DELETE", f"/auth/keys/{deleted['id']}")
        bad = [*foreign, before_logout, before_password, "Bearer " + deleted["key"]]
        for good in (login(node), service_key(node)):
            equal(outcome(node, good, *PUT), "ok")
            bad += [good[:-1], good[:30] + "AB"[good[30] == "A"] + good[31:]]

        node.settings["auth.session_ms"] = 1000
        node.restart()
        expiring = [login(node), service_key(node, ttl_ms=1000)]
        wait_for("the expiry", lambda: all(outcome(node, t, *PUT) != "ok" for t in expiring))
        equal(node.using(authorization=None).http("GET", "/api/v1/auth/users")[0], 200)
        for token in bad + expiring:
            equal(outcome(node, token, *PUT), "invalid_token")
            status, body = node.using(authorization=token).http("GET", "/api/v1/kv/app/a")
            assert status == 401 and b"invalid_token" in body, (token, status, body)


def test_a_restore_ends_sessions_and_keeps_the_rules():
    with secured() as old, Cluster(0, settings=old[0].settings, authorization=ROOT) as new:
        session, key = login(old[0]), service_key(old[0])
        old[0].restart()
        equal(outcome(old[0], session, *PUT), "ok")
        ok(old[0], "POST", "/auth/roles/app/permissions", {"prefix": "app/", "access": ["read"]})
        restored = restore(new, ok(old[0], "GET", "/admin/snapshot"))
        read = ("GET", "/kv/app/a")
        equal([outcome(restored, who, *read) for who in (None, session, key, APP, login(restored))],
              ["unauthenticated", "invalid_token", "ok", "ok", "ok"])
        equal(outcome(restored, key, *PUT), "permission_denied")


def forge_session(node, data):
    """Returns true if the bytes after the key of the auth settings can sign a session of root."""
    scope = b"kvs1_" + node.status()["cluster_id"].encode()
    for record in data.split(b"auth/state")[1:]:
        for start, user in ((start, user) for start in range(64) for user in (1, 2)):
            body = struct.pack("<QIQQ", user, 1, 1 << 62, 0)
            key = hmac.digest(record[start:start + 32], scope, "sha256")
            token = base64.urlsafe_b64encode(body + hmac.digest(key, body, "sha256")[:16])
            if outcome(node, "kvs1_" + token.decode().rstrip("="), "GET", "/auth/users") == "ok":
                return True
    return False


def test_a_backup_cannot_sign_sessions():
    with secured() as old, Cluster(0, settings=old[0].settings, authorization=ROOT) as new:
        log = b"".join(file.read_bytes() for file in (old[0].data_dir / "log").rglob("*")
                       if file.is_file())
        assert forge_session(old[0], log), "the attack must work with the node's own files"
        snapshot = ok(old[0], "GET", "/admin/snapshot")
        assert b"auth/state" in snapshot and not forge_session(old[0], snapshot)
        assert not forge_session(restore(new, snapshot), snapshot + log)


def restore(cluster, snapshot):
    node, file = cluster.make_node("--bootstrap"), cluster.dir / "snapshot"
    file.write_bytes(snapshot)
    subprocess.run([CLIENT, "snapshot", "restore", file, "--data-dir",
                    node.data_dir], check=True, capture_output=True)
    node.restart()
    return node


def test_a_password_works_at_the_first_attempt():
    """Each request comes from another network, so each needs a hash."""
    with secured() as cluster:
        node, value = cluster[0], bytes(range(256)) * (3 * MIB // 256)
        requests = [("PUT", "/kv/app/large", value), ("GET", "/kv/app/large?consistency=stale"),
                    ("GET", "/kv?prefix=app/&keys_only=true"), ("POST", "/leases", {"ttl": "9s"}),
                    ("GET", "/watch?prefix=app/&from_revision=1&wait=20s"), ("GET", "/metrics"),
                    ("GET", "/admin/snapshot"), ("GET", "/cluster/status"), ("GET", "/auth/users")]
        hashes = node.metric("kvstore_auth_password_hashes_total")
        for number, request in enumerate(requests, 1):
            equal((request[1], outcome(node, ROOT, *request, source=f"127.0.{number}.1")),
                  (request[1], "ok"))
        _, health = send(node, ROOT, "GET", "/health", source="127.1.0.1")
        equal(health["checks"]["leader"]["message"], node.name)
        equal(send(node, None, "GET", "/health")[1]["checks"]["leader"]["message"], "ok")
        with ThreadPoolExecutor(32) as pool:
            results = pool.map(lambda _: outcome(node, APP, *PUT, source="127.2.0.1"), range(64))
            equal(set(results), {"ok"})
        equal(node.metric("kvstore_auth_password_hashes_total") - hashes, len(requests) + 2)


def test_passwords_need_a_secure_connection():
    address = subprocess.check_output(["hostname", "-I"], text=True).split()[0]
    with secured() as cluster:
        node, root = cluster[0], login(cluster[0], "root", "root secret")
        for who, *request in [(APP, *PUT), (root, "PUT", "/auth/users/app", {"password": "x"}),
                              (None, "POST", "/auth/login", {"user": "app", "password": "x"})]:
            equal(outcome(node, who, *request, source=address), "tls_required")
        equal(outcome(node, root, *PUT, source=address), "ok")


def test_imported_hashes_have_a_cost_limit():
    with secured() as cluster:
        node, hash = cluster[0], "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"
        ok(node, "PUT", "/auth/users/app", {"password_hash": hash})
        equal(outcome(node, basic("app", "U*U"), *PUT), "ok")
        slow = {"password_hash": hash.replace("$05$", "$31$")}
        equal(send(node, ROOT, "PUT", "/auth/users/app", slow)[0], 400)


def test_a_lagging_node_follows_acknowledged_changes():
    """The node is paused during each change, and finds the requests waiting when it resumes."""
    settings = FAST_HASH | {"limits.request_timeout_ms": 30000}
    with Cluster(3, settings=settings, authorization=ROOT) as cluster:
        leader, follower = cluster.leader(), cluster.followers()[0]

        def while_lagging(change):
            follower.pause()
            for _ in range(4):
                ok(leader, "PUT", "/kv/filler", bytes(MIB))
            expected, clients = change(), []
            for who, request, _ in expected:
                clients.append(Client(follower, who))
                clients[-1].start(*request)
            follower.resume()
            equal([client.receive()[0] for client in clients], [row[2] for row in expected])

        def new_credentials():
            add_root(leader)
            add_app(leader)
            return [(who, ("GET", "/auth/keys"), 200) for who in (APP, login(leader))]

        def new_permission():
            ok(leader, "POST", "/auth/roles/app/permissions",
               {"key": "filler", "access": ["read", "write"]})
            ok(leader, "PUT", "/auth/roles/app", {"capabilities": ["backup"]})
            requests = [("PUT", "/kv/filler", b""), ("GET", "/kv/filler"),
                        ("GET", "/watch?key=filler&from_revision=1&wait=20s"),
                        ("GET", "/admin/snapshot?consistency=stale")]
            key = service_key(leader)
            return [(who, request, 200) for who in (token, key) for request in requests]

        def revocation():
            ok(leader, "PUT", "/auth/roles/app", {"permissions": []})
            return [(token, PUT, 403), (token, ("GET", "/kv/filler"), 403)]

        def auth_off():
            set_state(leader, "off")
            return [(None, ("PUT", "/kv/filler", b""), 200), (None, ("GET", "/kv/filler"), 200)]

        while_lagging(new_credentials)
        set_state(leader, "on")
        token = login(follower)
        for change in (new_permission, revocation, auth_off):
            while_lagging(change)


def test_a_watch_outlives_its_token_but_not_a_logout():
    with secured(settings={"auth.session_ms": 2000}) as cluster:
        node = cluster[0]
        token = login(node)
        lines = watch(node, token, "prefix=app/")
        equal(next(lines)["type"], "progress")
        wait_for("the expiry", lambda: outcome(node, token, "GET", "/auth") == "invalid_token")
        revision = ok(node, *PUT)["revision"]
        equal(next(line for line in lines if line["type"] != "progress")["revision"], revision)
        equal(outcome(node, APP, "POST", "/auth/logout"), "ok")
        equal(list(lines)[-1]["resume_from"], revision + 1)
