"""Goal: a backup of any keyspace becomes a keyspace of a running cluster.

Method: the commands of docs/operate/keyspaces.md and docs/operate/recovery.md, against real servers.
"""
import json
import os
import secrets
import shutil
import time

from harness import CLIENT, MIB, Cluster, Program, basic, equal, wait_for
from harness.api import ok, refusal, request, turn_auth_on
from harness.disks import fill_small_disk, small_disk, use_small_disk
from harness.keyspaces import await_agreement, create, folders
from harness.programs import client, salvage

LARGE = secrets.token_bytes(3 << 20)


def agent(node, keyspace, destination, changes="1s"):
    return Program([CLIENT, f"--server=127.0.0.1:{node.http_port}", "--keyspace", keyspace,
                    "backup", "run", "--to", destination, "--changes", changes])


def put_leased(node, keyspace, key, value):
    lease = ok(node, "POST", f"{keyspace}/leases", {"ttl": "1h"})["id"]
    ok(node, "PUT", f"{keyspace}/kv/{key}?lease={lease}", value)


def restore(cluster, node, name, *command):
    advice = client(node, *command, "--data-dir", node.data_dir, "--as-keyspace", name)
    assert f"keyspace create {name} --restore-on {node.name}" in advice, advice
    create(cluster[0], name, restore_on=node.name)


def test_a_snapshot_becomes_a_secured_keyspace():
    with Cluster(3, settings={"auth.hash_cost": 1}) as cluster:
        node, file = cluster[1], cluster.dir / "snapshot"
        create(node, "other")
        ok(node, "PUT", "/kv/large", LARGE)
        ok(node, "PUT", "/auth/users/app", {"password": "its password"})
        client(node, "--keyspace=default", "snapshot", "save", file)
        turn_auth_on(cluster)

        restore(cluster, node, "copy", "snapshot", "restore", file)
        equal(list(node.data_dir.glob("restores/*")), [])
        for one in cluster.nodes:
            equal(refusal(one.using(authorization=None), "GET", "/keyspaces/copy/kv?consistency=stale"),
                  (401, "unauthenticated"))
            one.restart()
        equal(ok(cluster[2], "GET", "/keyspaces/copy/kv/large?raw"), LARGE)
        ok(node.using(authorization=basic("app", "its password")), "GET", "/keyspaces/copy/auth")
        assert ok(node, "PUT", "/keyspaces/copy/kv/new", "v")["revision"] > 1_000_000_000
        wait_for("the count", lambda: ok(node, "GET", "/keyspaces/copy")["keys"] == 2)
        await_agreement(node, "copy")


def test_a_continuous_backup_restores_a_deleted_keyspace():
    with Cluster(3) as cluster:
        node, destination = cluster[0], cluster.dir / "backup"
        create(node, "events", nodes=["node2"])
        with agent(node, "events", destination):
            wait_for("the base", lambda: list(destination.rglob("*.snapshot")))
            revision = ok(cluster[1], "PUT", "/keyspaces/events/kv/k", "kept")["revision"]
            ok(cluster[1], "PUT", "/keyspaces/events/kv/k", "a mistake")
            wait_for("the changes", lambda: b'"revision"' in (status := ok(
                cluster[1], "GET", "/keyspaces/events/kv/_kvstore/backup/default?raw"))
                     and json.loads(status)["revision"] > revision)
        ok(node, "DELETE", "/keyspaces/events")
        restore(cluster, node, "events", "backup", "restore", "--from", destination, "--revision", revision)
        equal(client(cluster[2], "--keyspace=events", "get", "k"), "kept\n")
        await_agreement(node, "events")


def test_keyspaces_that_share_a_destination_are_selected_by_name():
    with Cluster(1) as cluster:
        node, destination = cluster[0], cluster.dir / "backup"
        create(node, "events")
        ids = {name: ok(node, "GET", f"/keyspaces/{name}")["cluster_id"] for name in ("default", "events")}
        for name, folder in ids.items():
            client(node, "--keyspace", name, "put", "owner", name)
            with agent(node, name, destination):
                wait_for("the base", lambda folder=folder: list(destination.glob(f"{folder}/*.snapshot")))
                wait_for("the name", lambda name=name: name == "default" or list(destination.rglob("*.keyspace")))
        ok(node, "DELETE", "/keyspaces/events")

        listed = json.loads(client(node, "--format=json", "backup", "list", "--from", destination))
        equal({one.get("keyspace", "default"): one["cluster_id"] for one in listed["clusters"]}, ids)
        equal(listed["foreign"], [])
        for name, folder in ids.items():
            assert folder in client(node, "--keyspace", name, "backup", "verify", "--from", destination)
        restore(cluster, node, "copy", "--keyspace=events", "backup", "restore", "--from", destination)
        equal(client(node, "--keyspace=copy", "get", "owner"), "events\n")

        for flags in [], ["--cluster", ids["default"]]:
            assert "no backup of the keyspace 'jobs'" in client(
                node, "--keyspace=jobs", "backup", "prune", "--keep=last=1", "--from", destination, *flags, code=5)


def test_a_restored_status_key_is_neither_a_backup_nor_an_agent():
    with Cluster(1) as cluster:
        node, file = cluster[0], cluster.dir / "snapshot"
        with agent(node, "default", cluster.dir / "first"):
            wait_for("the backup", lambda: ok(node, "GET", "/keyspaces/default")["backup_time_ms"])
            status = ok(node, "GET", "/kv/_kvstore/backup/default?raw")
        put_leased(node, "", "_kvstore/backup/default", status)
        client(node, "snapshot", "save", file)
        restore(cluster, node, "copy", "snapshot", "restore", file)
        put_leased(node, "/keyspaces/copy", "_kvstore/backup/older", '{"base_time_ms": 1000}')
        wait_for("the older time", lambda: ok(node, "GET", "/keyspaces/copy")["backup_time_ms"] == 1000)
        with agent(node, "copy", cluster.dir / "second"):
            wait_for("the base", lambda: list(cluster.dir.glob("second/*/*.snapshot")))


def test_the_list_shows_the_last_backup_of_each_keyspace():
    def times():
        return {one["name"]: one.get("backup_time_ms") for one in ok(node, "GET", "/keyspaces")["keyspaces"]}

    with Cluster(3) as cluster:
        node, started_ms = cluster[0], int(time.time()) * 1000
        create(node, "events", nodes=["node2"])
        create(node, "jobs")
        status = "/keyspaces/jobs/kv/_kvstore/backup/"
        for number in range(20):
            ok(node, "PUT", f"{status}0-imported-{number}", json.dumps({"base_time_ms": started_ms}))
        for number, value in enumerate(["", "[1]", "[" * 60_000, *(
                json.dumps({"base_time_ms": time_ms}) for time_ms in (-1, 2**64 - 1, 2 * started_ms, 1000))]):
            put_leased(node, "/keyspaces/jobs", f"_kvstore/backup/{number + 1}", value)
        create(node, "idle")
        with agent(node, "default", cluster.dir / "backup", "1h"), agent(node, "events", cluster.dir / "backup", "1h"):
            wait_for("both backups", lambda: min(times()["default"], times()["events"]) >= started_ms)
            wait_for("the only valid status", lambda: times()["jobs"] == 1000)
            shown = {row.split()[0]: row.split()[-1] for row in client(node, "keyspace", "list").splitlines()}
            equal(shown["events"], time.strftime("%FT%TZ", time.gmtime(times()["events"] // 1000)))
            equal(shown["idle"], "none")


def test_a_failed_restore_harms_nothing():
    with Cluster(3) as cluster:
        node, file = cluster[0], cluster.dir / "snapshot"
        ok(node, "PUT", "/kv/large", LARGE)
        client(node, "snapshot", "save", file)
        assert "has no node.json" in client(node, "snapshot", "restore", file, "--data-dir",
                                            cluster.dir, "--as-keyspace=copy", code=2)
        client(node, "snapshot", "restore", file, "--data-dir", node.data_dir, "--as-keyspace=damaged")
        with open(node.data_dir / "restores/damaged/restore.snapshot", "r+b") as copy:
            copy.truncate(1 << 20)
        for name, problem in [("absent", "has no backup"), ("damaged", "restores/damaged and run")]:
            client(node, "keyspace", "create", name, "--restore-on=node1", code=3)
            assert problem in client(node, "keyspace", "get", name)
            assert request(cluster[1], "GET", f"/keyspaces/{name}/kv?consistency=stale")[0] != 200
        equal(folders(node), [])
        node.restart()
        wait_for("the advice", lambda: "recover damaged --restore-on" in client(node, "keyspace", "get", "damaged"))
        create(node, "healthy")
        client(node, "keyspace", "delete", "damaged", "--force")
        shutil.rmtree(node.data_dir / "restores")
        restore(cluster, node, "damaged", "snapshot", "restore", file)


def back_up(node, destination, base_mib, changes_mib):
    def fill(prefix, mib):
        return [ok(node, "PUT", f"/kv/{prefix}{number}", secrets.token_bytes(MIB // 2))["revision"]
                for number in range(2 * mib)][-1]

    fill("base", base_mib)
    with agent(node, "default", destination):
        wait_for("the base", lambda: list(destination.rglob("*.snapshot")))
        revision = fill("change", changes_mib)
        wait_for("the changes", lambda: any(
            int(file.name.split("-")[1]) >= revision for file in destination.rglob("*.changes")), 120)


def test_a_restore_that_does_not_fit_harms_nothing():
    cluster = Cluster()
    node = cluster[0]
    use_small_disk(node)
    with Cluster() as source, cluster:
        back_up(source[0], source.dir / "backup", 40, 100)
        disk = small_disk(node)
        client(node, "backup", "restore", "--from", source.dir / "backup", "--data-dir", source[0].data_dir,
               "--as-keyspace=copy")
        shutil.copytree(source[0].data_dir / "restores", disk / "restores")
        for free_mib in 370, 300:  # enough for the base alone; not even for that
            fill_small_disk(node, free_mib)
            client(node, "keyspace", "create", "copy", "--restore-on=node1", code=3)
            assert "does not fit" in client(node, "keyspace", "get", "copy")
            equal(list(disk.glob("replicas/*")), [])
            client(node, "keyspace", "delete", "copy", "--force")
        assert "low disk space" not in node.log()
        for filler in disk.glob("filler*"):
            filler.unlink()
        client(node, "keyspace", "create", "copy", "--restore-on=node1")
        equal(ok(node, "GET", "/keyspaces/copy/kv/change199?raw"), ok(source[0], "GET", "/kv/change199?raw"))


def test_a_restore_does_not_delay_the_apis():
    with Cluster() as cluster:
        node, file = cluster[0], cluster.dir / "snapshot"
        ok(node, "PUT", "/kv/k", "v")
        client(node, "snapshot", "save", file)
        client(node, "snapshot", "restore", file, "--data-dir", node.data_dir, "--as-keyspace=copy")
        plan = node.data_dir / "restores/copy/restore.json"
        text = plan.read_text()
        plan.unlink()
        os.mkfifo(plan)  # the restore waits here
        request(node, "POST", "/keyspaces?timeout=1s", {"name": "copy", "restore_on": node.name})
        wait_for("the restore", lambda: folders(node))
        node.kill()
        node.restart()
        equal(ok(node, "GET", "/keyspaces/copy")["problem"], "'copy' is being restored")
        plan.write_text(text)
        equal(client(node, "--keyspace=copy", "get", "k"), "v\n")


def test_a_lost_quorum_is_salvaged():
    with Cluster(3) as cluster:
        first, file = cluster[0], cluster.dir / "snapshot"
        create(first, "events", nodes=["node2", "node3"])
        ok(cluster[1], "PUT", "/keyspaces/events/kv/k", "acknowledged")
        for node in cluster.nodes[1:]:
            node.kill()
        survivor = cluster[2]
        salvage(survivor, file, "events")
        survivor.restart()

        client(first, "keyspace", "delete", "events", "--force")
        client(first, "snapshot", "restore", file, "--data-dir", first.data_dir, "--as-keyspace=events")
        client(first, "keyspace", "create", "events", "--nodes=node1")
        assert "restores/events is not used" in first.log()
        client(first, "keyspace", "delete", "events")
        client(first, "keyspace", "create", "events", "--restore-on=node1", "--replicas=2")
        equal(client(first, "--keyspace=events", "get", "k"), "acknowledged\n")
