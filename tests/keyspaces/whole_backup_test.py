"""Goal: one snapshot or backup has all keyspaces, and one command restores them.

Method: the commands of docs/operate/backup.md with --all-keyspaces, against real servers.
"""
import json
import shutil
import signal
import subprocess
import urllib.request
import zlib
from datetime import UTC, datetime

from backup.agent import CLIENT, Agent, new_key
from harness import Cluster, basic, equal, free_port, wait_for
from harness.api import ok, refusal, turn_auth_on
from harness.keyspaces import add_host, create, encrypted_node, secure_alone
from harness.programs import client, refused_start, run_client

ALL = "--all-keyspaces"
SETTINGS = ("keys_max", "bytes_max", "history_keep", "history_keep_revisions", "history_keep_ms", "history_bytes_max")


def listed(node):
    return {one["name"]: one for one in ok(node, "GET", "/keyspaces")["keyspaces"]}


def settings(node):
    """Three nodes have room for at most three replicas."""
    return {name: (min(3, len(one["replicas"])), one["auth"], *map(one.get, SETTINGS))
            for name, one in listed(node).items()}


def await_healthy(node):
    """One that should have more replicas than there are nodes stays degraded."""
    def is_healthy(one):
        voters = sum(replica["state"] == "voter" for replica in one["replicas"])
        return one["status"] == "ok" or voters == len(one["replicas"]) < one.get("replicas_wanted", 0)

    wait_for("all keyspaces", lambda: all(map(is_healthy, listed(node).values())))


def secret_file(path, text):
    path.touch(0o600)
    path.write_text(text)
    return path


def now():
    return datetime.now(UTC).isoformat(timespec="milliseconds")


def names_in(node, *command):
    return sorted(one["name"] for one in json.loads(client(node, "--format=json", *command))["keyspaces"])


def test_six_nodes_are_restored_onto_three():
    def host(cluster, name):
        leader = ok(cluster[0], "GET", "/keyspaces/" + name)["leader"]
        return next(node for node in cluster.nodes if node.name == leader)

    keyspaces = {"a": {"replicas": 1}, "b": {"replicas": 5}, "c": {"keys_max": 50, "bytes_max": 1 << 20},
                 "d": {"history_keep": "until_compacted"}, "e": {"history_keep_ms": 5000},
                 "f": {"replicas": 1}, "g": {"replicas": 2}, "h": {"nodes": ["node4", "node5", "node6"]}}
    with encrypted_node(3) as old:
        for _ in range(3):
            add_host(old)
        turn_auth_on(old)
        file, folder, key = old.dir / "snapshot", old.dir / "backup", new_key(old.dir / "backup.key")
        flags = [ALL, "--key-file", key, "--user=root", "--password-file", secret_file(old.dir / "root", "secret")]
        with Agent(old, folder, *flags, changes="10s") as agent:
            for name, given in keyspaces.items():
                create(old[0], name, **given)
            agent.wait_log("stored a base", 9)
            expected = settings(old[0])
            for name in expected:
                ok(host(old, name), "PUT", f"/keyspaces/{name}/auth/users/app", {"password": "of " + name})
                ok(host(old, name), "PUT", f"/keyspaces/{name}/kv/k", "plaintext of " + name)
        client(old[0], "snapshot", "save", file, *flags)
        assert b"plaintext" not in file.read_bytes()
        equal(names_in(old[0], "snapshot", "status", file, "--key-file", key), sorted(expected))
        for node in old.nodes:
            node.kill()

        for command in ["snapshot", "restore", file], ["backup", "restore", "--from", folder, ALL]:
            new = encrypted_node(3)
            new.use(authorization=basic("root", "secret"))
            new[0].settings["encryption.restore_key"] = f"file:{key}"
            client(new[0], *command, "--key-file", key, "--data-dir", new[0].data_dir)
            with new:
                equal(set(listed(new[1])), set(expected))
                await_healthy(new[0])
                equal(settings(new[0]), expected)
                equal(len({one["preferred_leader"] for one in listed(new[0]).values() if one["group"]}), 3)
                for name in expected:
                    node, path = host(new, name), "/keyspaces/" + name
                    equal(ok(node, "GET", path + "/kv/k?raw").decode(), "plaintext of " + name)
                    ok(node.using(authorization=basic("app", "of " + name)), "GET", path + "/auth")
                    equal(refusal(node.using(authorization=None), "GET", path + "/kv/k"), (401, "unauthenticated"))
                equal(list(new[0].data_dir.glob("restores/*")), [])


def test_the_agent_follows_the_catalog():
    with Cluster(1) as old:
        node, folder = old[0], old.dir / "backup"
        for name in "deleted", "again":
            create(node, name)
            ok(node, "PUT", f"/keyspaces/{name}/kv/k", "old")
        with Agent(old, folder, ALL) as agent:
            agent.wait_log("stored a base", 3)
            before = now()
            for name in "deleted", "again":
                ok(node, "PUT", f"/keyspaces/{name}/kv/k", "later")
                files = folder / listed(node)[name]["cluster_id"]
                wait_for("the change", lambda files=files: list(files.glob("*.changes")))
            ok(node, "DELETE", "/keyspaces/again")
            create(node, "again")
            ok(node, "PUT", "/keyspaces/again/kv/k", "new")
            ok(node, "PUT", "/keyspaces/again", {"keys_max": 7})
            ok(node, "DELETE", "/keyspaces/deleted")

        restore = ["backup", "restore", "--from", folder, ALL, "--data-dir"]
        new = Cluster(2)
        equal(names_in(node, *restore, new[0].data_dir, "--until", before), ["again", "default", "deleted"])
        client(node, *restore, new[0].data_dir, "--force")
        client(node, *restore, new[1].data_dir, "--if-new")
        with new:
            await_healthy(new[0])
            equal({name: one.get("keys_max") for name, one in listed(new[0]).items()}, {"default": None, "again": 7})
            equal(client(new[0], "--keyspace=again", "get", "k"), "new\n")
            equal(list(new.dir.glob("*/restores/*")), [])

        with Agent(old, folder, ALL) as agent:
            agent.wait_log("stored a base", 2)
        for command in ["list"], ["prune", "--keep=last=1"], ["verify", "--restore"]:
            equal(names_in(node, "backup", *command, "--from", folder, ALL), ["again", "default"])
        for command in ["verify"], ["export"], ["restore", "--data-dir", old.dir / "typo"]:
            assert "keyspace 'typo'" in client(node, "backup", *command, "--from", folder, "--keyspace=typo", code=5)
        assert "name one with --keyspace" in client(node, "backup", "export", "--from", folder, "--revision=2", code=5)
        client(node, "backup", "prune", "--keep=last=1", "--from", folder, ALL, "--keyspace=again", code=2)
        [manifest] = folder.glob("*/*.manifest")
        manifest.write_text(manifest.read_text().replace("again", "agian"))
        assert "the list of keyspaces is damaged" in client(node, *restore, old.dir / "unused", code=5)


def test_the_agent_stands_by_only_for_its_destination():
    with Cluster(1) as cluster:
        create(cluster[0], "events")
        with Agent(cluster, cluster.dir / "one", ALL):
            wait_for("a base", lambda: json.loads(cluster[0].http(
                "GET", "/api/v1/kv/_kvstore/backup/default/events?raw")[1]).get("base_time_ms"))
            with Agent(cluster, f"{cluster.dir}/./one", ALL) as spare:
                spare.wait_log("keyspace 'events': standing by")
            with Agent(cluster, cluster.dir / "out", ALL) as agent:
                agent.wait_log("another --name")
                agent.process.terminate()
                assert agent.wait_exit() != 0 and "keyspace 'events': another agent" in agent.log()


def test_a_team_neither_sees_nor_stalls_the_agent():
    with Cluster(1) as cluster:
        node, folder, planted = cluster[0], cluster.dir / "backup", "_kvstore/backup/default"
        create(node, "events", keys_max=1)
        lease = ok(node, "POST", "/keyspaces/events/leases", {"ttl": "1h"})["id"]
        revision = ok(node, "PUT", f"/keyspaces/events/kv/{planted}?lease={lease}", "{}")["revision"]
        with Agent(cluster, folder, ALL) as agent:
            wait_for("the time of its backup", lambda: ok(node, "GET", "/keyspaces/events")["backup_time_ms"])
            equal(client(node, "--keyspace=events", "list", "--keys-only").split(), [planted])
            assert ok(node, "GET", "/keyspaces/events/kv")["revision"] > revision and "cannot" not in agent.log()


def test_the_backup_of_an_idle_keyspace_stays_current():
    with Cluster(1) as cluster:
        node, folder = cluster[0], cluster.dir / "backup"
        create(node, "idle")
        ok(node, "PUT", "/keyspaces/idle/kv/k", "v")
        for _ in range(2):
            with Agent(cluster, folder, ALL) as agent:
                agent.wait_log("stored a base", 2)
                now = datetime.now(UTC)
                export = "backup", "export", "--from", folder, "--keyspace=idle", "--until", now.isoformat()
                agent.wait_until("that moment", lambda export=export: '"k"' in run_client(node, *export, code=None).stdout)
                wait_for("its time", lambda now=now: listed(node)["idle"]["backup_time_ms"] > now.timestamp() * 1000)
            assert "gap" not in agent.log() and "not arrived" not in agent.log(), agent.log()


def test_the_marks_of_restarted_agents_hide_no_other_history():
    with Cluster(1) as cluster:
        node, folder, image = cluster[0], cluster.dir / "backup", cluster.dir / "image"
        create(node, "shop")
        node.stop()
        shutil.copytree(node.data_dir, image)
        node.restart()
        with Agent(cluster, folder, ALL, changes="10s") as agent:
            agent.wait_log("stored a base", 2)
            ok(node, "PUT", "/keyspaces/shop/kv/lost", "v")
        node.stop()
        shutil.rmtree(node.data_dir)
        image.rename(node.data_dir)
        node.restart()
        before = wait_for("the keyspace", lambda: ok(node, "GET", "/keyspaces/shop/kv"))["revision"]
        agent = Agent(cluster, folder, ALL).start()
        wait_for("the refusal", lambda: any("'shop'" in line and "another history" in line for line in agent.log().splitlines()))
        agent.kill()
        equal(ok(node, "GET", "/keyspaces/shop/kv")["revision"], before)


def test_a_mark_at_the_revision_of_a_lost_write_hides_no_other_history():
    def lose_a_write(cluster, keeps_running):
        node, folder, image = cluster[0], cluster.dir / "backup", cluster.dir / "image"
        create(node, "shop")
        node.stop()
        shutil.copytree(node.data_dir, image)
        node.restart()
        agent = Agent(cluster, folder, ALL).start()
        agent.wait_log("stored a base", 2)
        lost = ok(node, "PUT", "/keyspaces/shop/kv/lost", "v")["revision"]
        wait_for("a later file without changes", lambda: run_client(
            node, "backup", "export", "--from", folder, "--keyspace=shop", f"--revision={lost + 5}", code=None).returncode == 0)
        agent.process.send_signal(signal.SIGSTOP)
        last = ok(node, "GET", "/keyspaces/shop/kv")["revision"] + 1  # a mark may be under way
        node.stop()
        shutil.rmtree(node.data_dir)
        image.rename(node.data_dir)
        node.restart()
        with Agent(cluster, cluster.dir / "other", ALL, "--name=other") as other:
            other.wait_log("stored a base", 2)
            wait_for("its marks", lambda: ok(node, "GET", "/keyspaces/shop/kv")["revision"] > last)
        if keeps_running:
            agent.process.send_signal(signal.SIGCONT)
        else:
            agent.kill()
            agent = Agent(cluster, folder, ALL).start()
        wait_for("the refusal", lambda: any("'shop'" in line and "another history" in line for line in agent.log().splitlines()))
        agent.kill()

    for keeps_running in False, True:
        with Cluster(1) as cluster:
            lose_a_write(cluster, keeps_running)


def test_an_encrypted_backup_gets_no_plaintext():
    with Cluster(1) as cluster:
        folder = cluster.dir / "backup"
        with Agent(cluster, folder, ALL, "--key-file", new_key(cluster.dir / "key")) as agent:
            agent.wait_log("stored a base")
        create(cluster[0], "new")
        files = set(folder.rglob("*"))
        with Agent(cluster, folder, ALL) as agent:
            assert agent.exits_before("stored") and "pass --key-file" in agent.log()
        equal(set(folder.rglob("*")), files)


def test_old_and_omitted_keyspaces_are_named():
    def backup(*command, code=0):
        return run_client(node, "backup", *command, "--from", folder, ALL, code=code).stderr

    with Cluster(1) as cluster:
        node, folder = cluster[0], cluster.dir / "backup"
        restore = ["restore", "--force", "--data-dir", cluster.dir / "new"]
        create(node, "idle")
        files = folder / listed(node)["idle"]["cluster_id"]
        with Agent(cluster, folder, ALL) as agent:
            agent.wait_log("stored a base", 2)
            revision = ok(node, "PUT", "/keyspaces/idle/kv/k", "1")["revision"]
            [first] = wait_for("the change", lambda: [
                file for file in files.glob("*.changes") if int(file.name[:12]) <= revision <= int(file.name[13:25])])
            ok(node, "PUT", "/keyspaces/idle/kv/k", "2")
        create(node, "late")
        until = [*restore, "--until", now()]
        assert "'idle' is restored as of" in backup(*until)
        assert "in the future" in backup(*restore, "--until=2200-01-01T00:00:00Z", code=5)
        backup(*restore, "--keyspace=idle", code=2)
        first.rename(cluster.dir / "moved")
        assert "keyspace 'idle'" in backup(*until, code=5)
        first.write_bytes(b"damaged")
        assert "keyspace 'idle'" in backup(*until, code=5)
        (cluster.dir / "moved").rename(first)

        backup("verify")
        with Agent(cluster, folder, ALL) as agent:
            agent.wait_log("stored a base", 3)
            agent.wait_until("the marker", lambda: list(folder.glob("*/late.keyspace")))
        backup("prune", "--keep=last=1")
        assert "'late' is omitted" in backup(*until)
        assert "Warning" not in backup("list")
        max(folder.glob("*/*.manifest")).unlink()
        assert "--skip-keyspace late" in backup(*restore, code=5)
        backup(*restore, "--skip-keyspace=late")
        shutil.rmtree(next(folder.glob("*/late.keyspace")).parent)
        (files / "000001000000-22000101T000000.000Z.snapshot").touch()
        assert "keyspace 'default': its backup ends at" in backup("verify", code=5)
        assert "pass --allow-outdated" in backup(*restore, "--skip-keyspace=idle", code=5)
        for command in restore, ["export"]:
            assert "pass --allow-outdated" in client(node, "--keyspace=default", "backup", *command, "--from", folder, code=5)


def test_each_keyspace_must_grant_access():
    def failing():
        with urllib.request.urlopen(f"http://{address}/metrics") as response:
            return [line.split('"')[1] for line in response.read().decode().splitlines()
                    if line.startswith("kvstore_backup_failing") and line.endswith(" 1")]

    with Cluster(1, settings={"auth.hash_cost": 1}) as cluster:
        node, file, folder = cluster[0], cluster.dir / "snapshot", cluster.dir / "backup"
        create(node, "open")
        create(node, "private")
        secure_alone(node, "private", "secret")
        turn_auth_on(cluster)
        login = ["--user=root", "--password-file", secret_file(cluster.dir / "root", "secret")]
        token = client(node, *login, "--keyspace=private", "key", "create", "root")
        ok(node, "PUT", "/keyspaces/private/auth/users/root", {"password": "another", "keep_keys": True})
        flags, address = [ALL, *login, "--token-dir", cluster.dir], f"127.0.0.1:{free_port()}"
        assert "keyspace 'private'" in client(node, "snapshot", "save", file, *flags, code=6)
        file.unlink()
        client(node, "backup", "run", "--to", folder, ALL, code=6)

        with Agent(cluster, folder, *flags, "--metrics", address, "--timeout", "2s") as agent:
            agent.wait_log("stored a base", 2)
            agent.wait_log("keyspace 'private': cannot")
            equal(failing(), ["private"])
            agent.process.terminate()
            assert agent.wait_exit() != 0 and "backup run: keyspace 'private'" in agent.log()
        restore = ["restore", "--data-dir", cluster.dir / "new"]
        for command in ["list"], ["verify"], restore:
            assert "keyspace 'private'" in client(node, "backup", *command, "--from", folder, ALL, code=5)
        equal(names_in(node, "backup", *restore, "--from", folder, ALL, "--skip-keyspace=private"), ["default", "open"])

        secret_file(cluster.dir / "private.token", "wrong")
        with Agent(cluster, folder, *flags, "--metrics", address, "--timeout", "2s") as agent:
            agent.wait_log("keyspace 'private': cannot back it up")
            secret_file(cluster.dir / "private.token", token)
            agent.wait_until("access", lambda: not failing())
        equal(names_in(node, "snapshot", "save", file, *flags), ["default", "open", "private"])


def test_an_incomplete_restore_never_looks_healthy():
    with Cluster(1) as old:
        node, file = old[0], old.dir / "snapshot"
        for name in "a", "b":
            create(node, name)
            ok(node, "PUT", f"/keyspaces/{name}/kv/k", "value of " + name)
        assert "1 key," in client(node, "snapshot", "save", file, ALL)
        whole, new = file.read_bytes(), Cluster(1)
        restore = ["snapshot", "restore", file, "--data-dir", new[0].data_dir]
        for damaged in whole[:8], whole[:-1], whole[:50] + whole[51:], whole.replace(b"value of b", b"value of c"):
            file.write_bytes(damaged)
            client(node, "snapshot", "status", file, code=5)
            client(node, *restore, code=5)
        assert "did not finish" in refused_start(new[0])

        subprocess.run([CLIENT, "snapshot", "restore", "-", "--data-dir", new[0].data_dir],
                       input=zlib.compress(whole, wbits=31), capture_output=True, check=True)
        assert "keyspace 'b'" in client(node, *restore, "--force", code=5)
        assert (new[0].data_dir / "restore.snapshot").exists()
        (new[0].data_dir / "restores/b/restore.snapshot").write_bytes(b"damaged")
        with new:
            node = new[0]
            node.kill()
            node.restart()
            wait_for("the failure", lambda: listed(node)["b"]["replicas"][0]["state"] == "lost")
            equal(listed(node)["b"]["status"], "unavailable")
            equal(client(node, "--keyspace=a", "get", "k"), "value of a\n")

            file.write_bytes(whole)
            ok(node, "DELETE", "/keyspaces/b")
            shutil.rmtree(node.data_dir / "restores/b")
            assert "name one with --keyspace" in client(node, *restore, "--as-keyspace=b", code=5)
            client(node, *restore, "--keyspace=b", "--as-keyspace=b")
            create(node, "b", restore_on=node.name)
            equal(client(node, "--keyspace=b", "get", "k"), "value of b\n")
