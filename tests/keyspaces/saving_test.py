"""Goal: without options, a snapshot or a backup has every keyspace, or the command names the rest.

Method: `snapshot save` and `backup run`, `list` and `prune` against real servers.
"""
import json
import subprocess
from pathlib import Path
from typing import Any

from backup.agent import CLIENT, Agent, catalogs, new_key
from harness import TIMEOUT, Cluster, Node, equal, fails, wait_for
from harness.api import ok, request, turn_auth_on
from harness.keyspaces import create, encrypted_node, secure_alone, with_listeners
from harness.programs import client, run_client


def add_keyspaces(node: Node, *names: str, **settings: Any) -> None:
    for name in names:
        create(node, name, **settings)
    for name in "default", *names:
        client(node, "--keyspace", name, "put", "k", f"value of {name}")


def manifest_of(snapshot: bytes) -> dict[str, Any]:
    assert snapshot.startswith(b"KVSCLST\n")
    text = snapshot[-4 - int.from_bytes(snapshot[-4:], "little"):]
    return {one["name"]: one for one in json.loads(text.split(b"\n")[0])["keyspaces"]}


def saved_in(file: Path) -> dict[str, bool]:
    return {name: one["bytes"] != 0 for name, one in manifest_of(file.read_bytes()).items()}


def test_a_snapshot_has_all_keyspaces_unless_one_is_named() -> None:
    def save(*flags: str, port: int | None = None) -> bytes:
        client(node, "snapshot", "save", file, "--force", *flags, port=port)
        return file.read_bytes()

    with with_listeners(1, "pay") as cluster:
        node, file = cluster[0], cluster.dir / "snapshot"
        assert save().startswith(b"KVSFILE\n")
        add_keyspaces(node, "pay", keys_max=9)
        for whole in save(), save("--consistency=stale"), save(port=node.own_http):
            equal(manifest_of(whole)["pay"]["settings"]["keys_max"], 9)
            assert b"value of pay" in whole and b"value of default" in whole
        for narrow in save("--keyspace=pay"), save("--protocol=grpc", port=node.own_grpc):
            assert b"value of pay" in narrow and b"value of default" not in narrow
        assert b"value of pay" not in save("--protocol=grpc", "--keyspace=default", port=node.grpc_port)
        file.unlink()
        assert "keyspace 'pay'" in client(node, "--protocol=grpc", "snapshot", "save", file, port=node.grpc_port, code=5)
        equal(saved_in(file), {"default": True, "pay": False})
        piped = subprocess.run([CLIENT, f"--server=127.0.0.1:{node.http_port}", "snapshot", "save", "-", "--all-keyspaces"],
                               env={"KVSTORE_KEYSPACE": "pay"}, capture_output=True, timeout=TIMEOUT, check=True)
        equal(list(manifest_of(piped.stdout)), ["default", "pay"])


def test_an_unreadable_keyspace_is_named_and_the_others_are_saved() -> None:
    with Cluster(1, settings={"auth.hash_cost": 1}) as cluster:
        node, file, password = cluster[0], cluster.dir / "snapshot", cluster.dir / "password"
        add_keyspaces(node, "a", "z")
        create(node, "private")
        secure_alone(node, "private", "secret")
        turn_auth_on(cluster)
        password.touch(0o600)
        password.write_text("secret")
        save = ["--user=root", "--password-file", password, "snapshot", "save", file, "--force"]
        client(node, *save)
        whole, partial = file.read_bytes(), cluster.dir / "snapshot.partial"
        ok(node, "PUT", "/keyspaces/private/auth/users/root", {"password": "another"})
        assert "keyspace 'private'" in client(node, *save, code=6)
        equal(file.read_bytes(), whole)
        equal(saved_in(partial), {"default": True, "a": True, "private": False, "z": True})
        restore = ["snapshot", "restore", partial, "--data-dir", cluster.dir / "new"]
        assert "keyspace 'private'" in client(node, *restore, code=5)
        client(node, *restore, "--all-keyspaces", "--skip-keyspace=private")


def test_keyspaces_outlive_the_quorum_of_default() -> None:
    with Cluster(2) as cluster:
        node, file = cluster[0], cluster.dir / "snapshot"
        add_keyspaces(node, "pay", nodes=[node.name], keys_max=9)
        client(node, "snapshot", "save", file)
        settings = manifest_of(file.read_bytes())["pay"]["settings"]
        cluster[1].kill()
        wait_for("the loss of the leader", lambda: not node.status()["leader"])
        client(node, "snapshot", "save", file, "--force", "--consistency=stale")
        equal(saved_in(file), {"default": True, "pay": True})
        equal(manifest_of(file.read_bytes())["pay"]["settings"], settings)
        file.unlink()
        done = subprocess.run([CLIENT, f"--server=127.0.0.1:{node.http_port}", "snapshot", "save", file],
                              capture_output=True, text=True, timeout=2 * TIMEOUT, check=False)
        assert done.returncode == 3 and "keyspace 'default'" in done.stderr, done
        equal(saved_in(file), {"default": False, "pay": True})


def test_a_backup_of_default_continues_as_one_of_all_and_back() -> None:
    with Cluster(1) as cluster:
        node, folder = cluster[0], cluster.dir / "backup"
        add_keyspaces(node, "pay")
        for flags, bases in (["--keyspace=default"], 1), ([], 2), (["--keyspace=default"], 1):
            with Agent(cluster, folder, *flags) as agent:
                agent.wait_log("stored a base", bases)
                if not flags:
                    agent.wait_until("the name", lambda: list(folder.glob("*/pay.keyspace")))
            revision = ok(node, "PUT", "/kv/k", "between two agents")["revision"]
        periods = {one.get("keyspace", "default"): one["periods"] for one in catalogs(folder)}
        equal({name: len(list_) for name, list_ in periods.items()}, {"default": 1, "pay": 1})
        assert periods["default"][0]["last_revision"] < revision
        pruned = json.loads(client(node, "--format=json", "backup", "prune", "--from", folder, "--keep=last=1"))
        equal([one["name"] for one in pruned["keyspaces"]], ["default", "pay"])
        equal([len(one["bases"]) for one in catalogs(folder)], [1, 1])
        for file in next(folder.glob("*/pay.keyspace")).parent.iterdir():
            file.unlink()
        assert "keyspace 'pay' has no base" in client(node, "backup", "list", "--from", folder, code=1)


def test_an_encrypted_cluster_needs_a_key() -> None:
    with encrypted_node() as cluster:
        node, out = cluster[0], cluster.dir / "out"
        add_keyspaces(node, "pay")
        out.mkdir()
        save = ["snapshot", "save", out / "snapshot"]
        for command in (save, [*save, "--keyspace=pay"], [*save, "--consistency=stale"], ["snapshot", "save", "-"],
                        ["backup", "run", "--to", out], ["backup", "run", "--to", out, "--keyspace=pay"]):
            done = run_client(node, *command, code=5)
            assert "--allow-plaintext" in done.stderr and not done.stdout, done
        assert "--allow-plaintext" in client(node, *save, "--protocol=grpc", port=node.grpc_port, code=5)
        equal(list(out.iterdir()), [])
        client(node, *save, "--key-file", new_key(cluster.dir / "key"))
        assert b"value of" not in (out / "snapshot").read_bytes()
        client(node, *save, "--force", "--allow-plaintext")
        assert b"value of pay" in (out / "snapshot").read_bytes()
        with Agent(cluster, out / "backup", "--allow-plaintext") as agent:
            agent.wait_log("stored a base", 2)


def test_one_encrypted_member_protects_the_cluster() -> None:
    with Cluster(1) as cluster, Agent(cluster, cluster.dir / "backup") as agent:
        agent.wait_log("stored a base")
        node = cluster.make_node("--peers", cluster[0].raft_address)
        node.settings["encryption.key"] = f"file:{new_key(cluster.dir / 'key')}"
        node.start()
        client(cluster[0], "member", "add", node.name, node.raft_address, "--learner")
        equal(agent.wait_exit(), 5)
        assert "--allow-plaintext" in agent.log()
        assert "--allow-plaintext" in client(cluster[0], "snapshot", "save", cluster.dir / "snapshot", code=5)


def test_rclone_writes_private_files() -> None:
    with Cluster(1) as cluster:
        folder = cluster.dir / "backup"
        with Agent(cluster, f"rclone::local:{folder}", wrapper=["sh", "-c", 'umask 022; exec "$@"', "-"]) as agent:
            agent.wait_log("stored a base")
        equal({path.stat().st_mode & 0o077 for path in folder.rglob("*")}, {0})


def test_a_member_and_etcd_s_snapshots_need_encryption() -> None:
    with encrypted_node() as cluster:
        first, file = cluster[0], cluster.dir / "etcd.db"
        ok(first, "PUT", "/kv/k", "secret value")
        with fails("INVALID_ARGUMENT"):
            list(first.maintenance.Snapshot())
        plain = cluster.make_node("--peers", first.raft_address)
        plain.start()
        add = "member", "add", plain.name, plain.raft_address
        request(first, "POST", "/cluster/nodes?timeout=1s", {"node_id": plain.name, "address": plain.raft_address})
        wait_for("the refusal", lambda: "encryption.allow_plaintext" in first.log() + plain.log())
        assert not any(b"secret value" in path.read_bytes() for path in plain.data_dir.rglob("*") if path.is_file())
        plain.stop()
        first.settings["encryption.allow_plaintext"] = plain.settings["encryption.allow_plaintext"] = True
        first.restart()
        first.etcdctl("snapshot", "save", file)
        plain.start()
        client(first, *add)
        plain.wait_ready()
