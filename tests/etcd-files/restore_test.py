"""Goal: a cluster restored from a file of etcd responds as that etcd did, and continues to work.

Method: fills a real etcd, restores its files with kvstore-client, and sends both the same requests.
"""
import base64
import json
import random
import subprocess

from harness import BUILD, MIB, TIMEOUT, Cluster, Etcd, Stream, equal, fails, prefix

ALL = {"key": b"\0", "range_end": b"\0"}
LEASES = {7: 3600, 2**63 - 1: 9_000_000_000}
PASSWORDS = {"root": "secret", "alice": "pässword"}


def client(*arguments, ok=True):
    done = subprocess.run([BUILD / "bin/kvstore-client", *arguments], capture_output=True,
                          text=True, timeout=4 * TIMEOUT, check=False)
    assert done.returncode >= 0 and (done.returncode == 0) == ok, done
    return done


def save(etcd):
    file = etcd.dir / "snapshot"
    file.write_bytes(b"".join(response.blob for response in etcd.maintenance.Snapshot()))
    return file


def log_in(server, user):
    token = server.auth.Authenticate(name=user, password=PASSWORDS[user]).token
    return server.using(authorization=token)


def churn(etcd, rng):
    """Returns the last revision."""
    for size in (2 * MIB + 1, MIB, MIB + 1):
        etcd.kv.Put(key=b"large", value=rng.randbytes(size))
    for _ in range(300):
        key = b"hot/\0%d" % rng.randrange(5)
        if rng.random() < 0.05:
            etcd.kv.DeleteRange(key=key)
        else:
            etcd.kv.Put(key=key, value=rng.randbytes(rng.randrange(9)),
                        lease=rng.choice([0, *LEASES]))
    return etcd.kv.Put(key=b"leased", lease=7).header.revision


def fill(etcd):
    """Leaves more than 100,000 keys.  Returns the readable revisions."""
    rng = random.Random(1)
    for lease, ttl in LEASES.items():
        etcd.lease.LeaseGrant(ID=lease, TTL=ttl)
    for batch in range(112):
        if batch == 100:
            compacted = churn(etcd, rng)
        etcd.kv.Txn(success=[
            {"request_put": {"key": b"key/%03d/%d" % (i, batch), "value": rng.randbytes(40)}}
            for i in range(1000)])
    etcd.kv.DeleteRange(key=b"key/000", range_end=b"key/100")
    etcd.kv.Compact(revision=compacted, physical=True)
    return range(compacted, churn(etcd, rng) + 1)


def add_users(etcd):
    etcd.auth.RoleAdd(name="app")
    for permission in ({"permType": "READWRITE", **prefix(b"hot/")}, {"key": b"leased"},
                       {"permType": "WRITE", "key": b"m", "range_end": b"p"},
                       {"key": b"x", "range_end": b"\0"}):
        etcd.auth.RoleGrantPermission(name="app", perm=permission)
    etcd.auth.UserAdd(name="robot", options={"no_password": True})
    for user, password in PASSWORDS.items():
        etcd.auth.UserAdd(name=user, password=password)
        etcd.auth.UserGrantRole(user=user, role="root" if user == "root" else "app")
    etcd.auth.AuthEnable()


def observe(server, revisions):
    """Yields everything that must be equal in both stores."""
    yield server.kv.Range(key=b"a").header.revision
    for revision in (revisions[0], revisions[12], 0):
        yield from server.kv.Range(**ALL, revision=revision).kvs
    for revision in revisions:
        yield list(server.kv.Range(**prefix(b"hot/"), revision=revision).kvs)
    with fails("OUT_OF_RANGE"):
        server.kv.Range(key=b"a", revision=revisions[0] - 1)
    with Stream(server.watch.Watch) as watch:
        watch.send(create_request={**ALL, "start_revision": revisions[1], "prev_kv": True})
        events = []
        while not events or events[-1].kv.mod_revision < revisions[-1]:
            events += watch.receive().events
    yield from events
    for lease in sorted(lease.ID for lease in server.lease.LeaseLeases().leases):
        found = server.lease.LeaseTimeToLive(ID=lease, keys=True)
        yield lease, found.grantedTTL, sorted(found.keys)
    for user in server.auth.UserList().users:
        yield user, list(server.auth.UserGet(name=user).roles)
    yield list(server.auth.RoleGet(role="app").perm)


def check_users(node):
    alice = log_in(node, "alice")
    alice.kv.Put(key=b"hot/new")
    with fails("PERMISSION_DENIED"):
        alice.kv.Put(key=b"leased")
    with fails("INVALID_ARGUMENT"):
        node.kv.Range(key=b"leased")
    for user in ("alice", "robot"):
        with fails("INVALID_ARGUMENT"):
            node.auth.Authenticate(name=user, password="wrong")


def check_later_writes(root, revision):
    large = root.kv.Range(key=b"large").kvs[0]
    equal(root.kv.Put(key=b"large", ignore_value=True).header.revision, revision + 1)
    equal(root.kv.Range(key=b"large", revision=revision).kvs[0], large)
    root.lease.LeaseRevoke(ID=7)
    equal(root.kv.Range(key=b"leased").count, 0)
    root.kv.Compact(revision=revision + 2, physical=True)
    equal(root.kv.Range(key=b"large").kvs[0].value, large.value)
    root.auth.UserAdd(name="new", password="new")
    root.auth.RoleRevokePermission(role="app", key=b"x", range_end=b"\0")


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
                done = client("snapshot", "restore", source, "--data-dir", node.data_dir)
                equal("killed" in done.stderr, source != snapshot)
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
        client(*command, "--from-etcd")
        assert b"plaintext" not in (cluster[0].data_dir / "restore.snapshot").read_bytes()
        with cluster:
            for node in cluster.nodes:
                found = node.kv.Range(key=b"a")
                equal((found.header.revision, found.kvs[0].value), (102, b"plaintext"))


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
