"""Goal: `etcdctl snapshot save` on kvstore-etcd gives a file for etcd's tools, unless that loses data.

Method: restores the file with etcd's own tool, and with kvstore-client.
"""
import json
from pathlib import Path

from contents import ALL, add_users, check_users, client, log_in, save
from harness import Cluster, Server, equal
from harness.restored_etcd import RestoredEtcd


def is_for_etcd(server: Server) -> bool:
    return not save(server).read_bytes().startswith(b"KVS")


def test_both_stores_restore_it() -> None:
    with Cluster(compatibility="etcd") as cluster, Cluster(0, compatibility="etcd") as other:
        node, file = cluster[0], cluster.dir / "saved.db"
        for value in b"old", b"new":
            node.kv.Put(key=b"leased", value=value, lease=node.lease.LeaseGrant(TTL=600).ID)
        node.etcdctl("snapshot", "save", file)
        with RestoredEtcd(file) as etcd:
            equal(list(etcd.kv.Range(**ALL).kvs), list(node.kv.Range(**ALL).kvs))

        add_users(node)
        root, restored = log_in(node, "root"), other.make_node("--bootstrap")
        root.lease.LeaseGrant(ID=7, TTL=60)
        assert is_for_etcd(root)
        with RestoredEtcd(save(root)) as etcd:
            equal(log_in(etcd, "alice").kv.Range(key=b"leased").count, 1)
        client("snapshot", "restore", save(root), "--keep-revisions", "--data-dir", restored.data_dir)
        restored.restart()
        for revision in 2, 3:
            equal(*(list(one.kv.Range(**ALL, revision=revision).kvs) for one in (log_in(restored, "root"), root)))
        equal(log_in(restored, "root").lease.LeaseTimeToLive(ID=7).grantedTTL, 60)
        check_users(restored)


def test_what_etcd_cannot_hold_keeps_the_own_format() -> None:
    with Cluster(compatibility="etcd") as cluster:
        node = cluster[0]

        def run(line: str) -> None:
            client(f"--server=127.0.0.1:{node.http_port}", *line.split())

        for change, undo in [("put a v --ttl 1h", "delete a"),
                             ("namespace put app/ --keys-max 5", "namespace delete app/"),
                             ("role add admin --capability backup", "role delete admin")]:
            run(change)
            assert not is_for_etcd(node), change
            run(undo)
            assert is_for_etcd(node), undo
        assert "which etcdutl cannot read" in node.log()
    for cluster in Cluster(), Cluster(compatibility="etcd", options={"etcd_snapshots": False}):
        with cluster:
            assert not is_for_etcd(cluster[0])


def test_a_restore_issues_no_revision_of_etcd_again() -> None:
    def restore(file: Path, *flags: str) -> int:
        done = client("--format=json", "snapshot", "restore", file, "--force", "--data-dir", file.with_name("new"), *flags)
        return int(json.loads(done.stdout)["new_revision"])

    with Cluster(compatibility="etcd", options={"etcd_snapshots": True}) as cluster:
        revision = cluster[0].kv.Put(key=b"a").header.revision
        assert restore(save(cluster[0])) >= revision + 10**9
        equal(restore(save(cluster[0]), "--keep-revisions"), revision)
