"""Goal: the options for supervisors and jobs do what they say.

Method: real servers and the real client.
"""
import base64
import json
import os
import subprocess
import time

from harness import CLIENT, TIMEOUT, Cluster, Program, equal, wait_for



def run(*command, code=0):
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=3 * TIMEOUT, check=False)
    assert done.returncode == code, done
    return done.stdout + done.stderr


def files_of(folder):
    return {path: (path.stat().st_size, path.stat().st_mtime_ns) for path in folder.rglob("*")}


def test_salvage_has_the_last_write_and_changes_nothing():
    cluster = Cluster(2)
    key, snapshot = cluster.dir / "key", cluster.dir / "snapshot"
    key.touch(0o600)
    key.write_bytes(base64.b64encode(os.urandom(32)))
    for node in cluster.nodes:
        node.settings["encryption.key"] = f"file:{key}"
    with cluster:
        leader, (node,) = cluster.leader(), cluster.followers()
        assert "stop it first" in run(*node.command(), "--salvage", snapshot, code=1)
        revision = leader.kv.Put(key=b"last").header.revision
        node.kill()
        before = files_of(node.data_dir)
        assert "outside" in run(*node.command(), "--salvage", node.data_dir / "snapshot", code=1)
        run(*node.command(), "--salvage", snapshot)
        assert "already exists" in run(*node.command(), "--salvage", snapshot, code=1)
        equal((files_of(node.data_dir), list(cluster.dir.glob("snapshot*"))), (before, [snapshot]))
        assert "encrypted" in run(CLIENT, "snapshot", "status", snapshot, code=5)
        equal(json.loads(run(CLIENT, "--format=json", "snapshot", "status", snapshot, "--key-file", key))["revision"], revision)
        node.restart()
        assert "no data" in run(*cluster.make_node().command(), "--salvage", cluster.dir / "empty", code=1)


def test_salvage_covers_all_keyspaces_of_the_node():
    with Cluster() as cluster:
        node, host = cluster[0], cluster.add_node(admit=False)
        admin = [CLIENT, f"--server=127.0.0.1:{node.http_port}", "--timeout=30s"]
        run(*admin, "keyspace", "create", "events", "--replicas=1")
        run(*admin, "member", "add", host.name, host.raft_address, "--host-only")
        host.wait_ready()
        run(*admin, "keyspace", "create", "far", "--nodes", host.name)
        host.stop()
        node.stop()
        assert "host-only" in run(*host.command(), "--salvage", cluster.dir / "snapshot", code=1)
        said = run(*node.command(), "--salvage", cluster.dir / "whole")
        assert f"keyspace far: salvage it on {host.name}" in said, said
        for name in "whole", "whole.events", "snapshot.far":
            run(CLIENT, "snapshot", "status", cluster.dir / name)
        next(node.data_dir.glob("replicas/*/state/CURRENT")).write_text("junk")
        assert "keyspace 'events'" in run(*node.command(), "--salvage", cluster.dir / "part", code=1)
        run(*node.command(), "--salvage", cluster.dir / "narrow", "--salvage-keyspace=default")
        equal([path.name for name in ("part*", "narrow*") for path in cluster.dir.glob(name)], ["part", "narrow"])


def test_damage_has_its_own_exit_code_on_request():
    with Cluster() as (node,):
        run(*node.command(), "--detailed-exit-code", code=1)  # the directory is in use
        node.stop()
        (node.data_dir / "DAMAGED").write_text("checksum")
        run(*node.command(), code=1)
        run(*node.command(), "--detailed-exit-code", code=3)


def test_a_changed_file_is_reloaded():
    with Cluster() as cluster:
        node, file, log = cluster[0], cluster.dir / "config.json", cluster.dir / "other.log"
        assert "needs --config" in run(*node.command(), "--watch-config", code=2)
        file.write_text("{}")
        node.flags += ["--config", file, "--watch-config"]
        node.restart()
        file.write_text("{")
        wait_for("the refusal", lambda: "the file changed: keeping" in node.log())
        file.write_text(json.dumps({"log_file": str(log)}))
        wait_for("the new log", lambda: "reloaded" in log.read_text())


def test_the_client_waits_for_a_server():
    with Cluster() as (node,):
        node.stop()
        put = [CLIENT, f"--server=127.0.0.1:{node.http_port}", "put", "k", "v"]
        assert "refused" in run(*put, "--wait-for-server", "--timeout=1s", code=3)
        with Program([*put, "--wait-for-server", "--timeout=1m"]) as waiting:
            time.sleep(0.5)
            node.restart()
            assert waiting.receive().startswith("OK")


def test_a_node_with_peers_does_not_advise_a_second_cluster():
    with Cluster() as cluster:
        cluster[0].stop()
        node = cluster.make_node("--peers", cluster[0].raft_address)
        node.start()
        wait_for("the advice", lambda: b"docs/operate/recovery.md" in node.http("GET", "/health")[1])
        assert b"--bootstrap" not in node.http("GET", "/health")[1]
