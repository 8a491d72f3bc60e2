"""Goal: without options, the commands that read a backup cover all of it, and revive or leak nothing.

Method: an agent backs up `default` and `pay`.  Real servers start from the restores.
"""
import contextlib
import shutil
import subprocess
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

from backup.agent import CLIENT, Agent, catalogs, new_key
from harness import TIMEOUT, Cluster, Node, basic, equal, wait_for
from harness.api import ok, refusal, request, turn_auth_on
from harness.keyspaces import create, encrypted_node
from harness.programs import client, refused_start, run_client


@contextlib.contextmanager
def backed_up(cluster: Cluster, *flags: object) -> Iterator[Path]:
    """Yields the destination, which afterwards has all changes."""
    node, folder = cluster[0], cluster.dir / "backup"
    create(node, "pay", keys_max=9)
    for name in "default", "pay":
        ok(node, "PUT", f"/keyspaces/{name}/kv/k", f"value of {name}")
    with Agent(cluster, folder, *flags) as agent:
        agent.wait_log("stored a base", 2)
        agent.wait_until("the name", lambda: list(folder.glob("*/pay.keyspace")))
        yield folder


def restore_over(node: Node, *command: object) -> None:
    node.stop()
    shutil.rmtree(node.data_dir)
    client(node, *command, "--data-dir", node.data_dir)
    node.flags = ["--bootstrap"]


def value(node: Node, name: str) -> bytes:
    path = f"/keyspaces/{name}/kv/k?raw"
    wait_for(name, lambda: request(node, "GET", path)[0] == 200)
    return bytes(ok(node, "GET", path))


def test_verify_reads_every_keyspace() -> None:
    with Cluster() as cluster:
        with backed_up(cluster) as folder:
            verify = ["backup", "verify", "--restore", "--from", folder]
        assert "pay: OK" in client(cluster[0], *verify)
        for one in catalogs(folder):
            base = next(path for path in (folder / one["cluster_id"]).iterdir() if path.suffix == ".snapshot")
            intact = base.read_bytes()
            base.write_bytes(bytes(len(intact)))
            assert f"keyspace '{one.get('keyspace', 'default')}'" in client(cluster[0], *verify, code=5)
            base.write_bytes(intact)


def test_the_newest_backup_needs_no_id() -> None:
    with Cluster() as cluster:
        node = cluster[0]
        with backed_up(cluster) as folder:
            first = node.status()["cluster_id"]
        restore_over(node, "backup", "restore", "--from", folder)
        node.restart()
        value(node, "pay")
        ok(node, "PUT", "/keyspaces/pay/kv/k", "newer")
        with Agent(cluster, folder) as agent:
            agent.wait_log("stored a base", 2)
        for flags, wanted in ([], b"newer"), (["--cluster", first], b"value of pay"):
            restore_over(node, "backup", "restore", "--from", folder, *flags)
            node.restart()
            equal(value(node, "pay"), wanted)


def test_a_mistyped_keyspace_selects_nothing() -> None:
    with Cluster() as cluster:
        node, folder = cluster[0], cluster.dir / "backup"
        with Agent(cluster, folder, "--keyspace=default") as agent:
            agent.wait_log("stored a base")
        for command in ["verify"], ["export"], ["deletions"], ["prune", "--keep=last=1"], ["restore", "--data-dir", cluster.dir / "new"]:
            assert "'pya'" in client(node, "backup", *command, "--from", folder, "--keyspace=pya", code=5)
        assert "'pya'" in client(node, "backup", "list", "--from", folder, "--keyspace=pya", code=1)


def test_exported_keys_return_to_their_keyspace() -> None:
    with Cluster() as cluster:
        node = cluster[0]
        with backed_up(cluster) as folder:
            export = ["backup", "export", "--from", folder]
        for flags, names in (["--keyspace=pay"], ["pay"]), ([], ["default", "pay"]):
            for name in "default", "pay":
                ok(node, "DELETE", f"/keyspaces/{name}/kv/k")
            subprocess.run([CLIENT, f"--server=127.0.0.1:{node.http_port}", "import", "--keep-existing", "-"],
                           input=client(node, *export, *flags), text=True, timeout=TIMEOUT, check=True)
            for name in "default", "pay":
                found = ok(node, "GET", f"/keyspaces/{name}/kv?prefix=k")["items"]
                equal(len(found), names.count(name))
            equal(value(node, "pay"), b"value of pay")


def test_a_deleted_keyspace_returns_with_its_quota() -> None:
    with Cluster() as cluster:
        node, file = cluster[0], cluster.dir / "snapshot"
        with backed_up(cluster) as folder:
            client(node, "snapshot", "save", file, "--keyspace=pay")
            ok(node, "DELETE", "/keyspaces/pay")
        for source in ["backup", "restore", "--from", folder, "--keyspace=pay"], ["snapshot", "restore", file]:
            client(node, *source, "--data-dir", node.data_dir, "--as-keyspace=pay")
            client(node, "keyspace", "create", "pay", "--restore-on", node.name)
            equal((value(node, "pay"), ok(node, "GET", "/keyspaces/pay")["keys_max"]), (b"value of pay", 9))
            ok(node, "DELETE", "/keyspaces/pay")


def test_an_unreadable_backup_replaces_no_earlier_restore() -> None:
    with Cluster() as cluster:
        node, target = cluster[0], cluster.dir / "new"
        with backed_up(cluster) as folder:
            restore = ["backup", "restore", "--from", folder, "--data-dir", target, "--force"]
        client(node, *restore)
        before = {path: path.read_bytes() for path in target.rglob("*") if path.is_file()}
        for base in next(folder.glob("*/pay.keyspace")).parent.glob("*.snapshot"):
            base.write_bytes(b"damaged")
        assert "keyspace 'pay'" in client(node, *restore, code=5)
        equal({path: path.read_bytes() for path in target.rglob("*") if path.is_file()}, before)


def test_an_encrypted_cluster_needs_an_encrypted_node() -> None:
    with encrypted_node() as cluster:
        node, key = cluster[0], new_key(cluster.dir / "backup.key")
        with backed_up(cluster, "--key-file", key) as folder:
            restore = ["backup", "restore", "--from", folder, "--key-file", key]
        del node.settings["encryption.key"]
        node.settings["encryption.restore_key"] = f"file:{key}"
        restore_over(node, *restore)
        assert "--allow-plaintext" in refused_start(node)
        check = subprocess.run([*map(str, node.command()), "--check-config"], capture_output=True, text=True, check=False)
        assert check.returncode == 1 and "--allow-plaintext" in check.stderr, check
        assert not any(b"value of" in path.read_bytes() for path in node.data_dir.rglob("*") if path.is_file())
        client(node, *restore, "--data-dir", node.data_dir, "--force", "--allow-plaintext")
        node.restart()
        equal(value(node, "pay"), b"value of pay")
        as_keyspace = [*restore, "--keyspace=pay", "--data-dir", node.data_dir, "--as-keyspace=copy"]
        assert "--allow-plaintext" in client(node, *as_keyspace, code=5)


def test_an_earlier_moment_revives_no_access() -> None:
    with Cluster(settings={"auth.hash_cost": 1}) as cluster:
        node, folder, password = cluster[0], cluster.dir / "backup", cluster.dir / "password"
        turn_auth_on(cluster)
        password.touch(0o600)
        password.write_text("secret")
        for role, prefix in ("other", "o"), ("app", "k"):
            ok(node, "PUT", "/auth/roles/" + role, {"permissions": [{"prefix": prefix, "access": ["read"]}]})
        for name in "deleted", "changed", "demoted":
            ok(node, "PUT", "/auth/users/" + name, {"password": "old", "roles": ["app", "other"]})
        key = ok(node, "POST", "/auth/keys", {"user": "demoted"})
        with Agent(cluster, folder, "--user=root", "--password-file", password) as agent:
            agent.wait_log("stored a base")
            agent.wait_saved(ok(node, "PUT", "/kv/k", "then")["revision"])
            moment = datetime.now(UTC).isoformat(timespec="milliseconds")
            time.sleep(0.01)
            ok(node, "DELETE", "/auth/users/deleted")
            ok(node, "PUT", "/auth/users/changed", {"password": "new"})
            ok(node, "DELETE", "/auth/users/demoted/roles/app")
            ok(node, "DELETE", f"/auth/keys/{key['id']}")
            ok(node, "PUT", "/kv/k", "later")
        restore_over(node, "backup", "restore", "--from", folder, "--until", moment)
        node.restart()
        equal(ok(node.using(authorization=basic("changed", "new")), "GET", "/kv/k?raw"), b"then")
        for login, status in (basic("deleted", "old"), 401), (basic("changed", "old"), 401), \
                             (basic("demoted", "old"), 403), ("Bearer " + key["key"], 401):
            equal(refusal(node.using(authorization=login), "GET", "/kv/k")[0], status)


def test_two_restores_issue_different_revisions() -> None:
    with Cluster() as cluster:
        node, file = cluster[0], cluster.dir / "snapshot"
        client(node, "snapshot", "save", file)
        revisions = []
        for _ in range(2):
            restore_over(node, "snapshot", "restore", file)
            node.restart()
            revisions.append(ok(node, "PUT", "/kv/k", "v")["revision"])
        assert revisions[0] < revisions[1] < 2**53, revisions


def test_a_successor_s_revocations_hold() -> None:
    with Cluster(settings={"auth.hash_cost": 1}) as cluster:
        node, folder, password = cluster[0], cluster.dir / "backup", cluster.dir / "password"
        login = "--user=root", "--password-file", password
        turn_auth_on(cluster)
        password.touch(0o600)
        password.write_text("secret")
        ok(node, "PUT", "/auth/users/deleted", {"password": "old", "roles": ["root"]})
        with Agent(cluster, folder, *login) as agent:
            agent.wait_log("stored a base")
            agent.wait_saved(ok(node, "PUT", "/kv/k", "first")["revision"])
            early = datetime.now(UTC).isoformat(timespec="milliseconds")
            time.sleep(0.01)
            ok(node, "PUT", "/auth/users/late", {"password": "old", "roles": ["root"]})
            ok(node, "PUT", "/kv/k", "second")
        first = node.status()["cluster_id"]
        restore_over(node, "backup", "restore", "--from", folder, "--until", early)
        node.restart()
        with Agent(cluster, folder, *login) as agent:
            agent.wait_log("stored a base")
            ok(node, "DELETE", "/auth/users/deleted")
            ok(node, "PUT", "/kv/k", "third")
        restore_over(node, "backup", "restore", "--from", folder, "--cluster", first)
        node.restart()
        equal(ok(node.using(authorization=basic("late", "old")), "GET", "/kv/k?raw"), b"second")
        equal(refusal(node.using(authorization=basic("deleted", "old")), "GET", "/kv/k")[0], 401)


def test_no_keyspace_stands_in_for_another() -> None:
    with Cluster() as cluster:
        node, file, target = cluster[0], cluster.dir / "snapshot", ("--data-dir", cluster.dir / "new")
        with backed_up(cluster) as folder:
            client(node, "--keyspace=default", "snapshot", "save", file)
        assert "only the keyspace 'default'" in client(node, "--keyspace=pay", "snapshot", "restore", file, *target, code=5)
        shutil.rmtree(folder / node.status()["cluster_id"])
        for command in ["verify"], ["restore", *target]:
            assert "lacks the backup of the keyspace 'default'" in client(node, "backup", *command, "--from", folder, code=5)
        client(node, "--keyspace=pay", "backup", "verify", "--from", folder)
        assert "only the keyspace 'default'" in run_client(node, "snapshot", "restore", file, *target).stderr


def test_prune_reads_the_base_that_stays() -> None:
    check_prune(newer_bases=2)


def test_prune_reads_it_before_it_removes_only_changes() -> None:
    check_prune(newer_bases=1)


def check_prune(newer_bases: int) -> None:
    with Cluster() as cluster:
        node, folder = cluster[0], cluster.dir / "backup"
        with Agent(cluster, folder, "--base=1s") as agent:
            def has_newer_bases() -> bool:
                ok(node, "PUT", "/kv/k", "v")
                return len(list(folder.glob("*/*.snapshot"))) >= verified + newer_bases

            agent.wait_log("stored a base")
            client(node, "backup", "verify", "--from", folder)
            verified = len(list(folder.glob("*/*.snapshot")))
            agent.wait_until("further bases", has_newer_bases)
        bases, prune = sorted(folder.glob("*/*.snapshot")), ["backup", "prune", "--keep=last=1", "--from", folder]
        intact = bases[-1].read_bytes()
        bases[-1].write_bytes(bytes(len(intact)))
        assert "nothing was removed" in client(node, *prune, code=5)
        equal(sorted(folder.glob("*/*.snapshot")), bases)
        bases[-1].write_bytes(intact)
        client(node, *prune)
        equal([base.exists() for base in bases[verified:]], [False] * (len(bases) - verified - 1) + [True])
