"""Goal: a cluster restored from a file of etcd responds as that etcd did, and continues to work.

Method: fills a real etcd, restores its files with kvstore-client, and sends both the same requests.
"""
import base64
import json
import random

from contents import add_users, check_later_writes, check_users, client, fill, log_in, observe, save
from harness import MIB, Cluster, Etcd, equal


def test_a_snapshot_and_a_data_directory_keep_everything():
    with Etcd("--max-txn-ops=1000", f"--max-request-bytes={4 * MIB}") as etcd:
        revisions = fill(etcd)
        add_users(etcd)
        expected = list(observe(log_in(etcd, "root"), revisions))
        snapshot = save(log_in(etcd, "root"))
        etcd.process.terminate()
        etcd.wait_exit()
        for source in (snapshot, etcd.data_dir):
            with Cluster(0) as cluster:
                node = cluster.make_node("--bootstrap")
                done = client("snapshot", "restore", source, "--keep-revisions", "--data-dir", node.data_dir)
                equal(done.stderr, "")
                node.restart()
                root = log_in(node, "root")
                for actual, wanted in zip(observe(root, revisions), expected, strict=True):
                    equal(actual, wanted)
                check_later_writes(root, revisions[-1])
                node.restart()
                check_users(node)


def test_three_nodes_start_from_an_encrypted_copy_with_a_gap():
    with Etcd() as etcd:
        etcd.kv.Put(key=b"a", value=b"plaintext")
        key = etcd.dir / "key"
        key.touch(0o600)
        key.write_bytes(base64.b64encode(random.randbytes(32)))
        cluster = Cluster(3, settings={"encryption.restore_key": f"file:{key}"})
        command = ["snapshot", "restore", save(etcd), "--data-dir", cluster[0].data_dir,
                   "--key-file", key, "--revision-gap=100"]
        assert "not encrypted" in client(*command, ok=False).stderr
        revision = json.loads(client("--format=json", *command, "--from-etcd").stdout)["new_revision"]
        assert revision >= 102
        assert b"plaintext" not in (cluster[0].data_dir / "restore.snapshot").read_bytes()
        with cluster:
            for node in cluster.nodes:
                found = node.kv.Range(key=b"a")
                equal((found.header.revision, found.kvs[0].value), (revision, b"plaintext"))


def test_a_snapshot_becomes_a_keyspace():
    with Etcd() as etcd, Cluster() as cluster:
        node = cluster[0]
        etcd.kv.Put(key=b"a", value=b"moved")
        client("snapshot", "restore", save(etcd), "--data-dir", node.data_dir, "--as-keyspace=old")
        server = f"--server=127.0.0.1:{node.http_port}"
        client(server, "keyspace", "create", "old", "--restore-on", node.name)
        equal(client(server, "--keyspace=old", "get", "a").stdout, "moved\n")


def test_status_describes_a_file():
    with Etcd() as etcd:
        etcd.kv.Put(key=b"k" * 5000)
        add_users(etcd)
        file = save(log_in(etcd, "root"))
        done = client("snapshot", "status", file)
        assert "on, 3 users, 2 roles" in done.stdout and "limits.key_bytes_max" in done.stderr, done
        equal(json.loads(client("--format=json", "snapshot", "status", file).stdout), {
            "source": "etcd_snapshot", "revision": 2, "compacted_revision": 0, "keys": 1,
            "changes": 1, "leases": 0, "users": 3, "roles": 2, "auth": "on",
            "bytes": file.stat().st_size})


def test_a_refused_file_changes_nothing():
    with Etcd() as etcd:
        def refused(source, reason):
            done = client("snapshot", "restore", source, "--data-dir", etcd.dir / "new", ok=False)
            assert reason in done.stderr and "\x1b" not in done.stderr, done
            assert not (etcd.dir / "new").exists()

        refused(etcd.data_dir, "etcd is using this file")
        etcd.kv.Put(key=b"a", value=b"intact")
        file = save(etcd)
        good = file.read_bytes()
        for data, reason in [(good[:-1], "truncated"), (good[:-32 - 4096], "truncated"),
                             (good.replace(b"intact", b"broken"), "SHA-256")]:
            file.write_bytes(data)
            refused(file, reason)
        etcd.lease.LeaseGrant(ID=-5, TTL=3600)
        refused(save(etcd), "lease -5 has a negative id")
        etcd.auth.RoleAdd(name="\x1b[2J")
        refused(save(etcd), "needs a name")
