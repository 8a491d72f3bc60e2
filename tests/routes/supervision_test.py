"""Goal: the options for supervisors and jobs do what they say.

Method: real servers and the real client.
"""
import json
import subprocess
import time

from harness import CLIENT, TIMEOUT, Cluster, Program, wait_for


def run(*command, code=0):
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=3 * TIMEOUT, check=False)
    assert done.returncode == code, done
    return done.stdout + done.stderr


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
