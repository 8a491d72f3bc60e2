"""Goal: a setting that is left out changes no data, and --check-config foresees a refused start.

Method: real servers restart with other settings.
"""
import shutil

from harness import Cluster, Node, equal, wait_for
from harness.api import ok, request
from harness.keyspaces import create
from harness.programs import client, run_server

# Without history.keep=until_compacted, each write causes a compaction.
SHORT_HISTORY = {"history.keep_revisions": 0, "history.keep_ms": 0}


def keeps_history(node: Node, keyspace: str = "default") -> bool:
    path = f"/keyspaces/{keyspace}/kv/k"
    first, *_ = [ok(node, "PUT", path, f"value {number}")["revision"] for number in range(10)]
    return bool(request(node, "GET", f"{path}?revision={first}")[0] == 200)


def forget_compatibility(node: Node) -> None:
    node.flags = [flag for flag in node.flags if flag not in {"--compatibility", "etcd"}]


def test_the_directory_keeps_the_history() -> None:
    with Cluster(compatibility="etcd", settings=SHORT_HISTORY) as (node,):
        forget_compatibility(node)
        node.restart()
        assert keeps_history(node)
        for keep in "recent", "until_compacted":
            node.settings["history.keep"] = keep
            node.restart()
            del node.settings["history.keep"]
            node.restart()
            wait_for(keep, lambda keep=keep: keeps_history(node) == (keep != "recent"))


def test_a_restored_cluster_still_compacts() -> None:
    with Cluster(settings=SHORT_HISTORY) as cluster:
        node = cluster[0]
        client(node, "snapshot", "save", cluster.dir / "snapshot")
        node.stop()
        shutil.rmtree(node.data_dir)
        client(node, "snapshot", "restore", cluster.dir / "snapshot", "--data-dir", node.data_dir)
        for _ in range(2):
            node.restart()
        (node.data_dir / "HISTORY").unlink(missing_ok=True)  # as after a restore by 0.3.0
        node.restart()
        wait_for("a compaction", lambda: not keeps_history(node))


def test_a_restore_of_etcd_keeps_the_history() -> None:
    with Cluster(compatibility="etcd", settings=SHORT_HISTORY) as cluster:
        node, file = cluster[0], cluster.dir / "etcd.db"
        node.etcdctl("snapshot", "save", file)
        node.stop()
        shutil.rmtree(node.data_dir)
        client(node, "snapshot", "restore", file, "--data-dir", node.data_dir)
        forget_compatibility(node)
        for _ in range(2):
            node.restart()
            assert keeps_history(node)


def test_a_new_member_keeps_the_history() -> None:
    cluster = Cluster(2, compatibility="etcd", settings=SHORT_HISTORY)
    new = cluster[1]
    forget_compatibility(new)
    with cluster:
        create(new, "events")
        for name in "default", "events":
            def leads(name: str = name) -> bool:
                path = f"/keyspaces/{name}/cluster"
                request(new, "POST", f"{path}/leader", {"node_id": new.name})
                return bool(ok(new, "GET", f"{path}/status")["node"]["role"] == "leader")

            wait_for("the leadership", leads)
            assert keeps_history(new, name), name


def test_only_a_named_engine_converts() -> None:
    with Cluster() as (node,):
        ok(node, "PUT", "/kv/k", "v")
        node.settings["storage.plugin"] = "storage-sqlite"
        node.restart()
        del node.settings["storage.plugin"]
        node.restart()
        equal((node.data_dir / "node.json").read_text().count("storage-sqlite"), 2)
        ok(node, "GET", "/kv/k")


def test_the_check_fails_if_a_start_would() -> None:
    with Cluster() as cluster:
        node, key = cluster[0], cluster.dir / "key"
        key.write_text("A" * 43 + "=")
        key.chmod(0o600)
        run_server(node, "--check-config", code=0)
        node.stop()

        def both_refuse(message: str, *flags: str) -> None:
            for action in ["--check-config"], []:
                assert message in run_server(node, *flags, *action, code=1)

        both_refuse("cannot be opened with", "--set=state.plugin=storage-sqlite",
                    "--set=convert_storage=false")
        both_refuse("is not encrypted", f"--set=encryption.key=file:{key}")
        identity = node.data_dir / "node.json"
        text = identity.read_text()
        identity.with_suffix(".json.spare").unlink()
        for message, changed in [("belongs to node", text.replace(node.name, "other").replace("crc32c", "note")),
                                 ("its checksum is wrong", text.replace(node.name, "other")), ("is damaged", text[:9])]:
            identity.write_text(changed)
            both_refuse(message)
        identity.write_text(text)
        (node.data_dir / "DAMAGED").write_text("a checksum differs\n")
        both_refuse("was found damaged")


def test_a_long_ttl_continues_after_a_restart() -> None:
    ttl_ms = 3_600_000

    def age_ms() -> int:
        return ttl_ms - int(wait_for("the lease", lambda: ok(node, "GET", "/leases/7"))["remaining_ms"])

    with Cluster() as (node,):
        ok(node, "POST", "/leases", {"id": 7, "ttl": f"{ttl_ms}ms"})
        wait_for("two checkpoints", lambda: age_ms() > 12_000)
        node.restart()
        assert age_ms() > 4_000
