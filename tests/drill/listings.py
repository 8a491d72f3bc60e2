"""Lists in pages.  Between two of them, one transaction moves a key across the page boundary.

Every state that has any key below PREFIX has exactly one of FIRST and LAST.
"""
import json
import random
import subprocess

from deployment import urls
from harness import spawn
from workload import send

KEYSPACES = ["default", "ks1"]
PREFIX = "listing/"
FIRST, MIDDLE, LAST = PREFIX + "a", PREFIX + "m", PREFIX + "z"
# The client's first page has 1,000 keys, and must not fit into a pipe.
FILLERS = [f"{PREFIX}m/{number:0200}" for number in range(1100)]


def _move(old, new):
    return [{"op": "delete", "key": old}, *({"op": "put", "key": key, "text": ""} for key in (MIDDLE, new))]


RENAME = {"compares": [{"key": FIRST, "target": "exists"}], "then": _move(FIRST, LAST), "else": _move(LAST, FIRST)}


def rename(cluster, name):
    return any(not send(node, "POST", name, "/txn", RENAME)[0] for node in cluster.running())


def _judge(cluster, what, keys):
    if keys and keys.count(FIRST) + keys.count(LAST) != 1:
        cluster.report(10, f"{what} has {'both names' if FIRST in keys else 'neither name'} of a renamed key")


def next_page(page):
    return {"cursor": page["cursor"]}


def check_cursor(cluster):
    """Any node may serve each page, or refuse it."""
    for name in cluster.ledgers.keys() & KEYSPACES:
        keys, query = [], {"prefix": PREFIX, "limit": 1}
        rename(cluster, name)
        while nodes := cluster.running():
            error, page = send(random.choice(nodes), "GET", name, "/kv", keys_only="true", **query)
            if error:
                break
            keys += [item["key"] for item in page["items"]]
            if not page["more"]:
                _judge(cluster, f"the list of {name} over HTTP", keys)
                break
            rename(cluster, name)
            query |= next_page(page) | {"limit": 2 * len(FILLERS)}  # a second rename would undo the first


def _fill(cluster, name):
    """Returns false if the keyspace refuses, as it may on a full disk."""
    entries = "\n".join(json.dumps({"key": key, "value": ""}) for key in FILLERS)
    has_fillers = any(not send(node, "GET", name, "/kv/" + FILLERS[-1])[0] for node in cluster.running())
    return has_fillers or (rename(cluster, name) and cluster.attempt("--keyspace", name, "import", "-", input=entries))


def check_client_list(cluster, *flags):
    for name in cluster.ledgers.keys() & KEYSPACES:
        if not _fill(cluster, name):
            continue
        command = [*cluster.client, "--server", urls(cluster.running()), "--keyspace", name,
                   "list", "--prefix", PREFIX, "--keys-only", *flags]
        with spawn(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as lister:
            output = lister.stdout.readline()
            rename(cluster, name)
            keys = (output + lister.stdout.read()).split()
        if lister.returncode != 0:
            continue
        if FILLERS[-1] not in keys:
            cluster.report(10, f"'list' of {name} exits with 0 after {len(keys)} keys, but there are more")
        _judge(cluster, f"'list' of {name}", keys)
