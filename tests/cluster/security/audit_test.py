"""Goal: each request is in the audit log once, with its user and result, and without secrets.

Method: sends every kind of request to real nodes, stops them, and compares their files with the
expected lines.  Then floods and damages the log, and searches it with `kvstore-client audit`.
"""
import hashlib
import json
import subprocess
from concurrent.futures import ThreadPoolExecutor

from harness import CLIENT, MIB, Cluster, Stream, basic, equal, fails, wait_for

ALL = ["auth", "admin", "denied", "write", "read"]
ROOT, APP = basic("root", "SECRET-1"), basic("app", "SECRET-2")


def audited(size=1, **settings):
    """Returns a cluster whose nodes write to `node.audit`."""
    cluster = Cluster(size, settings={f"audit.{key}": value for key, value in settings.items()})
    for node in cluster.nodes:
        node.audit = cluster.dir / f"{node.name}-audit" / "audit.log"
        node.settings["audit.file"] = str(node.audit)
    return cluster


def call(node, method, path, body=None, status=200):
    found, text = node.http(method, "/api/v1/" + path, body)
    assert found == status, (method, path, found, text[:500])
    return json.loads(text) if text.startswith(b"{") else text


def records(file):
    """Returns the complete lines, without those that the harness causes."""
    lines = [json.loads(line) for line in file.read_text().split("\n")[:-1]]
    return [line for line in lines if line["do"] != "cluster.status"]


def summary(line):
    """Returns a text such as "app/session txn put:a ok"."""
    ops = [f"{op['op']}:{op.get('key') or op['start'] + '..' + op['end']}"
           for op in line.get("ops", [])]
    caller = [f"{line['user']}/{line['via']}"] if "user" in line else []
    result = [line[field] for field in ("status", "code", "would_refuse") if field in line]
    return " ".join([*caller, line["do"], *ops, *result])


def search(*arguments, code=0):
    done = subprocess.run([CLIENT, "audit", *map(str, arguments)],
                          capture_output=True, text=True)
    assert done.returncode == code, done
    return done


def add_users(node):
    wait_for("level 6", lambda: node.status()["feature_level"] >= 6)
    call(node, "PUT", "auth/roles/root", {})
    call(node, "PUT", "auth/users/root", {"password": "SECRET-1", "roles": ["root"]})
    call(node, "PUT", "auth/roles/app",
         {"permissions": [{"prefix": "app/", "access": ["read", "write"]}]})
    call(node, "PUT", "auth/users/app", {"password": "SECRET-2", "roles": ["app"]})


def test_requests_without_auth():
    with audited(events=ALL) as cluster:
        node = cluster[0]
        small = call(node, "PUT", "kv/a", b"SECRET")["revision"]
        large = call(node, "PUT", "kv/b", b"SECRET" * MIB)["revision"]
        call(node, "PUT", "kv/a?lease=9", b"SECRET", 404)
        call(node, "GET", "kv/missing", status=404)
        node.kv.Range(key=b"b", keys_only=True)
        call(node, "GET", "kv?prefix=a")
        with Stream(node.watch.Watch) as watch:
            watch.send(create_request={"key": b"a", "start_revision": small})
            while not watch.receive().events:
                pass
        lease = node.lease.LeaseGrant(TTL=600).ID
        node.lease.LeaseRevoke(ID=lease)
        call(node, "GET", "admin/snapshot")
        call(node, "POST", "admin/compact", {"revision": large})
        call(node, "POST", "admin/raise-level")
        node.http("GET", "/metrics")
        node.stop()
        lines = records(node.audit)
        equal([summary(line) for line in lines], [
            "audit.start", "txn put:a ok", "txn put:b ok", "txn put:a not_found lease_not_found",
            "read get:missing not_found", "read get:b ok", "read get:a..b ok", "watch get:a ok",
            "lease.grant ok", "lease.revoke ok", "snapshot ok", "admin.compact ok",
            "admin.raise-level ok", "audit.stop"])
        equal([line["revision"] for line in lines if "revision" in line], [small, large])
        equal([lines[5]["read_revision"], lines[10]["read_revision"]], [large, large])
        equal([lines[8]["result"]["id"], lines[9]["args"]["id"]], [lease, lease])
        assert lines[1]["from"].startswith("127.0.0.1:") and lines[1]["api"] != lines[5]["api"]
        assert "SECRET" not in node.audit.read_text()
        equal(node.audit.stat().st_mode & 0o777, 0o600)


def test_users_and_refusals():
    with audited(events=["auth", "admin", "denied", "write"]) as cluster:
        node = cluster[0]
        root, app = node.using(authorization=ROOT), node.using(authorization=APP)
        add_users(node)
        call(app, "PUT", "kv/off", b"")
        call(root, "PUT", "auth", {"state": "observe"})
        call(node, "PUT", "kv/app/large", bytes(3 * MIB))
        call(app, "GET", "kv/off")
        call(root, "PUT", "auth", {"state": "on", "force": True})
        call(node, "POST", "auth/login", {"user": "app", "password": "SECRET-3"}, 401)
        token = call(node, "POST", "auth/login", {"user": "app", "password": "SECRET-2"})["token"]
        session = node.using(authorization="Bearer " + token)
        key = call(session, "POST", "auth/keys", {"label": "ci"})["key"]
        call(node.using(authorization="Bearer " + key), "PUT", "kv/app/a", b"")
        call(session, "PUT", "kv/other", b"", 403)
        call(session, "GET", "kv/other", status=403)
        call(session, "GET", "kv/app/a")
        call(session, "GET", "admin/snapshot", status=403)
        call(session, "POST", "admin/compact", {"revision": 1}, 403)
        lease = call(root, "POST", "leases", {"ttl": "1h"})["id"]
        call(session, "PUT", f"kv/app/a?lease={lease}", b"", 403)  # refused at apply
        call(node.using(authorization="Bearer " + token[:-2]), "GET", "kv/a", status=401)
        call(node, "PUT", "kv/app/large", bytes(MIB + 1), 401)
        equal(node.http("GET", "/metrics")[0], 401)
        node.stop()
        lines = records(node.audit)
        equal([summary(line) for line in lines[1:-1]], [
            *["auth.role.put ok", "auth.user.put ok"] * 2,
            "app/password txn put:off ok", "root/password auth.set ok",
            "txn put:app/large ok unauthenticated", "app/password read get:off ok denied",
            "root/password auth.set ok", "auth.login unauthenticated login_failed",
            "app/password auth.login ok", "app/session auth.key.create ok",
            "app/key txn put:app/a ok", "app/session txn put:other denied",
            "app/session read get:other denied", "app/session snapshot denied",
            "app/session admin.compact denied", "root/password lease.grant ok",
            "app/session txn put:app/a denied", "read unauthenticated invalid_token",
            "upload unauthenticated", "metrics unauthenticated"])
        equal(lines[3]["args"]["permissions"], [{"prefix": "app/", "access": ["read", "write"]}])
        equal(lines[4]["args"], {"name": "app", "roles": ["app"], "password_change": "set"})
        for secret in ("SECRET", "$y$", token[5:20], key[5:20], APP[6:]):
            assert secret not in node.audit.read_text(), secret
        equal(len(search(node.audit, "--denied", "--user=app").stdout.splitlines()), 7)


def test_wrong_passwords_that_cause_no_refusal():
    """Each response still shows that the password is wrong."""
    with audited(2) as cluster:
        node = cluster[0]
        add_users(node)
        cluster.use(authorization=ROOT)
        call(node, "PUT", "auth", {"state": "on", "force": True})
        guesser = node.using(authorization=basic("app", "guess"))
        call(guesser, "GET", "health")
        call(node.using(authorization=None), "GET", "health")
        cluster[1].kill()
        call(guesser, "GET", "kv/a?timeout=2s", status=503)
        equal(node.metric("kvstore_auth_would_refuse_total") or 0, 0)
        wait_for("the lines", lambda: len(records(node.audit)) >= 8)
        equal([summary(line) for line in records(node.audit)[6:]],
              ["health ok unauthenticated", "read unreachable unauthenticated"])


def test_flood_does_not_displace_changes():
    with audited(when_full="refuse", file_bytes_max=MIB, files_max=2) as cluster:
        node = cluster[0]
        root = node.using(authorization=ROOT)
        add_users(node)
        call(root, "PUT", "auth", {"state": "on", "force": True})

        def flood(_):
            with fails("INVALID_ARGUMENT"):
                node.kv.Put(key=b"k" * 1000)

        with ThreadPoolExecutor(8) as pool:  # more than both files hold
            list(pool.map(flood, range(2000)))
        call(node.using(authorization=APP), "PUT", "kv/other", b"", 403)
        call(root, "DELETE", "auth/users/app")
        suppressed = root.metric("kvstore_audit_suppressed_total")
        equal(root.metric("kvstore_audit_lost_total"), 0)
        node.stop()
        lines = [line for file in sorted(node.audit.parent.iterdir(), reverse=True)
                 for line in records(file)]
        equal(sum(line.get("anonymous", 0) for line in lines), suppressed)
        equal(sum(line.get("status") == "unauthenticated" for line in lines), 2000 - suppressed)
        found = [summary(line) for line in lines if "user" in line]
        equal(found, ["root/password auth.set ok", "app/password txn put:other denied",
                      "root/password auth.user.delete ok"])


def test_refuses_while_the_file_cannot_be_written():
    with audited(events=["write"], when_full="refuse", keys="sha256") as cluster:
        node, old = cluster[0], cluster.dir / "old.log"
        call(node, "PUT", "kv/first", b"")
        wait_for("the line", lambda: len(records(node.audit)) == 2)
        node.pause()
        node.audit.rename(old)
        node.audit.mkdir()
        node.resume()
        node.reload()
        wait_for("the failure", lambda: node.metric("kvstore_audit_failing") == 1)
        assert "audit.when_full" in call(node, "PUT", "kv/second", b"", 429)["error"]["message"]
        call(node, "GET", "kv/second", status=404)
        node.audit.rmdir()
        wait_for("the new file", lambda: node.metric("kvstore_audit_failing") == 0)
        call(node, "PUT", "kv/third", b"")
        node.stop()
        assert "cannot open the audit file" in node.log()
        equal([line["ops"][0]["key_sha256"] for line in records(old) + records(node.audit)
               if "ops" in line], [hashlib.sha256(key).hexdigest() for key in (b"first", b"third")])
        equal(len(search(old, node.audit, "--key=third").stdout.splitlines()), 1)
        text = node.audit.read_text()
        old.write_bytes(b"\xff\n" + text.encode())
        equal(len(search(old, "--key=third").stdout.splitlines()), 1)
        old.write_bytes(text.encode("utf-16-le"))
        assert "not text in UTF-8" in search(old, code=5).stderr


def test_client_merges_nodes_and_rotated_files():
    with audited(3, events=["write"], file_bytes_max=4096) as cluster:
        nodes = cluster.nodes
        revisions = [call(nodes[n % 3], "PUT", f"kv/k/{n}", b"")["revision"] for n in range(90)]
        nodes[1].kv.Put(key=b"\xff\n")
        nodes[1].kv.Put(key=b"a b\n\x1b[2J")
        nodes[2].kv.DeleteRange(key=b"k/4", range_end=b"k/5")
        for node in nodes:
            node.stop()
        with open(nodes[0].audit, "a") as file:
            file.write('{"ts":"2999-01-01T00:00:00.000Z","count":4,"do":"audit.lost"}\n{"ts":"29')
        files = sorted(cluster.dir.glob("*-audit/*"))
        assert len(files) >= 6, files

        def found(*filters):
            text = search(*files, "--format=json", *filters).stdout
            return [json.loads(line) for line in text.splitlines()]

        every = found("--user", "")
        equal(sorted(line["revision"] for line in every[:90]), revisions)
        equal(len(every), 93)
        times = [line["ts"] for line in every]
        equal(times, sorted(times))
        (line,) = found("--revision", revisions[40])
        equal((line["node"], line["ops"][0]["key"]), ("node2", "k/40"))
        equal([line["ops"][0]["op"] for line in found("--key=k/41")], ["put", "delete"])
        equal(len(found("--prefix=k/8")), 11)
        equal(found("--prefix=\udcff")[0]["ops"][0]["key_base64"], "/wo=")
        equal(found("--user", "", "--since", times[10], "--until", times[60]),
              [line for line in every if times[10] <= line["ts"] < times[60]])
        equal(found("--user", "", "--since=1h"), every)
        done = search(*files, "--prefix=a")
        assert done.stdout.count("\n") == 1, done.stdout
        assert r' txn ok ops=[{put key="a b\n\x1b[2J"}] revision=' in done.stdout, done.stdout
        assert "damaged line" in done.stderr and "buffer was full: 4" in done.stderr, done.stderr
        search(*files, "--until=2001-02-03", code=1)
        search(*files, "--since=2001-02-30", code=2)
        search(cluster.dir / "missing", code=5)
        search(cluster.dir, code=5)
