"""Restores backups into real servers, and reads their keys."""
import contextlib
import hashlib
import json
import shutil

from agent import call, client
from harness import equal, wait_for

# No reserve file is written, so that a start is fast.
LIGHT = {"limits.disk_reserve_bytes": 0}


def keys_at(node, revision, prefix=""):
    """Returns all fields of all keys, except those of backup agents.  Values are hashed."""
    def read():
        status, text = node.http("GET", f"/api/v1/kv?prefix={prefix}&revision={revision}", None,
                                 {"Accept": "application/x-ndjson"})
        assert status in (200, 503), (status, text)
        return status == 200 and text
    *lines, end = wait_for(f"the keys of {node.name}", read).splitlines()
    assert json.loads(end).get("end"), end
    return parse_items(lines)


def digest(text):
    return hashlib.sha1(text.encode()).hexdigest()


def parse_items(lines):
    items = {}
    for item in map(json.loads, lines):
        item["value"] = digest(item["value"])
        key = item.get("key") or item["key_base64"]
        assert key not in items, key
        if not key.startswith("_kvstore/backup/"):
            items[key] = item
    return items


def same_keys(actual, expected):
    """Shows only the keys that differ."""
    differing = [key for key in actual | expected if actual.get(key) != expected.get(key)]
    equal({key: actual.get(key) for key in differing},
          {key: expected.get(key) for key in differing})


def revision_of(node):
    return call(node, "GET", "/kv?limit=1&keys_only=true")["revision"]


def put_many(node, keys, value="v"):
    for at in range(0, len(keys), 1000):
        batch = [{"op": "put", "key": key, "text": value} for key in keys[at:at + 1000]]
        wait_for("a batch", lambda: call(node, "POST", "/batch", {"operations": batch})["failed"] == 0)


def restore(destination, node, *flags):
    """Empties the node's directory, restores into it, and returns the command's report."""
    shutil.rmtree(node.data_dir, ignore_errors=True)
    return json.loads(client("backup", "restore", "--from", destination, "--data-dir", node.data_dir,
                             "--format=json", *flags))


@contextlib.contextmanager
def running(node):
    node.start()
    yield node
    node.channel.close()
    node.kill()
