"""Compares an unencrypted backup in a directory with the history of its cluster."""
import base64
import contextlib
import json

from agent import call, read_change_file
from harness import equal


def status(node, name="default"):
    """Returns the status of the active agent, or None."""
    [result] = call(node, "POST", "/txn", {"then": [{"op": "get", "key": f"_kvstore/backup/{name}"}]})["results"]
    return result["item"] and json.loads(base64.b64decode(result["item"]["value"]))


def recorded(agent, after=0):
    """Returns each change after a revision once, in order."""
    changes = []
    for file in agent.catalog()["changes"]:
        if file["last_revision"] > after:
            changes += [c for c in read_change_file(agent.destination / file["path"]) if c.revision > after]
            after = file["last_revision"]
    return changes


def history(node, after, last):
    """Returns (revision, key, time) for the changes of the cluster, except those of agents."""
    changes = []
    with contextlib.closing(node.connect(node.http_port)) as connection:
        connection.request("GET", f"/api/v1/watch?from_revision={after + 1}&origin=true&heartbeat=1s",
                           headers={"Accept": "application/x-ndjson"})
        for line in map(json.loads, connection.getresponse()):
            if line["type"] != "progress":
                key = line["key"].encode() if "key" in line else base64.b64decode(line["key_base64"])
                changes.append((line["revision"], key, line["time_ms"]))
            if line["revision"] >= last and not line.get("more"):
                break
    return [change for change in changes
            if change[0] <= last and not change[1].startswith(b"_kvstore/backup/")]


def check_complete(agent, has_gaps=False, may_overlap=False):
    """The last period must have exactly the changes of the cluster.  The agent must be stopped."""
    catalog = agent.catalog()
    equal(len(catalog["periods"]) > 1, has_gaps)
    first, last = (catalog["periods"][-1][end + "_revision"] for end in ("first", "last"))
    equal([(change.revision, change.key, change.time_ms) for change in recorded(agent, first)],
          history(agent.cluster.leader(), first, last))
    for one, following in zip(catalog["changes"], catalog["changes"][1:]):
        assert may_overlap or one["last_revision"] < following["first_revision"], (one, following)
