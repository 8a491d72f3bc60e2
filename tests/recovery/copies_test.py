"""Goal: the copies of a cluster's machines never mix with the originals, and a real move still works.

Method: copies the data directories of running nodes, and starts them on other ports.
"""
import shutil
import time

from harness import Cluster, Node, _cleanup, equal, free_port, wait_for
from harness.api import ok, request
from harness.keyspaces import create
from harness.relay import Relay


def list_members(nodes):
    for node in nodes:
        node.flags = ["--initial-members", ",".join(f"{one.name}={one.raft_address}" for one in nodes)]


def clone(cluster):
    folder = cluster.dir / "clones"
    clones = [Node(node.name, folder, node.flags, node.settings, None) for node in cluster.nodes]
    for node, copy in zip(cluster.nodes, clones):
        node.pause()
        shutil.copytree(node.data_dir, copy.data_dir, ignore=shutil.ignore_patterns("ballast"))
        node.resume()
    return _cleanup(folder, clones), clones


def write(node, key):
    for path in "", "/keyspaces/a":
        wait_for(f"a put to {node.raft_address}", lambda path=path: request(node, "PUT", f"{path}/kv/{key}", "v")[0] < 300)


def keys(node, path=""):
    def read():
        status, _, body = request(node, "GET", path + "/kv")
        return status == 200 and [item["key"] for item in body["items"]]
    return wait_for(f"the keys of {node.raft_address}", read)


def test_clones_form_their_own_cluster_while_a_member_restarts():
    with Cluster(3) as cluster:
        create(cluster[0], "a")
        write(cluster[0], "both")
        cleanup, clones = clone(cluster)
        with cleanup:
            list_members(clones)
            cluster[2].stop()
            for copy in reversed(clones):
                copy.start()
            write(clones[2], "clone")
            cluster[2].start()
            write(cluster[2], "original")
            for path in "", "/keyspaces/a":
                equal([keys(node, path) for node in cluster.nodes], [["both", "original"]] * 3)
                equal([keys(node, path) for node in clones], [["both", "clone"]] * 3)
            assert clones[0].status()["cluster_id"] != cluster[0].status()["cluster_id"]


def test_a_lone_clone_never_replaces_its_original():
    with Cluster(3) as cluster:
        ok(cluster[0], "PUT", "/kv/a", "v")
        cleanup, [copy, *_] = clone(cluster)
        with cleanup:
            copy.start()
            wait_for("the explanation", lambda: b"copy of its data directory" in copy.http("GET", "/api/v1/health")[1])
            cluster[0].stop()
            copy.stop()
            copy.start()
            assert request(copy, "PUT", "/kv/clone?timeout=3s", "v")[0] >= 500
            cluster[0].restart()
            equal(keys(cluster[0]), ["a"])


def test_an_old_clone_harms_nothing_while_its_original_is_stopped():
    with Cluster(3, settings={"state_sync.interval_ms": 100}) as cluster:
        ok(cluster[0], "PUT", "/kv/a", "v")
        cleanup, [copy, *_] = clone(cluster)
        with cleanup:
            files = [node.data_dir / "acknowledged.json" for node in cluster.nodes[1:]]
            for _ in range(5):
                before = [file.exists() and file.read_text() for file in files]
                wait_for("the members to record a write", lambda before=before: ok(cluster[0], "PUT", "/kv/a", "v") and all(
                    file.exists() and file.read_text() != text for file, text in zip(files, before)))
            cluster[0].stop()
            copy.start()
            # It closes its connections when it restarts as a copy.
            assert wait_for("a response", lambda: request(copy, "PUT", "/kv/clone?timeout=3s", "v"))[0] >= 500
            cluster[0].restart()
            equal(keys(cluster[0]), ["a"])


def test_a_move_after_a_power_cut():
    def hold(pieces):
        for piece in pieces:
            while is_silent:
                time.sleep(0.05)
            yield piece
        while is_silent:
            time.sleep(0.05)

    cluster, is_silent = Cluster(3), False
    node = cluster[2]
    with Relay(int(node.raft_address.split(":")[1]), lambda link: link.forward(hold, hold)) as relay:
        node.settings["advertise_address"] = relay.address
        for one in cluster.nodes:
            one.flags = [flag.replace(node.raft_address, relay.address) for flag in one.flags]
        with cluster:
            identity, is_silent = node.status()["cluster_id"], True
            node.kill()
            del node.settings["advertise_address"]
            node.raft_address = f"127.0.0.1:{free_port()}"
            node.start()
            wait_for("the refusal", lambda: "is already running" in node.log())
            is_silent = False
            node.wait_ready()
            equal(node.status()["cluster_id"], identity)


def test_members_can_move():
    with Cluster(3) as cluster:
        create(cluster[0], "a")
        identity = cluster[0].status()["cluster_id"]
        for moved in cluster.nodes[:1], cluster.nodes:
            for node in moved:
                node.stop()
                node.raft_address = f"127.0.0.1:{free_port()}"
            list_members(cluster.nodes)
            for node in moved:
                node.start()
            for node in cluster.nodes:
                write(node, "k")
                equal(node.status()["cluster_id"], identity)
