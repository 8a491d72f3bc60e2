"""Fills a store through etcd's API, and reads everything back."""
import random
import subprocess

from harness import CLIENT, MIB, TIMEOUT, Stream, equal, fails, prefix

ALL = {"key": b"\0", "range_end": b"\0"}
LEASES = {7: 3600, 2**63 - 1: 9_000_000_000}
PASSWORDS = {"root": "secret", "alice": "pässword"}


def client(*arguments, ok=True, wrapper=()):
    done = subprocess.run([*wrapper, CLIENT, *arguments], capture_output=True,
                          text=True, timeout=4 * TIMEOUT, check=False)
    assert done.returncode >= 0 and (done.returncode == 0) == ok, done
    return done


def save(etcd):
    file = etcd.data_dir.parent / "snapshot"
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


def fill(etcd, keys=100_000):
    """Leaves slightly more keys than asked for.  Returns the readable revisions."""
    rng = random.Random(1)
    for lease, ttl in LEASES.items():
        etcd.lease.LeaseGrant(ID=lease, TTL=ttl)
    for batch in range(112):
        if batch == 100:
            compacted = churn(etcd, rng)
        etcd.kv.Txn(success=[
            {"request_put": {"key": b"key/%03d/%d" % (i, batch), "value": rng.randbytes(40)}}
            for i in range(keys // 100)])
    etcd.kv.DeleteRange(key=b"key/000", range_end=b"key/%03d" % (keys // 1000))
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


def check_users(node, without_password="INVALID_ARGUMENT"):
    alice = log_in(node, "alice")
    alice.kv.Put(key=b"hot/new")
    with fails("PERMISSION_DENIED"):
        alice.kv.Put(key=b"leased")
    with fails("INVALID_ARGUMENT"):
        node.kv.Range(key=b"leased")
    for user in ("alice", "robot"):
        with fails(without_password if user == "robot" else "INVALID_ARGUMENT"):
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
