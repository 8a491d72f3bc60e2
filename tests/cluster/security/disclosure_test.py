"""Goal: a user learns nothing about unreadable keys, and cannot hide a read or disguise a name.

Method: sends allowed requests that touch forbidden keys to a real server, and reads the responses
and the audit log.
"""
import json
import tempfile
from pathlib import Path
from urllib.parse import quote

from guarded import call, guarded, may, succeed
from harness import equal


def test_a_lease_lists_only_readable_keys(compatibility=None):
    with guarded(compatibility=compatibility) as node:
        owner = node.user(may("write", all=True), may("read", prefix="own/"))
        lease = owner.lease.LeaseGrant(TTL=3600).ID
        # The first page has only hidden keys.
        keys = [f"hidden/{n}".encode() for n in range(1100)] + [b"own/a", b"secret"]
        for at in range(0, len(keys), 100):
            owner.kv.Txn(success=[{"request_put": {"key": key, "lease": lease}}
                                  for key in keys[at:at + 100]])
        equal(succeed(owner, "GET", f"/leases/{lease}")["keys"], [{"key": "own/a"}])
        equal(list(owner.lease.LeaseTimeToLive(ID=lease, keys=True).keys), [b"own/a"])
        equal(list(node.root.lease.LeaseTimeToLive(ID=lease, keys=True).keys), sorted(keys))


def test_a_shared_lease_lists_only_readable_keys():
    test_a_lease_lists_only_readable_keys("etcd")


def test_a_quota_error_does_not_depend_on_the_usage():
    with guarded() as node:
        user = node.user(may("write", key="team/own"))
        succeed(node.root, "PUT", "/namespaces/team%2F", {"bytes_max": 100})
        errors = []
        for size in (10, 20):
            succeed(node.root, "PUT", "/kv/team/secret", "x" * size)
            status, body = call(user, "PUT", "/kv/team/own", "x" * 200)
            errors.append((status, body["error"]["message"]))
        equal(errors, [(507, errors[0][1])] * 2)


def test_the_audit_log_names_every_key_that_was_read():
    with tempfile.TemporaryDirectory() as folder:
        audit = Path(folder) / "audit.log"
        with guarded({"audit.file": str(audit), "audit.events": ["denied", "read"]}) as node:
            user = node.user(may("read", prefix="own/"))
            denied = [f"other/{n}" + "x" * 200 for n in range(20)]
            in_batch, in_txn = ([f"own/{kind}{n}" for n in range(40)] for kind in "bt")
            gets = [{"op": "get", "key": key} for key in denied + in_batch]
            equal(call(user, "POST", "/batch", {"operations": gets})[0], 207)
            succeed(user, "POST", "/txn", {"then": [{"op": "get", "key": key} for key in in_txn]})
            node.root.stop()
        lines = [line for line in map(json.loads, audit.read_text().splitlines())
                 if line.get("user") == user.user]
    equal(sorted(op["key"] for line in lines for op in line.get("ops", [])
                 if line["status"] != "denied"), sorted(in_batch + in_txn))
    equal([line["cut"] for line in lines if line["status"] == "denied"], [True])


def test_new_names_have_no_hidden_characters():
    with guarded() as node:
        def create(name):
            return [call(node.root, *request)[0] < 300 for request in (
                ("PUT", "/auth/users/" + quote(name), {}), ("PUT", "/auth/roles/" + quote(name), {}),
                ("POST", "/auth/keys", {"label": name}))]

        for character in "\x1b\x7f\x80\x9b\x9f\xad\u200b\u200f\u2028\u202e\u2066\ufeff\U000e0041":
            equal((character, create(f"a{character}b")), (character, [False] * 3))
        for name in ("José Ñ", "管理员", "\u0645\u06cc\u200c\u0631", "a\U0001f511"):
            equal((name, create(name)), (name, [True] * 3))
