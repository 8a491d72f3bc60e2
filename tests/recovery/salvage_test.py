"""Goal: damage in one keyspace does not prevent the salvage of the others on its node.

Method: damages one kind of file of a stopped node, and runs it with --salvage or the file SALVAGE.
"""
import contextlib
import http.client
import os
import shutil
import subprocess

from damage import files_of
from harness import MIB, TIMEOUT, Cluster, equal, wait_for
from harness.api import ok, request
from harness.keyspaces import create
from harness.programs import client, refused_start, salvage

VALUE = os.urandom(MIB // 2)


def stopped_node(cluster):
    node = cluster[0]
    for name in "bad", "good":
        create(node, name)
        ok(node, "PUT", f"/keyspaces/{name}/kv/k", VALUE)
    ok(node, "PUT", "/kv/k", VALUE)
    node.stop()
    return node


def flip_a_bit_of_the_value(node, folder):
    [path] = [path for path in node.data_dir.glob(folder + "/**/*")
              if path.is_file() and VALUE[1000:1064] in path.read_bytes()]
    content = bytearray(path.read_bytes())
    content[content.index(VALUE[1000:1064])] ^= 1
    path.write_bytes(content)


def read_until_it_stops(node, path):
    node.restart()
    with contextlib.suppress(OSError, http.client.HTTPException):
        request(node, "GET", path)
    node.wait_exit()


def is_left_out(node):
    assert request(node, "GET", "/keyspaces/bad/kv/k?consistency=stale")[0] >= 500
    return "keyspace 'bad' cannot be salvaged" in node.log()


def check_command(cluster, node):
    file, before = cluster.dir / "good", files_of(node.data_dir)
    salvage(node, file, "good")
    assert VALUE[1000:1064] in file.read_bytes()
    client(node, "snapshot", "status", file)
    assert files_of(node.data_dir) == before


def check_salvage(cluster, node):
    check_command(cluster, node)
    assert "bad" in salvage(node, cluster.dir / "nothing", "bad", code=1)
    equal(list(cluster.dir.glob("nothing*")), [])
    (node.data_dir / "SALVAGE").touch()
    for attempt in range(2):
        node.restart()
        wait_for("the refusal", lambda: is_left_out(node))
        wait_for("the other keyspace", lambda: request(node, "GET", "/keyspaces/good/kv/k")[0] == 200)
        equal(ok(node, "GET", "/keyspaces/good/kv/k?raw&consistency=stale"), VALUE)
        client(node, "--keyspace=good", "snapshot", "save", cluster.dir / f"good{attempt}", "--consistency=stale")
        node.stop()
    (node.data_dir / "SALVAGE").unlink()
    assert "cannot rejoin" in refused_start(node)


def test_a_damaged_log():
    with Cluster() as cluster:
        node = stopped_node(cluster)
        flip_a_bit_of_the_value(node, "replicas/bad.*/log")
        assert "salvage that first" in refused_start(node)
        check_salvage(cluster, node)


def test_a_missing_state():
    with Cluster() as cluster:
        node = stopped_node(cluster)
        shutil.rmtree(*node.data_dir.glob("replicas/bad.*/state"))
        check_salvage(cluster, node)


def test_a_damaged_name_of_the_engine():
    with Cluster() as cluster:
        node = stopped_node(cluster)
        [marker] = node.data_dir.glob("replicas/bad.*/log/ENGINE")
        marker.write_text(marker.read_text().replace("log-file", "log-gile"))
        check_salvage(cluster, node)


def test_damage_that_the_salvage_finds():
    with Cluster() as cluster:
        node = stopped_node(cluster)
        flip_a_bit_of_the_value(node, "replicas/bad.*/state")
        check_salvage(cluster, node)


def test_damage_that_has_stopped_the_node():
    with Cluster() as cluster:
        node = stopped_node(cluster)
        flip_a_bit_of_the_value(node, "replicas/bad.*/state")
        read_until_it_stops(node, "/keyspaces/bad/kv/k")
        assert "salvage that first" in refused_start(node)
        output = subprocess.check_output([*map(str, node.command()), "--salvage", cluster.dir / "default",
                                          "--salvage-keyspace=default"], stderr=subprocess.STDOUT, text=True, timeout=TIMEOUT)
        assert "is missing" not in output and "without a journal" not in output, output
        check_salvage(cluster, node)


def test_marked_data_is_saved_on_request_if_it_is_readable():
    with Cluster() as cluster:
        node = stopped_node(cluster)
        flip_a_bit_of_the_value(node, "replicas/bad.*/state")
        for folder in node.data_dir, *node.data_dir.glob("replicas/*"):
            (folder / "DAMAGED").write_text("the leader contradicts it\n")
        before = files_of(node.data_dir)
        for name in "default", "good":
            assert "--salvage-damaged" in salvage(node, cluster.dir / name, name, code=1)
            assert "may differ" in salvage(node, cluster.dir / name, name, "--salvage-damaged")
            assert VALUE[1000:1064] in (cluster.dir / name).read_bytes()
        salvage(node, cluster.dir / "bad", "bad", "--salvage-damaged", code=1)
        assert files_of(node.data_dir) == before


def test_a_refused_salvage_does_not_advise_deleting_data():
    with Cluster() as cluster:
        node = stopped_node(cluster)
        flip_a_bit_of_the_value(node, "state")
        read_until_it_stops(node, "/kv/k")
        check_command(cluster, node)
        assert "no keyspace 'typo'" in salvage(node, cluster.dir / "nothing", "typo", code=1)
        assert "needs a name" in salvage(node, cluster.dir / "nothing", "", code=2)
        (node.data_dir / "SALVAGE").touch()
        message = refused_start(node)
        assert "try another node" in message and "empty" not in message, message


def test_a_node_that_was_killed_while_it_was_new_is_readable():
    with Cluster(2) as cluster:
        node = cluster[0]
        create(node, "young")
        ok(node, "PUT", "/keyspaces/young/kv/k", "v")
        for one in cluster.nodes:
            one.kill()
        for folder in node.data_dir, *node.data_dir.glob("replicas/young.*"):
            (folder / "CATCHING_UP").touch()
        (node.data_dir / "SALVAGE").touch()
        node.start()
        wait_for("the key", lambda: ok(node, "GET", "/keyspaces/young/kv/k?consistency=stale"))
