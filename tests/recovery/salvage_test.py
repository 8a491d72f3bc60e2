"""Goal: a salvage saves every intact key of every keyspace, lists the rest, and changes nothing.

Method: damages one kind of file of a stopped node, runs it with --salvage, and restores the files.
"""
import json
import os
import shutil
import subprocess

from damage import files_of
from harness import MIB, Cluster, equal, wait_for
from harness.api import ok, request
from harness.disks import flip_a_bit
from harness.keyspaces import add_host, create, encrypted_node
from harness.programs import client, run_server, salvage

VALUE = os.urandom(MIB // 2)
SMALL = {f"small/{number:03}": os.urandom(100) for number in range(300)}


def stopped_node(cluster, keeps_log=False):
    """Unless it `keeps_log`, only the state of the keyspace `bad` has its values."""
    node = cluster[0]
    for name in "bad", "good":
        create(node, name)
    for key, value in SMALL.items():
        ok(node, "PUT", f"/keyspaces/bad/kv/{key}", value)
    for name in "bad", "good", "default":
        ok(node, "PUT", f"/keyspaces/{name}/kv/k", VALUE)
    node.restart()  # LevelDB writes a table
    if not keeps_log:
        ok(node, "POST", "/keyspaces/bad/admin/snapshot")
    node.stop()
    return node


def check_salvage(cluster, node, code=0):
    """Returns the messages, and the keys of `bad` that are missing after a restore."""
    file, before = cluster.dir / "saved", files_of(node.data_dir)
    said = run_server(node, "--salvage", file, code=code)
    assert files_of(node.data_dir) == before
    for name in "saved", "saved.good":
        assert VALUE[1000:1064] in (cluster.dir / name).read_bytes()
    new = cluster.make_node("--bootstrap")
    client(new, "snapshot", "restore", cluster.dir / "saved.bad", "--data-dir", new.data_dir)
    new.restart()
    found = {key: request(new, "GET", f"/kv/{key}?raw") for key in [*SMALL, "k"]}
    for key, (status, _, value) in found.items():
        assert status == 404 or value == SMALL.get(key, VALUE), (key, status)
    return said, [key for key, (status, _, _) in found.items() if status == 404]


def test_a_damaged_log_costs_nothing_that_the_state_has():
    with Cluster() as cluster:
        node = stopped_node(cluster, keeps_log=True)
        assert flip_a_bit(node, "replicas/bad.*/log/*/*.log", VALUE[1000:1064])
        equal(check_salvage(cluster, node)[1], [])


def test_a_missing_state_costs_nothing_that_the_log_has():
    with Cluster() as cluster:
        node = stopped_node(cluster, keeps_log=True)
        shutil.rmtree(*node.data_dir.glob("replicas/bad.*/state"))
        equal(check_salvage(cluster, node)[1], [])


def test_a_missing_log_is_reported():
    with Cluster() as cluster:
        node = stopped_node(cluster)
        shutil.rmtree(*node.data_dir.glob("replicas/bad.*/log"))
        said, missing = check_salvage(cluster, node, code=1)
        assert "lost in bad: any writes after revision" in said and not missing, said


def test_damaged_small_files_of_the_engine_cost_nothing():
    for pattern, text in ("log/ENGINE", b"log-file"), ("state/ENGINE", b"kvstore"), ("state/CURRENT", b"leveldb"):
        with Cluster() as cluster:
            node = stopped_node(cluster)
            assert flip_a_bit(node, "replicas/bad.*/" + pattern, text)
            equal(check_salvage(cluster, node, code=int(pattern == "log/ENGINE"))[1], [])


def test_a_missing_manifest_costs_nothing():
    with Cluster() as cluster:
        node = stopped_node(cluster)
        next(node.data_dir.glob("replicas/bad.*/state/*/MANIFEST-*")).unlink()
        equal(check_salvage(cluster, node)[1], [])


def test_a_damaged_value_costs_its_key():
    for engine in "leveldb", "sqlite":
        with Cluster(engine=engine) as cluster:
            node = stopped_node(cluster)
            assert flip_a_bit(node, "replicas/bad.*/state/*/*", VALUE[1000:1064])
            said, missing = check_salvage(cluster, node, code=1)
            assert "lost in bad: the key 'k'" in said and missing == ["k"], said


def test_a_damaged_block_costs_the_keys_in_it():
    with Cluster() as cluster:
        node = stopped_node(cluster)
        assert flip_a_bit(node, "replicas/bad.*/state/*/*.ldb", SMALL["small/150"][20:36])
        said, missing = check_salvage(cluster, node, code=1)
        assert "small/150" in missing and len(missing) < 150, missing
        assert "lost in bad: any keys after 'small/" in said, said


def test_no_single_block_costs_most_keys():
    """Among them are those with the engine's own records."""
    for engine, pattern, first, last in ("leveldb", "*.ldb", 0, -2000), ("sqlite", "state.db", 4096, 8192):
        with Cluster(engine=engine) as cluster:
            node = stopped_node(cluster)
            node.restart()  # the newest records are in a table too
            node.stop()
            for path in node.data_dir.glob("replicas/bad.*/state/*/" + pattern):
                intact = path.read_bytes()
                for offset in range(len(intact))[first:last:2000]:
                    path.write_bytes(intact[:offset] + bytes([intact[offset] ^ 1]) + intact[offset + 1:])
                    file = cluster.dir / f"{path.name}.{offset}"
                    done = subprocess.run([*map(str, node.command()), "--salvage", file, "--salvage-keyspace=bad"],
                                          capture_output=True, check=False)
                    saved = file.read_bytes() if file.exists() else b""
                    assert sum(value in saved for value in SMALL.values()) > len(SMALL) / 2, (file, done)
                path.write_bytes(intact)


def test_a_keyspace_without_files_does_not_stop_the_others():
    with Cluster() as cluster:
        node = stopped_node(cluster)
        shutil.rmtree(*node.data_dir.glob("replicas/bad.*/state"))
        assert "keyspace 'bad'" in run_server(node, "--salvage", cluster.dir / "saved", code=1)
        equal(sorted(path.name for path in cluster.dir.glob("saved*")), ["saved", "saved.good"])
        assert "no keyspace 'typo'" in salvage(node, cluster.dir / "nothing", "typo", code=1)
        assert "needs a name" in salvage(node, cluster.dir / "nothing", "", code=2)
        equal(list(cluster.dir.glob("nothing*")), [])


def test_marked_data_is_saved_on_request():
    with Cluster() as cluster:
        node = stopped_node(cluster)
        for folder in node.data_dir, *node.data_dir.glob("replicas/*"):
            (folder / "DAMAGED").write_text("the leader contradicts it\n")
        before = files_of(node.data_dir)
        for name in "default", "good":
            assert "--salvage-damaged" in salvage(node, cluster.dir / name, name, code=1)
            assert "may differ" in salvage(node, cluster.dir / name, name, "--salvage-damaged")
            assert VALUE[1000:1064] in (cluster.dir / name).read_bytes()
        assert files_of(node.data_dir) == before


def test_a_node_that_was_killed_while_it_was_new():
    with Cluster(2) as cluster:
        node = cluster[0]
        create(node, "young")
        ok(node, "PUT", "/keyspaces/young/kv/k", VALUE)
        for one in cluster.nodes:
            one.kill()
        for folder in node.data_dir, *node.data_dir.glob("replicas/young.*"):
            (folder / "CATCHING_UP").touch()
        salvage(node, cluster.dir / "young", "young")
        assert VALUE[1000:1064] in (cluster.dir / "young").read_bytes()


def test_it_has_the_last_write_and_is_encrypted():
    with encrypted_node(2) as cluster:
        leader, (node,) = cluster.leader(), cluster.followers()
        file = cluster.dir / "snapshot"
        assert "stop it first" in run_server(node, "--salvage", file, code=1)
        revision = leader.kv.Put(key=b"last").header.revision
        node.kill()
        before = files_of(node.data_dir)
        assert "must be outside" in run_server(node, "--salvage", node.data_dir / "snapshot", code=1)
        run_server(node, "--salvage", file, code=0)
        assert "already exists" in run_server(node, "--salvage", file, code=1)
        assert files_of(node.data_dir) == before and list(cluster.dir.glob("snapshot*")) == [file]
        assert "encrypted" in client(node, "snapshot", "status", file, code=5)
        status = client(node, "--format=json", "snapshot", "status", file, "--key-file", cluster.dir / "master.key")
        equal(json.loads(status)["revision"], revision)
        node.restart()
        assert "no data of a cluster" in run_server(cluster.make_node(), "--salvage", cluster.dir / "empty", code=1)


def test_it_names_the_keyspaces_of_other_nodes():
    with Cluster() as cluster:
        node = cluster[0]
        create(node, "events", replicas=1)
        host = add_host(cluster)
        create(node, "far", nodes=[host.name])
        wait_for("its files", lambda: list(host.data_dir.glob("replicas/far.*")))
        host.stop()
        node.stop()
        assert "host-only" in run_server(host, "--salvage", cluster.dir / "snapshot", code=1)
        assert f"keyspace far: salvage it on {host.name}" in run_server(node, "--salvage", cluster.dir / "whole", code=0)
        for name in "whole", "whole.events", "snapshot.far":
            client(node, "snapshot", "status", cluster.dir / name)
        salvage(node, cluster.dir / "narrow", "default")
        equal(list(cluster.dir.glob("narrow*")), [cluster.dir / "narrow"])
