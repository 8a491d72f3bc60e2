"""Goal: `keyspace recover` keeps every write that reached a survivor, and harms nothing if it fails.

Method: real servers lose the folders of their replicas.
"""
import concurrent.futures
import contextlib
import json
import os
import shutil
import threading
import time

from harness import MIB, Cluster, equal, make_channel, make_stub, wait_for
from harness.api import ok, refusal, request, stalled, turn_auth_on
from harness.disks import fill_small_disk, use_small_disk
from harness.keyspaces import add_host, await_agreement, create, encrypted_node, folders, nodes_of, with_listeners
from harness.programs import client, salvage
from harness.relay import Relay

RECOVER = "/cluster/recover-keyspace"
VALUE = os.urandom(MIB // 2)


def lose_replicas(*nodes):
    for node in nodes:
        node.kill()
    for node in nodes:
        shutil.rmtree(node.data_dir / "replicas")
        node.start()


def await_loss(node):
    wait_for("the loss", lambda: request(node, "GET", "/keyspaces/events")[2].get("quorum_lost"))


def fill(node, count):
    for number in range(count):
        ok(node, "PUT", f"/keyspaces/events/kv/{number}", VALUE)


def test_the_most_recent_survivor_is_chosen():
    with Cluster() as cluster:
        first = cluster[0]
        leader, victim, behind = (add_host(cluster) for _ in range(3))
        create(first, "events", nodes=[leader.name, victim.name, behind.name, first.name], keys_max=99)
        before = ok(first, "GET", "/keyspaces/events")
        equal(refusal(first, "POST", RECOVER, {"name": "events", "force": True})[0], 409)
        behind.kill()
        revision = ok(leader, "PUT", "/keyspaces/events/kv/k", "acknowledged")["revision"]
        lose_replicas(leader, victim)
        wait_for("the refusal", lambda: "newer writes on node4" in client(
            first, "keyspace", "recover", "events", "--force", code=5))
        behind.restart()
        await_loss(first)
        plan = client(first, "keyspace", "recover", "events", "--dry-run", "--format=json", "--protocol=grpc",
                      port=first.grpc_port)
        equal([one["node_id"] for one in json.loads(plan)["survivors"]], [first.name, behind.name])
        assert "newer writes on node1" in client(first, "keyspace", "recover", "events", "--from", behind.name, code=5)
        equal(ok(first, "GET", "/keyspaces/events")["cluster_id"], before["cluster_id"])

        assert "recovered with 1 key" in client(first, "keyspace", "recover", "events")
        equal(client(behind, "--keyspace=events", "get", "k"), "acknowledged\n")
        assert ok(first, "PUT", "/keyspaces/events/kv/new", "v")["revision"] > revision + 1_000_000
        after = ok(first, "GET", "/keyspaces/events")
        equal((after["keys_max"], len(after["replicas"])), (99, 4))
        assert after["cluster_id"] != before["cluster_id"]
        await_agreement(first, "events")
        wait_for("the old files to go", lambda: all(folders(node) == ["events"] for node in cluster.nodes))


def test_a_slow_survivor_is_not_taken_for_a_lost_one():
    with Cluster() as cluster:
        first, survivor, victim = cluster[0], add_host(cluster), add_host(cluster)
        create(first, "events", nodes=[survivor.name, victim.name])
        lose_replicas(victim)
        await_loss(first)
        survivor.pause()
        threading.Timer(0.8, survivor.resume).start()
        equal(ok(first, "POST", RECOVER, {"name": "events"})["from"], survivor.name)


def test_a_deposed_leader_with_a_longer_log_is_not_chosen():
    with Cluster() as cluster, concurrent.futures.ThreadPoolExecutor(20) as pool:
        first, hosts = cluster[0], [add_host(cluster) for _ in range(4)]
        deposed, survivor, *victims = hosts
        create(first, "events", nodes=[node.name for node in hosts])

        def lengthen_log():
            request(deposed, "POST", "/keyspaces/events/cluster/leader", {"node_id": deposed.name})
            for node in hosts[1:]:
                node.kill()
            unknown = pool.map(lambda _: request(deposed, "PUT", "/keyspaces/events/kv/k?timeout=1s", "never")[0], range(20))
            is_longer = list(unknown).count(504) == 20
            if is_longer:
                deposed.kill()
            for node in hosts[1:]:
                node.restart()
            client(survivor, "--keyspace=events", "put", "k", "acknowledged")
            return is_longer

        wait_for("writes that only the leader has", lengthen_log)
        survivor.kill()
        lose_replicas(*victims)
        for node in deposed, survivor:
            node.restart()
        await_loss(first)
        best, other = json.loads(client(first, "keyspace", "recover", "events", "--format=json"))["survivors"]
        assert best["node_id"] == survivor.name and best["index"] < other["index"], (best, other)
        equal(client(deposed, "--keyspace=events", "get", "k"), "acknowledged\n")


def test_a_killed_recovery_goes_on_with_users_and_encryption():
    with encrypted_node(3) as cluster:
        first, survivor, victim = cluster.nodes
        turn_auth_on(cluster)
        create(first, "events", nodes=[victim.name, survivor.name])
        ok(victim, "PUT", "/keyspaces/events/auth/roles/reader", {})
        fill(victim, 100)
        lose_replicas(victim)
        await_loss(first)
        ok(first, "POST", RECOVER, {"name": "events"})
        for _ in range(3):
            survivor.kill()
            survivor.start()
        wait_for("the recovery", lambda: request(first, "GET", "/keyspaces/events")[2].get("status") == "ok", 120)
        equal(ok(victim, "GET", "/keyspaces/events/kv/99?raw"), VALUE)
        ok(victim, "GET", "/keyspaces/events/auth/roles/reader")
        cluster.use(authorization=None)
        equal(refusal(victim, "GET", "/keyspaces/events/kv/99")[0], 401)


def test_a_damaged_survivor_leaves_the_others():
    with Cluster() as cluster:
        first = cluster[0]
        other, *victims = (add_host(cluster) for _ in range(3))
        create(first, "events", nodes=[node.name for node in cluster.nodes])
        fill(first, 4)
        await_agreement(first, "events")
        lose_replicas(*victims)
        await_loss(first)
        for marker in first.data_dir.glob("replicas/*/state/**/CURRENT"):
            marker.write_text("damaged")
        said = client(first, "keyspace", "recover", "events", "--from", first.name, "--force", code=5)
        assert "has kept the surviving replicas" in said, said
        other.kill()
        salvage(other, cluster.dir / "saved", "events")
        assert VALUE[:64] in (cluster.dir / "saved").read_bytes()
        other.restart()
        await_loss(first)
        assert "with 4 keys" in client(first, "keyspace", "recover", "events", "--from", other.name)


def test_a_repeat_keeps_the_most_recent_survivor():
    with Cluster() as cluster:
        first = cluster[0]
        behind, *victims = (add_host(cluster) for _ in range(3))
        create(first, "events", nodes=[node.name for node in (*victims, first, behind)])
        await_agreement(first, "events")
        behind.kill()
        ok(victims[0], "PUT", "/keyspaces/events/kv/k", "acknowledged")
        lose_replicas(*victims)
        behind.restart()
        await_loss(first)
        markers = {path: path.read_bytes() for path in first.data_dir.glob("replicas/*/state/**/CURRENT")}
        for path in markers:
            path.write_text("damaged")
        assert "has kept the surviving replicas" in client(first, "keyspace", "recover", "events", code=5)
        for path, content in markers.items():
            path.write_bytes(content)
        from_behind = "keyspace", "recover", "events", "--from", behind.name
        wait_for("the refusal", lambda: "newer writes on node1" in client(first, *from_behind, code=5))
        for node in behind, first:
            node.kill()
            node.restart()
            await_loss(first)
            wait_for("the refusal", lambda: "has newer writes on node1" in client(first, *from_behind, code=5))
        client(first, "keyspace", "recover", "events")
        equal(client(first, "--keyspace", "events", "get", "k"), "acknowledged\n")


def recover_without(host, first):
    host.kill()
    client(first, "member", "remove", host.name, "--force")
    await_loss(first)
    ok(first, "POST", RECOVER, {"name": "events"})
    wait_for("the recovery", lambda: request(first, "GET", "/keyspaces/events/kv/0")[0] == 200)


def test_an_unread_range_does_not_hold_up_a_recovery():
    def stall(pieces):
        for piece in pieces:
            if len(piece) > 10_000:
                has_begun.set()
                threading.Event().wait()
            yield piece

    has_begun = threading.Event()
    with with_listeners(1, "events") as cluster:
        first, host = cluster[0], add_host(cluster)
        create(first, "events", nodes=[first.name, host.name])
        fill(first, 24)
        with Relay(first.own_grpc, lambda link: link.forward(responses=stall)) as relay:
            stub = make_stub(make_channel(relay.address), "etcdserverpb.KV", None, [])
            unread = stub.Range.future(key=b"\0", range_end=b"\0")
            wait_for("the response", has_begun.is_set)
            recover_without(host, first)
            relay.cut()
            unread.cancel()


def begin_slow_upload(node):
    def trickle():
        with contextlib.suppress(OSError):
            while True:
                connection.send(b"x")
                time.sleep(0.1)

    def applied():
        return ok(node, "GET", "/keyspaces/events/cluster/status")["applied_index"]

    before, connection = applied(), node.connect(node.http_port)
    connection.putrequest("PUT", "/api/v1/keyspaces/events/kv/upload")
    connection.putheader("Content-Length", 60 * MIB)
    connection.endheaders(VALUE * 5)
    threading.Thread(target=trickle, daemon=True).start()
    wait_for("the first parts", lambda: applied() >= before + 2)


def test_slow_clients_do_not_hold_up_a_recovery():
    cluster = Cluster()
    first = cluster[0]
    # Each piece may then take days, as it takes minutes at the default rate.
    first.settings["apis"] = [{"plugin": "api-http", "listen": f"127.0.0.1:{first.http_port}",
                               "options": {"min_bytes_per_second": 1, "send_timeout_ms": 600_000}},
                              {"plugin": "api-grpc", "listen": first.address}]
    with cluster:
        host, root = add_host(cluster), "/keyspaces/events"
        create(first, "events", nodes=[first.name, host.name])
        with stalled(first, 1, root + "/watch?prefix="):
            fill(first, 16)
            ok(first, "PUT", root + "/kv/large", VALUE * 16)
            with stalled(first, 1, root + "/kv/large"), stalled(first, 1, root + "/admin/snapshot"):
                begin_slow_upload(first)
                recover_without(host, first)
                equal(ok(first, "GET", root)["keys"], 17)


def test_a_recovery_needs_disk_space_and_a_survivor():
    cluster = Cluster()
    first = cluster[0]
    use_small_disk(first)
    with cluster:
        host = add_host(cluster)
        create(first, "events", nodes=[first.name, host.name])
        create(first, "alone", nodes=[host.name])
        fill(first, 100)
        host.kill()
        client(first, "member", "remove", host.name, "--force")
        await_loss(first)
        assert "has no replica left" in client(first, "keyspace", "recover", "alone", code=5)
        filler = fill_small_disk(first, 290)
        assert "add disk space" in client(first, "keyspace", "recover", "events", code=5)
        assert "low disk space" not in first.log()
        filler.unlink()
        wait_for("the space", lambda: request(first, "POST", RECOVER, {"name": "events", "dry_run": True})[0] == 200)
        assert "with 100 keys" in client(first, "keyspace", "recover", "events")
        equal(nodes_of(first, "events"), [first.name])


def test_a_backup_replaces_lost_replicas_and_keeps_the_settings():
    with Cluster(3, settings={"auth.hash_cost": 1}) as cluster:
        (first, second, third), file = cluster.nodes, cluster.dir / "snapshot"
        create(first, "events", nodes=[second.name, third.name], keys_max=99)
        fill(second, 2)
        client(second, "--keyspace=events", "snapshot", "save", file)
        turn_auth_on(cluster)
        password = cluster.dir / "password"
        password.write_text("secret")
        recover = ["keyspace", "recover", "events", "--restore-on", first.name, "--user=root", "--password-file", password]
        assert "needs no recovery" in client(first, *recover, "--force", code=5)
        lose_replicas(second)
        await_loss(first)
        assert "surviving replica on node3" in client(first, *recover, "--force", code=5)
        lose_replicas(third)
        wait_for("the advice", lambda: "--restore-on" in request(first, "GET", "/keyspaces/events")[2].get("problem", ""))
        group = ok(first, "GET", "/keyspaces/events")["group"]
        assert "has no backup" in client(first, *recover, "--force", code=5)
        equal(ok(first, "GET", "/keyspaces/events")["group"], group)
        staged = first.data_dir / "restores/events"
        staged.mkdir(parents=True)
        whole = file.read_bytes()
        for snapshot, plan in (b"damaged", None), (whole[:9], None), (whole, '{"format":99}'):
            (staged / "restore.snapshot").write_bytes(snapshot)
            if plan:
                (staged / "restore.json").write_text(plan)
            for dry_run in ["--dry-run"], []:
                assert "unusable backup" in client(first, *recover, *dry_run, code=5)
        equal(ok(first, "GET", "/keyspaces/events")["group"], group)
        shutil.rmtree(staged)
        assert "none is left" in client(first, "keyspace", "move", "events", first.name, *recover[-3:], code=5)
        client(first, "snapshot", "restore", file, "--data-dir", first.data_dir, "--as-keyspace=events")
        said = client(first, *recover, "--protocol=grpc", port=first.grpc_port)
        assert "The backup is from 20" in said and "with 2 keys" in said, said
        after = ok(first, "GET", "/keyspaces/events")
        equal((after["keys_max"], len(after["replicas"]), after["auth"]), (99, 2, "on"))


def test_a_backup_replaces_a_useless_survivor():
    with Cluster() as cluster:
        first, host, file = cluster[0], add_host(cluster), cluster.dir / "snapshot"
        create(first, "events")
        fill(first, 2)
        client(first, "--keyspace=events", "snapshot", "save", file)
        lose_replicas(host)
        await_loss(first)
        for marker in first.data_dir.glob("replicas/*/state/**/CURRENT"):
            marker.write_text("damaged")
        recover = ["keyspace", "recover", "events"]
        assert "--restore-on" in client(first, *recover, code=5)
        await_loss(first)
        [survivor] = first.data_dir.glob("replicas/*")
        for node in first, host:
            client(first, "snapshot", "restore", file, "--data-dir", node.data_dir, "--as-keyspace=events")
        assert "force the recovery" in client(first, *recover, "--restore-on", host.name, code=5)
        os.truncate(first.data_dir / "restores/events/restore.snapshot", file.stat().st_size - 100)
        assert "cannot be restored" in client(first, *recover, "--restore-on", first.name, "--force", code=5)
        first.restart()
        await_loss(first)
        assert survivor.exists()
        assert "with 2 keys" in client(first, *recover, "--restore-on", host.name, "--force")
        wait_for("the old files to go", lambda: folders(first) == ["events"] and not survivor.exists())
