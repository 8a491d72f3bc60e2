"""Goal: revoked access ends, also where the revocation cannot arrive or a crash undoes it.

Method: real nodes at the default settings, which lose their quorum or are killed.
"""
import subprocess
from concurrent.futures import ThreadPoolExecutor

from accounts import APP, FAST_HASH, ROOT, add_root, login, ok, outcome, secured, send, set_state, watch
from harness import CLIENT, TIMEOUT, Cluster, Node, basic, equal, wait_for
from harness.pki import Pki

STALE = ("GET", "/kv/app/a?consistency=stale&timeout=200ms")
SNAPSHOT = "/api/v1/admin/snapshot?consistency=stale"


def test_on_a_cut_off_node() -> None:
    pki = Pki()
    with ThreadPoolExecutor() as pool, \
         secured(3, {"tls.clients": "optional"}, pki=pki, tls=pki.user("root")) as cluster:
        node, others = cluster[0], cluster.nodes[1:]
        ok(node, "PUT", "/kv/app/a", b"1")
        token, lines = login(node), watch(node, APP, "prefix=app/")
        next(lines)
        rest = pool.submit(list, lines)
        for other in others:
            other.kill()
        wait_for("the limit", lambda: outcome(node, token, *STALE) == "too_stale")
        equal(rest.result(TIMEOUT)[-1]["error"]["code"], "unreachable")

        equal(outcome(node, token, "GET", "/cluster/status?timeout=200ms"), "ok")
        by_certificate = node.using(authorization=None)
        equal([by_certificate.http("GET", path)[0] for path in ("/metrics", SNAPSHOT)], [200, 200])
        others[0].start()
        wait_for("a stale read", lambda: outcome(node, token, *STALE) == "ok")


def test_anonymous_access_after_a_crash() -> None:
    with Cluster(3, settings=FAST_HASH, authorization=ROOT) as cluster:
        leader = cluster.leader()
        ok(leader, "PUT", "/kv/app/a", b"1")
        for node in cluster.nodes:
            ok(node, "GET", "/kv/app/a")
            ok(node, "POST", "/admin/snapshot")  # the key outlasts the crash
            wait_for("the catch-up", lambda node=node: not (node.data_dir / "CATCHING_UP").exists())
        add_root(leader)
        for node in cluster.nodes:
            ok(node, "GET", "/kv/app/a")
        set_state(leader, "on")
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            node.start()
            refusal = outcome(node, None, *STALE)
            assert refusal in ("too_stale", "unreachable"), (node.name, refusal)
            node.kill()


def make_key(node: Node, authorization: str | None, user: str, label: str) -> str:
    status, body = send(node, authorization, "POST", "/auth/keys", {"user": user, "label": label})
    equal(status, 200)
    return f"Bearer {body['key']}"


def working(node: Node, keys: dict[str, str]) -> list[str]:
    return [label for label, key in keys.items() if outcome(node, key, "GET", "/auth") == "ok"]


def test_keys_end_with_the_password_that_made_them() -> None:
    with secured() as cluster:
        node, admin = cluster[0], basic("admin", "secret")
        ok(node, "PUT", "/auth/users/admin", {"password": "secret", "roles": ["root"]})
        makers = {"password": APP, "session": login(node), "root": ROOT, "admin": admin,
                  "admin's key": make_key(node, admin, "root", "parent")}
        keys = {label: make_key(node, who, "app", label) for label, who in makers.items()}
        node.restart()

        def revoked(method: str, user: str, body: dict[str, object] | None = None) -> list[str]:
            response = ok(node, method, "/auth/users/" + user, body)
            return sorted(key["label"] for key in response.get("revoked_keys", []))

        equal(revoked("PUT", "app", {"password": "new"}), ["password", "session"])
        equal(working(node, keys), ["root", "admin", "admin's key"])
        equal(revoked("PUT", "admin", {"password": "routine", "keep_keys": True}), [])
        equal(revoked("PUT", "admin", {"roles": []}), [])
        equal(revoked("DELETE", "admin"), ["admin", "admin's key", "parent"])
        equal(working(node, keys), ["root"])
        assert "session" in node.log()


def test_keys_are_named_by_the_command() -> None:
    with secured() as cluster:
        node = cluster[0]
        keys = {"agent": make_key(node, APP, "app", "agent")}

        def passwd(*flags: str) -> str:
            return subprocess.run(
                [CLIENT, f"--server=127.0.0.1:{node.http_port}", "--user=root",
                 f"--password-file={node.settings['auth.root_password_file']}", "user", "passwd", "app",
                 "--new-password-file=-", *flags],
                input="new", capture_output=True, text=True, timeout=TIMEOUT, check=True).stdout

        equal(passwd("--keep-keys"), "OK user app has a new password\n")
        equal(working(node, keys), ["agent"])
        assert "of user app, label agent" in passwd()
        equal(working(node, keys), [])
