"""Goal: an etcd restored from a snapshot of kvstore responds as kvstore did, and every loss is named.

Method: converts real snapshots, restores them with etcd's own tool, and sends both stores the same requests.
"""
import base64
import hashlib
import json
import os
import random
from pathlib import Path

from harness.disks import with_small_disks
from contents import (ALL, PASSWORDS, add_users, check_later_writes, check_users, churn, client, fill, log_in,
                      observe, save)
from harness import MIB, Cluster, Etcd, Stream, basic, equal, fails
from harness.restored_etcd import RestoredEtcd
from mirror.mirrors import copy_once
from releases.data_fixture import FIXTURES, unpacked

LARGE_REQUESTS = f"--max-request-bytes={4 * MIB}"


def convert(file, *flags):
    return json.loads(client("--format=json", "snapshot", "convert", "--to=etcd", "--force", file,
                             file.with_name("etcd.db"), *flags).stdout)


def refusal(*arguments, wrapper=()):
    return client("snapshot", "convert", "--to=etcd", *arguments, ok=False, wrapper=wrapper).stderr


def run(node, line):
    return client(f"--server=127.0.0.1:{node.http_port}", *line.split())


def secret_file(path, text):
    path.touch(0o600)
    path.write_text(text)
    return path


def key_file(path):
    return secret_file(path, base64.b64encode(random.randbytes(32)).decode())


def check_warnings(report, *texts):
    for warning, text in zip(report["warnings"], texts, strict=True):
        assert text in warning, report


def events_until_now(server, start):
    """Writes a key to end the watch."""
    last, events = server.kv.Put(key=b"end").header.revision, []
    with Stream(server.watch.Watch) as watch:
        watch.send(create_request={**ALL, "start_revision": start})
        while not events or events[-1].kv.mod_revision < last:
            events += watch.receive().events
    return events


def test_a_round_trip_keeps_everything():
    with Etcd("--max-txn-ops=1000", LARGE_REQUESTS) as old, Cluster(0, compatibility="etcd", options={
            "max_request_bytes": 4 * MIB, "etcd_snapshots": True}) as cluster:
        first = fill(old, int(os.environ.get("KVS_KEYS", "5000")))[0]
        add_users(old)
        node = cluster.make_node("--bootstrap")
        client("snapshot", "restore", save(log_in(old, "root")), "--keep-revisions", "--data-dir", node.data_dir)
        node.restart()
        for server in old, node:  # both get the same logins and writes
            log_in(server, "alice")
            revisions = range(first, churn(log_in(server, "root"), random.Random(2)) + 1)
        password, file = secret_file(cluster.dir / "password", PASSWORDS["root"]), cluster.dir / "own"
        run(node, f"snapshot save {file} --user root --password-file {password}")
        report = convert(file)
        check_warnings(report, f"compacted revision {first}", "--max-request-bytes")
        assert save(log_in(node, "root")).read_bytes() == Path(report["path"]).read_bytes()
        with RestoredEtcd(report["path"], LARGE_REQUESTS) as new:
            root, old_root = log_in(new, "root"), log_in(old, "root")
            equal(report["keys"], root.kv.Range(**ALL, count_only=True).count)
            for actual, wanted in zip(observe(root, revisions), observe(old_root, revisions), strict=True):
                equal(actual, wanted)
            equal(root.maintenance.HashKV().hash, old_root.maintenance.HashKV().hash)
            check_later_writes(root, revisions[-1])
            check_users(new, without_password="UNKNOWN")


def check_same_history(node):
    """Compares both stores, also after a restart and a compaction of etcd.  Returns the report."""
    report = convert(save(node))
    now, first = node.kv.Range(**ALL), max(report["compacted_revision"], 1)
    revision = now.header.revision
    status = json.loads(client("--format=json", "snapshot", "status", report["path"]).stdout)
    for summary in report, status:
        equal((summary["revision"], summary["keys"]), (revision, now.count))
    with RestoredEtcd(report["path"]) as etcd:
        equal((max(etcd.file_status["revision"], 1), etcd.kv.Range(**ALL).header.revision), (revision, revision))
        for at in range(first, revision + 1):
            equal(list(etcd.kv.Range(**ALL, revision=at).kvs), list(node.kv.Range(**ALL, revision=at).kvs))
        assert all(event.kv.key for event in events_until_now(etcd, first))
        etcd.kv.Compact(revision=revision + 1, physical=True)
        etcd.stop()
        etcd.start()
        for item in now.kvs:
            etcd.kv.Put(key=item.key)
            later = etcd.kv.Range(key=item.key).kvs[0]
            equal((later.create_revision, later.version), (item.create_revision, item.version + 1))
    return report


def test_the_last_revision_needs_no_key():
    with Cluster() as cluster:
        node = cluster[0]
        check_warnings(check_same_history(node))
        for key in b"c", b"b", b"b", b"a":
            node.kv.Put(key=key)
        revision = node.kv.DeleteRange(key=b"a").header.revision
        check_warnings(check_same_history(node))
        node.kv.Compact(revision=revision, physical=True)
        with RestoredEtcd(check_same_history(node)["path"]) as etcd:
            equal(events_until_now(etcd, revision), events_until_now(node, revision))
        node.kv.DeleteRange(key=b"end")
        equal(node.http("POST", "/api/v1/admin/bump-revision", {"revision": 10**9})[0], 200)
        check_same_history(node)


def test_a_key_that_one_revision_recreates_starts_again():
    with Cluster() as cluster:
        node = cluster[0]
        node.kv.Put(key=b"a")
        status, body = node.http("POST", "/api/v1/txn", {"then": [
            {"op": "delete", "key": "a"}, {"op": "put", "key": "a", "value": ""}, {"op": "put", "key": "b", "value": ""}]})
        assert status == 200, body
        report = check_same_history(node)
        check_warnings(report, "revision 3 deletes a key and creates it again", "compacted revision 3")
        with RestoredEtcd(report["path"]) as etcd:
            with fails("OUT_OF_RANGE"):  # from 3.5 on, this compaction would lose the key
                etcd.kv.Compact(revision=3, physical=True)
            for server in node, etcd:
                server.kv.Put(key=b"a")
            equal(list(etcd.kv.Range(**ALL).kvs), list(node.kv.Range(**ALL).kvs))


def test_a_copy_of_a_prefix_has_gaps():
    with Cluster() as source, Cluster() as standby:
        copy_once(source, standby, "--prefix=in/")
        for key in b"in/a", b"out", b"out", b"in/a", b"out":
            source[0].kv.Put(key=key)
        copy_once(source, standby, "--prefix=in/")
        check_warnings(check_same_history(standby[0]), "not of a primary", "some prefixes")


def test_snapshots_of_all_releases():
    for release in sorted({"790e437", *(path.parent.name for path in FIXTURES.glob("*/snapshot"))}):
        with unpacked(f"{release}/snapshot") as expected, RestoredEtcd(convert(Path("state.snapshot"))["path"]) as etcd:
            equal([(item.key, hashlib.sha256(item.value).hexdigest(), item.mod_revision, item.version)
                   for item in etcd.kv.Range(**ALL).kvs],
                  [(base64.b64decode(item["key_base64"]), item["value_sha256"], item["mod_revision"], item["version"])
                   for item in expected["keys"]])
            equal([[event.kv.mod_revision, ("put", "delete")[event.type], base64.b64encode(event.kv.key).decode()]
                   for event in events_until_now(etcd, expected["compacted_revision"] + 1)[:-1]], expected["changes"])


def test_losses_are_named_and_no_user_gains_access():
    with Cluster(settings={"auth.allow_plaintext": True}) as cluster:
        node, password = cluster[0], secret_file(cluster.dir / "password", PASSWORDS["root"])
        add_users(node)
        for line in ("role add admin --capability backup", "role grant admin --access grant --prefix a",
                     "role grant admin --access read --all", "user grant root admin", "user grant robot admin",
                     "key create robot", "put session v --ttl 3600500ms", "namespace put app/ --keys-max 5",
                     "lease grant 1h", "keyspace create events --replicas 1"):
            run(node, f"{line} --user root --password-file {password}")
        file = save(log_in(node, "root"))
        assert "--root-password-file" in refusal(file, cluster.dir / "refused")
        assert not list(cluster.dir.glob("refused*"))
        report = convert(file, "--root-password-file", password)
        check_warnings(report, "lose theirs: 'admin'", "lose it: 'admin'", "passwd': 'alice'", "certificate: 'robot'",
                       "becomes a lease", "rounded up", "no owners", "namespaces", "keyspace 'default'")
        with RestoredEtcd(report["path"]) as etcd:
            for user, attempt in ("alice", PASSWORDS["alice"]), ("alice", ""), ("robot", ""):
                with fails("INVALID_ARGUMENT"):
                    etcd.auth.Authenticate(name=user, password=attempt)
            for user in "alice", "robot":
                log_in(etcd, "root").auth.UserChangePassword(name=user, password=PASSWORDS["alice"])
            check_users(etcd)
            robot = etcd.using(authorization=etcd.auth.Authenticate(name="robot", password=PASSWORDS["alice"]).token)
            equal(robot.lease.LeaseTimeToLive(ID=robot.kv.Range(**ALL).kvs[-1].lease).grantedTTL, 3601)
            with fails("PERMISSION_DENIED"):
                robot.kv.Put(key=b"a")


def test_a_failure_leaves_the_output_as_it_was():
    with Cluster() as cluster:
        node, key = cluster[0], key_file(cluster.dir / "key")
        file, output, small = cluster.dir / "sealed", cluster.dir / "etcd.db", cluster.dir / "small"
        run(node, "keyspace create events --replicas 1 --keys-max 9")
        equal(node.http("PUT", "/api/v1/keyspaces/events/kv/a", bytes(8 * MIB))[0], 200)
        run(node, f"--keyspace=events snapshot save {file} --key-file {key}")
        output.write_text("precious")
        assert "--force" in refusal(file, output)
        assert "same file" in refusal(file, file, "--force")
        assert "--key-file" in refusal(file, output, "--force")
        assert "--allow-plaintext" in refusal(file, output, "--force", "--key-file", key)
        full, flags = with_small_disks("1m", small), ["--key-file", key, "--allow-plaintext"]
        assert "No space" in refusal(file, small / "db", *flags, wrapper=full)
        assert "TMPDIR" in refusal(file, output, "--force", *flags, wrapper=[*full, "env", f"TMPDIR={small}"])
        equal([path.read_text() for path in cluster.dir.glob("etcd.db*")], ["precious"])
        check_warnings(convert(file, *flags), "--max-request-bytes", "quota")
        equal(output.stat().st_mode & 0o777, 0o600)


def test_an_encrypted_node_serves_a_snapshot_for_both_stores():
    cluster = Cluster(compatibility="etcd", options={"etcd_snapshots": True})
    node, file = cluster[0], cluster.dir / "saved.db"
    node.settings["encryption.key"] = f"file:{key_file(cluster.dir / 'key')}"
    node.settings["encryption.allow_plaintext"] = True
    with cluster, Cluster(0) as other:
        node.kv.Put(key=b"a", value=b"plaintext")
        add_users(node)
        with fails("PERMISSION_DENIED"):
            save(log_in(node, "alice"))
        node.using(authorization=basic("root", PASSWORDS["root"])).etcdctl("snapshot", "save", file)
        with RestoredEtcd(file) as etcd:
            equal(log_in(etcd, "root").kv.Range(key=b"a").kvs[0].value, b"plaintext")
        restored = other.make_node("--bootstrap")
        client("snapshot", "restore", file, "--data-dir", restored.data_dir)
        restored.restart()
        check_users(restored)
