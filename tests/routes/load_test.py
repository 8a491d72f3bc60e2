"""Goal: `top` and the slow log name the sources of load, and a rate limit stops only its client.

Method: real nodes.  A limit of one byte per second keeps a client in debt, whatever the timing.
"""
import json
import threading

from api import call, ok, put_all
from cli.cli import Cli
from cluster.security.accounts import APP, Client, outcome, secured
from harness import Cluster, Stream, basic, equal, fails, pb, prefix, wait_for
from harness.pki import Pki

LARGE = b"v" * 100_000
ONE_BYTE = {"bytes_per_second": 1}


def await_row(node, table, action=lambda: None, **fields):
    """Repeats `action`, because the figures cover only a few seconds."""
    def find():
        action()
        return next((row for row in ok(node, "GET", "/cluster/top")[table] if fields.items() <= row.items()), None)

    return wait_for(f"{fields} among the {table}", find)


def test_top_covers_all_members():
    with secured(3) as cluster:
        asked, other = cluster.followers()
        app = other.using(authorization=APP)
        row = await_row(asked, "prefixes", lambda: app.kv.Put(key=b"app/a/b/c", value=LARGE * 12),
                        user="app", operation="put", prefix="app/a/")
        assert 11 < row["bytes_per_s"] / row["calls_per_s"] / len(LARGE) < 13, row
        await_row(asked, "prefixes", lambda: ok(app, "GET", "/kv", prefix="app/"), operation="list", prefix="app/")
        await_row(asked, "addresses", lambda: outcome(other, APP, "GET", "/kv/app/x", source="127.0.0.7"),
                  address="127.0.0.7", user="app")
        command = "--user root --password-file - top --rows 20"
        for client in Cli(cluster, "http"), Cli(cluster, "grpc"):
            wait_for("the escaped prefix", lambda client=client: app.kv.Put(key=b"app/\x1b\xff/k")
                     and r"app/\x1b\xff/*" in client(command, input=b"root secret"))
        other.kill()
        equal(ok(asked, "GET", "/cluster/top")["missing"], [other.name])


def test_top_hides_unreadable_keys():
    with secured(settings={"load.slow_ms": 1}) as cluster:
        node = cluster[0]
        ok(node, "PUT", "/auth/roles/ops", {"capabilities": ["maintain"]})
        ok(node, "PUT", "/auth/users/ops", {"password": "x", "roles": ["ops", "app"]})
        ops = node.using(authorization=basic("ops", "x"))

        def use_keys():
            for key in b"secret/k", b"secret\xff/k", b"app/k":
                node.kv.Put(key=key, value=LARGE * 9)

        await_row(ops, "slow", use_keys, hidden=True)
        await_row(ops, "prefixes", use_keys, hidden=True)
        await_row(ops, "prefixes", use_keys, prefix="app/")
        await_row(node, "prefixes", use_keys, prefix="secret/")
        shown = json.dumps(ok(ops, "GET", "/cluster/top"))
        assert "secret" not in shown and "base64" not in shown, shown
        assert "slow request" not in node.log()


def test_slow_log_has_the_phase_but_no_value():
    with Cluster(3, settings={"load.log_slow": True}) as cluster:
        leader, node = cluster.leader(), cluster.followers()[0]

        def write_slowly():
            leader.pause()
            resume = threading.Timer(0.3, leader.resume)
            resume.start()
            call(node, "PUT", "/kv/slow%0Akey", {"text": "planted value"})
            resume.join()

        row = await_row(node, "slow", write_slowly, key="slow\nkey", operation="put", node_id=node.name, keys=1)
        assert row["consensus_ms"] > row["queue_ms"] + row["sending_ms"], row
        wait_for("the line", lambda: any("slow request" in line and "nkey" in line for line in node.log().split("\n")))
        assert "planted" not in node.log()


def test_top_names_a_watch_that_is_not_read():
    with Cluster() as cluster:
        node, done = cluster[0], threading.Event()

        def requests():
            yield pb.WatchRequest(create_request=prefix(b"jobs/"))
            done.wait()

        stalled = node.watch.Watch(requests())
        assert next(stalled).created
        with Stream(node.using().watch.Watch) as idle:
            idle.send(create_request=prefix(b"idle/"))
            await_row(node, "watches", lambda: node.kv.Put(key=b"jobs/1", value=LARGE * 9), prefix="jobs/")
        done.set()
        stalled.cancel()
        wait_for("the end of the watch", lambda: not ok(node, "GET", "/cluster/top")["watches"])


def test_limit_refuses_only_reads_and_writes():
    with secured(settings={"load.limits": [{"role": "app"} | ONE_BYTE]}) as cluster:
        node, app = cluster[0], cluster[0].using(authorization=APP)
        app.kv.Put(key=b"app/k", value=LARGE)
        client = Client(node, APP)
        status, body = client.send("DELETE", "/kv/app/k")
        equal((status, body["error"]["code"], body["error"]["committed"]), (429, "rate_limited", "no"))
        assert int(client.response.getheader("Retry-After")) > len(LARGE) / 2
        batch = {"operations": [{"op": "put", "key": "app/k", "text": "v"}]}
        equal(outcome(node, APP, "POST", "/batch", batch), "rate_limited")
        for request in {"key": b"app/k"}, prefix(b"app/"), {"key": b"app/k", "serializable": True}:
            with fails("RESOURCE_EXHAUSTED"):
                app.kv.Range(**request)
        with fails("RESOURCE_EXHAUSTED"):
            app.kv.Put(key=b"app/k", value=LARGE * 12)
        Cli(cluster, "http")("--user app --password-file - put app/k v", 3, b"app secret")
        equal(node.kv.Range(key=b"app/k").kvs[0].version, 1)
        assert await_row(node, "users", lambda: call(app, "GET", "/kv/app/k"), user="app")["refused_per_s"] > 0

        lease = app.lease.LeaseGrant(TTL=600).ID
        with Stream(app.lease.LeaseKeepAlive) as renewals, Stream(app.watch.Watch) as watch:
            renewals.send(ID=lease)
            equal(renewals.receive().TTL, 600)
            watch.send(create_request={"key": b"app/k"})
            assert watch.receive().created
            node.kv.Put(key=b"app/k", value=LARGE * 12)
            equal(len(watch.receive().events[0].kv.value), len(LARGE) * 12)
        locks = app.stub("v3lockpb.Lock")
        locks.Unlock(key=locks.Lock(name=b"app/lock", lease=lease).key)
        ok(app, "POST", f"/leases/{lease}/keepalive")
        ok(app, "GET", "/health")
        with fails("PERMISSION_DENIED"):  # which etcdctl counts as healthy
            app.kv.Range(key=b"health")
        equal(app.request("GET", "/readyz")[0], 200)


def test_limit_never_interrupts_a_request():
    pki = Pki()
    limits = [{"user": "admin"}, {"calls_per_second": 1} | ONE_BYTE]
    with Cluster(pki=pki, tls=pki.user("admin"), settings={"load.limits": limits}) as cluster:
        node = cluster[0]
        put_all(node, {b"k/%d" % i: b"v" * 1000 for i in range(12_000)})
        node.kv.Put(key=b"large", value=LARGE * 12)
        lister, writer, deleter, batcher = users = [node.using(tls=pki.user(name)) for name in "abcd"]
        equal(len(lister.kv.Range(**prefix(b"k/")).kvs), 12_000)
        equal(writer.kv.Put(key=b"large", value=LARGE * 13, prev_kv=True).prev_kv.value, LARGE * 12)
        equal(ok(deleter, "DELETE", "/kv", prefix="k/", timeout="30s")["deleted"], 12_000)
        put_all(batcher, {b"b/%d" % i: b"v" for i in range(1000)})
        for user in users[:2]:
            equal(call(user, "GET", "/kv/k")[0], 429)


def test_limits_are_reloaded_and_select_their_keyspace():
    with Cluster() as cluster:
        node, file = cluster[0], cluster.dir / "config.json"

        def write_twice(keyspace, source="127.0.0.7"):
            request = "PUT", f"/keyspaces/{keyspace}/kv/k", {"text": LARGE.decode()}
            return [outcome(node, None, *request, source=source) for _ in range(2)]

        file.write_text("{}")
        node.flags += ["--config", file]
        node.restart()
        ok(node, "POST", "/keyspaces", {"name": "events", "replicas": 1})
        wait_for("the keyspace", lambda: write_twice("events") == ["ok", "ok"])
        file.write_text(json.dumps({"load": {"limits": [
            {"address": "127.0.0.7", "keyspace": "events", "bytes_per_second": "1B"}]}}))
        node.reload()
        equal(write_twice("events"), ["ok", "rate_limited"])
        node.reload()
        equal(write_twice("events"), ["rate_limited"] * 2)
        equal(write_twice("events", "127.0.0.8") + write_twice("default"), ["ok"] * 4)
        file.write_text(file.read_text().replace("127.0.0.7", "127.0.0.0/8"))
        node.reload()
        assert "is not an IP address" in node.log()
        file.write_text(json.dumps({"load": {"limits": [{}, {"calls_per_second": 1}]}}))
        node.reload()
        assert "/load/limits/1 never applies" in node.log()
        file.write_text("{}")
        node.reload()
        equal(write_twice("events"), ["ok", "ok"])


def test_each_operation_of_a_batch_counts():
    with Cluster(settings={"load.limits": [{"calls_per_second": 10}]}) as cluster:
        batch = {"operations": [{"op": "put", "key": f"k{i}", "text": "v"} for i in range(1000)]}
        ok(cluster[0], "POST", "/batch", batch)
        equal(cluster[0].http("PUT", "/api/v1/kv/a", "v")[0], 429)
