"""Goal: storage-leveldb begins its value files in old states, and in received ones.

Method: real servers, on a fixture and in a cluster that grows.
"""
import base64
import json
from pathlib import Path

from data_fixture import FixtureNode, check_contents, unpacked
from harness import Cluster, equal, wait_for


def storage_of(data_dir):
    """Returns the format in the state's marker, and whether there are value files."""
    marker = (data_dir / "state/ENGINE").read_text()
    return int(marker.split("format ")[1]), any((data_dir / "state").glob("*/*.val"))


def put(node, key, value):
    status, body = node.http("PUT", f"/api/v1/kv/{key}", value)
    equal(status, 200)
    return json.loads(body)["revision"]


def get(node, key, revision=0):
    body = node.http("GET", f"/api/v1/kv/{key}?revision={revision}",
                     headers={"Accept": "application/json"})[1]
    return base64.b64decode(json.loads(body)["value"])


def test_they_begin_in_an_old_state():
    with unpacked("13035e6c/log-file-state-leveldb") as expected:
        node = FixtureNode(expected["server_args"])
        values = [letter * 5000 for letter in (b"a", b"b", b"c")]
        equal(storage_of(Path("data")), (1, False))
        with node.running():
            check_contents(node, expected)
            revisions = [put(node, "large", value) for value in values]
        equal(storage_of(Path("data")), (2, True))
        with node.running():
            node.wait_ready()
            equal([get(node, "large", revision) for revision in revisions], values)


def test_a_snapshot_is_received_into_them():
    with Cluster(settings={"raft.trailing_entries": 10}) as cluster:
        first = cluster[0]
        for number in range(50):
            put(first, number % 10, str(number).encode() * 2000)
        wait_for("the compaction of the log", lambda: json.loads(
            first.http("POST", "/api/v1/admin/snapshot")[1])["first_index"] > 50)
        second = cluster.add_node()
        wait_for("the snapshot", lambda: second.metric("kvstore_snapshots_installed_total") == 1)
        equal(storage_of(second.data_dir), (2, True))
        hashes = json.loads(first.http("GET", "/api/v1/admin/hash")[1])
        assert hashes["agree"] and hashes["complete"], hashes
