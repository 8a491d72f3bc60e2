"""Goal: a standby has what its source has, and accepts nothing else.

Method: changes a source before and while `mirror run` runs, and reads both through the HTTP API.
"""
import os
import re
import time
import urllib.request

from harness import MIB, OVERHEAD, ROOT, Cluster, basic, equal, fails, free_port, wait_for
from harness.pki import Pki
from mirrors import (Mirror, as_root, await_copy, await_equal, client, compact, copy_once, create, keys, leases, mirror,
                     ok, put, refusal, request, status, turn_auth_on, urls, value_of)

FAST_LOGINS = {"auth.hash_cost": 1}


def write_all_kinds(source, prefix):
    node = source[0]
    lease, unused, revoked = (ok(node, "POST", "/leases", {"ttl": "1h"})["id"] for _ in range(3))
    for key in "twice", "twice", "deleted", f"leased?lease={lease}", f"revoked?lease={revoked}", "ttl?ttl=1h":
        put(source, prefix + key, key)
    put(source, prefix + "large", os.urandom(5 * MIB + 1))
    put(source, prefix + "empty", "")
    ok(node, "DELETE", f"/kv/{prefix}deleted")
    ok(node, "DELETE", f"/leases/{revoked}")
    return unused


def test_keys_history_and_leases():
    with Cluster() as source, Cluster(3, engine="sqlite") as standby:
        write_all_kinds(source, "base/")
        port = free_port()
        with Mirror(source, standby, f"--metrics=127.0.0.1:{port}") as running:
            await_copy(source, standby)
            lease = write_all_kinds(source, "feed/")
            assert ": 10 keys" in await_equal(source, standby)
            equal(running.bases(), 1)
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as metrics:
                scrape = metrics.read().decode()
        assert "\nkvstore_mirror_bases_total 1\n" in scrape
        reference = (ROOT / "host/METRICS.md").read_text()
        equal(set(re.findall(r"# TYPE (\w+) (\w+)", scrape)),
              set(re.findall(r"`(kvstore_mirror_\w+)` \| (\w+)", reference)))
        for path in ("/watch?prefix=&from_revision=1&wait=1s", "/kv?revision=6",
                     "/kv/base/large?raw=true", "/kv/feed/large?raw=true"):
            equal(ok(standby[1], "GET", path), ok(source[0], "GET", path))
        watch = ["watch", "--from-revision=1", "--count=20", "--origin", "--format=json"]
        equal(client(standby[2], *watch), client(source[0], *watch))
        equal(leases(standby), leases(source))
        assert ok(standby[0], "GET", "/admin/hash")["agree"]
        for write in [("PUT", "/kv/x", "v"), ("POST", f"/leases/{lease}/keepalive"), ("DELETE", f"/leases/{lease}")]:
            equal(refusal(standby[0], *write), (409, "standby"))
        with fails("FAILED_PRECONDITION",
                   f"this cluster is a read-only standby: send writes to the primary at {urls(source)}"):
            standby[0].kv.Put(key=b"x")
        assert "none has reported" in mirror("status", None, standby)


def test_a_ttl_ends_only_on_a_primary():
    with Cluster() as source, Cluster() as standby:
        lease = ok(source[0], "POST", "/leases", {"ttl": "5s"})["id"]
        put(source, f"k?lease={lease}")
        with Mirror(source, standby):
            wait_for("the copy", lambda: ok(source[0], "POST", f"/leases/{lease}/keepalive") and keys(standby))
        wait_for("the expiry", lambda: not keys(source))
        time.sleep(1)
        equal(ok(standby[0], "GET", f"/leases/{lease}")["remaining_ms"], 5000)
        mirror("promote", None, standby, "--detach", "--yes")
        wait_for("the expiry", lambda: not keys(standby))


def test_a_revision_of_many_pages():
    with Cluster() as source, Cluster() as standby, Mirror(source, standby) as running:
        await_copy(source, standby)
        # A page has 8 MiB.  The transaction has 7 s, also under a sanitizer.
        numbers = range(max(9, 40 // OVERHEAD))
        for n in numbers:
            put(source, str(n), os.urandom(MIB))
        source[0].kv.Txn(success=[{"request_put": {"key": b"%d" % n, "ignore_value": True}} for n in numbers])
        await_equal(source, standby)
        equal(running.bases(), 1)


def test_a_new_base_after_a_compaction_passes_down_a_chain():
    with Cluster() as source, Cluster() as standby, Cluster() as last:
        old = put(source, "old")["revision"]
        with Mirror(source, standby):
            await_copy(source, standby)
        with Mirror(standby, last) as second:
            await_copy(standby, last)
            ok(source[0], "DELETE", "/kv/old")
            compact(source)
            with Mirror(source, standby):
                await_equal(source, standby)
                await_equal(standby, last)
            equal((keys(last), second.bases()), (["compacted"], 2))
        equal(refusal(standby[0], "GET", f"/watch?prefix=&from_revision={old + 1}&wait=1s"), (410, "compacted"))
        assert "circle" in mirror("run", last, source, "--force", code=5)


def test_prefixes_go_to_a_keyspace_without_users():
    with Cluster(settings=FAST_LOGINS) as source, Cluster() as standby:
        create(standby[0], "copy", replicas=1)
        turn_auth_on(source)
        flags = ["--to-keyspace=copy", *as_root(source, "from", "secret")]
        write_all_kinds(source, "a/")
        write_all_kinds(source, "hidden/")
        assert "--allow-open-standby" in mirror("run", source, standby, "--prefix=a/", *flags, code=5)
        with Mirror(source, standby, "--prefix=b/", "--prefix=a/", "--prefix=a/t", "--allow-open-standby", *flags):
            await_copy(source, standby, "copy")
            write_all_kinds(source, "b/")
            write_all_kinds(source, "hidden/")
            await_copy(source, standby, "copy")
        assert ": 10 keys" in mirror("verify", source, standby, *flags)
        wait_for("the replica's next report", lambda: ok(standby[0], "GET", "/keyspaces/copy")["keys"] == 10)
        snapshot = ok(standby[0], "GET", "/keyspaces/copy/admin/snapshot")
        assert b"hidden" not in snapshot and b"auth/" not in snapshot and len(snapshot) < 11 * MIB
        put(standby, "default-is-writable")
        assert "other prefixes" in mirror("run", source, standby, *flags, code=5)
        assert "--detach" in mirror("switch", source, standby, *flags, code=5)


def test_a_prefix_is_added_while_the_source_is_idle():
    with Cluster() as source, Cluster() as standby:
        for key in "a/1", "b/1":
            put(source, key)
        copy_once(source, standby, "--prefix=a/")
        with Mirror(source, standby, "--force", "--prefix=a/", "--prefix=b/") as running:
            running.await_log("copying changes")
            equal(keys(standby), ["a/1", "b/1"])
            put(source, "b/2")
            await_equal(source, standby)


def test_users_keys_and_quotas_follow():
    with Cluster(settings=FAST_LOGINS) as source, Cluster(settings=FAST_LOGINS) as standby:
        turn_auth_on(source)
        node, flags = source[0], as_root(source, "from", "secret")
        assert "--to-user root" in mirror("run", source, standby, *flags, code=5)
        ok(node, "PUT", "/auth/roles/app", {"permissions": [{"prefix": "app/", "access": ["read", "write"]}]})
        ok(node, "PUT", "/auth/users/app", {"roles": ["app"], "password": "one"})
        put(source, "app/k")
        with Mirror(source, standby, "--allow-open-raft-port", *flags, *as_root(source, "to", "secret")) as running:
            running.await_log("copying changes")
            standby.use(authorization=basic("root", "secret"))

            def read_with(authorization):
                await_copy(source, standby)
                return request(standby[0].using(authorization=authorization), "GET", "/kv/app/k")[0]
            equal([read_with(None), read_with(basic("app", "one"))], [401, 200])
            key = ok(node, "POST", "/auth/keys", {"user": "app"})
            ok(node, "PUT", "/auth/users/app", {"password": "two"})
            ok(node, "PUT", "/namespaces/app%2F", {"keys_max": 5})
            put(source, "app/more")
            equal([read_with(one) for one in (basic("app", "one"), basic("app", "two"), "Bearer " + key["key"])],
                  [401, 200, 200])
            equal(ok(standby[0], "GET", "/namespaces"), ok(node, "GET", "/namespaces"))
            ok(node, "DELETE", f"/auth/keys/{key['id']}")
            equal(read_with("Bearer " + key["key"]), 401)
            equal(refusal(standby[0], "PUT", "/auth/users/local", {}), (409, "standby"))


def test_each_side_has_its_own_tls_and_root():
    east, west, settings = Pki(), Pki(), FAST_LOGINS | {"auth.required": True}
    with (Cluster(pki=east, tls=east.user("root"), settings=settings) as source,
          Cluster(pki=west, tls=west.user("root"), settings=settings) as standby):
        ok(source[0], "PUT", "/auth/users/root", {"password": "east"})
        ok(standby[0], "PUT", "/auth/users/root", {"password": "west"})
        flags = [f"--from-tls={source.tls}", f"--to-cacert={standby.tls}/ca.crt", *as_root(standby, "to", "west")]
        with Mirror(source, standby, *flags):
            await_copy(source, standby)
            ok(source[0], "PUT", "/auth/users/root", {"password": "changed"})
            mirror("switch", source, standby, *flags)
            put(standby, "k", "back")
            await_copy(standby, source)
        equal((value_of(source, "k"), status(source)["epoch"]), ("back", 1))
