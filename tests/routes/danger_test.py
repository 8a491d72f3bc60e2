"""Goal: health, status and the log tell of a danger before it strikes.

Method: causes the danger on a real node, reads what an operator would, and ends it again.
"""
import json
import socket
import tempfile

from backup.agent import Agent
from harness import Cluster, equal, wait_for
from harness.api import ok
from harness.keyspaces import create, encrypted_node
from harness.programs import run_client, run_server
from libraries.network import Peers


def health(node):
    return node.http("GET", "/api/v1/health")[1].decode()


def test_a_member_that_cannot_dial_is_not_ready():
    cluster = Cluster(3)
    with Peers(cluster) as peers, cluster:
        node = cluster.followers()[0]
        peers.only_outgoing, peers.cut_off = True, node
        peers.reset()  # behind a firewall, they would time out
        wait_for("the probe to fail", lambda: node.http("GET", "/readyz")[0] == 503 and "replication" in health(node))
        peers.cut_off = None
        node.wait_ready()


def test_what_would_stop_the_next_start():
    with encrypted_node() as cluster:
        node, key = cluster[0], cluster.dir / "master.key"
        good = key.read_bytes()
        key.write_bytes(b"A" * 43 + b"=")
        assert "a start will fail" in run_server(node, "--check-config", code=1)
        node.reload()
        wait_for("the warning", lambda: '"restart"' in health(node) and json.loads(health(node))["status"] == "degraded")
        equal(node.metric("kvstore_next_start_fails"), 1)
        assert node.is_ready()
        key.write_bytes(good)
        node.reload()
        wait_for("the all-clear", lambda: json.loads(health(node))["status"] == "ok")
        for setting in "log_file=/missing/log", "audit.file=/dev/null/audit":
            assert "a start will fail" in run_server(node, "--check-config", "--set", setting, code=1)


def test_a_reload_says_what_it_changed():
    cluster = Cluster()
    node, file = cluster[0], cluster.dir / "config.json"
    file.write_text("{}")
    node.flags += ["--config", file]
    with cluster:
        file.write_text('{"log_level": "debug", "raft": {"heartbeat_ms": 20}}')
        node.reload()
        wait_for("the report", lambda: "applied log_level; changes that need a restart: raft.heartbeat_ms" in node.log())


def test_a_pipe_is_no_danger():
    cluster = Cluster()
    node, command = cluster[0], cluster[0].command
    node.command = lambda: ["bash", "-c", 'exec "$@" --config <(echo {})', "-", *command()]
    with cluster:
        node.reload()
        equal(node.metric("kvstore_next_start_fails"), 0)


def test_a_changed_folder_or_port():
    with tempfile.TemporaryDirectory() as folder, socket.create_server(("127.0.0.1", 0)) as taken:
        cluster = Cluster()
        node, file = cluster[0], cluster.dir / "config.json"
        good = {"data_dir": str(node.data_dir), "bind_address": node.raft_address}
        file.write_text(json.dumps(good))
        command = node.command()
        node.command = lambda: [*command[:3], *command[7:], "--config", file]
        with cluster:
            for change, message in ({"data_dir": folder}, "but the data is in"), (
                    {"bind_address": f"127.0.0.1:{taken.getsockname()[1]}"}, "in use"):
                file.write_text(json.dumps(good | change))
                node.reload()
                wait_for(message, lambda message=message: message in health(node))


def test_a_keyspace_without_a_backup():
    with Cluster() as cluster:
        node = cluster[0]
        create(node, "forgotten")
        with Agent(cluster, cluster.dir / "to", "--keyspace=default"):
            wait_for("the metric", lambda: node.metric('kvstore_cluster_keyspace_without_backup{name="forgotten"'))
            assert "'forgotten' has no backup" in run_client(node, "cluster-status").stderr


def test_the_status_shows_an_alarm():
    with Cluster() as cluster:
        node = cluster[0]
        ok(node, "PUT", "/kv/a", "v")
        node.maintenance.Alarm(action="ACTIVATE", alarm="NOSPACE", memberID=node.kv.Range(key=b"a").header.member_id)
        wait_for("the alarm", lambda: "alarm" in run_client(node, "cluster-status", code=None).stdout.lower())
        assert "alarm" in run_client(node, "cluster-status", "--protocol=grpc", port=node.grpc_port).stdout.lower()
