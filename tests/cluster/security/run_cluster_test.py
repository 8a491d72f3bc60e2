"""Goal: the commands that scripts/run-cluster prints work, and --secure admits nobody else.

Method: runs the script with this build on free ports, and passes its suggestions to a shell.
"""
import base64
import contextlib
import http.client
import json
import os
import shutil
import signal
import subprocess
import tempfile
import time
from pathlib import Path

from harness import BUILD, CLIENT, ROOT, TIMEOUT, Program, equal, free_port, spawn, tls_context

NODES = 2


def command(folder, ports, *flags):
    return ["env", "--default-signal", f"KVS_BUILD={BUILD}", ROOT / "scripts/run-cluster", "--no-build", "--etcd",
            "--nodes", NODES, "--dir", folder / "my cluster", *flags, *(word for pair in ports.items() for word in pair)]


def nodes_of(script):
    pids = Path(f"/proc/{script.pid}/task/{script.pid}/children").read_text().split()
    equal(len(pids), NODES)
    return list(map(int, pids))


@contextlib.contextmanager
def run_cluster(folder, ports, *flags, stderr=None):
    """Runs the script and its suggested commands.  Stops it at the end."""
    script = Program(command(folder, ports, *flags), stderr=stderr)
    try:
        lines = []
        while not lines or not lines[-1].startswith("The cluster runs until"):
            lines.append(script.receive(3 * TIMEOUT))
            assert lines[-1] is not None, lines
        outputs = [subprocess.run(["bash", "-c", line], capture_output=True, text=True,
                                  check=True, timeout=TIMEOUT).stdout
                   for line in lines[lines.index("Try, in another terminal:") + 1:-2]]
        equal(["Hello, World!" in text for text in outputs], [False, True, False, False, True])
        equal(json.loads(outputs[3])["value"], base64.b64encode(b"Hello, World!").decode())
        assert any(line.startswith("Web console: http") for line in lines), lines
        for line in lines:
            if " key create " in line:
                assert b"kvk1_" in subprocess.check_output(["bash", "-c", line], timeout=TIMEOUT)
        yield script
    finally:
        script.process.terminate()
        status = script.process.wait(TIMEOUT)
    equal(status, 0)


def choose_ports():
    return {f"--{kind}-port": free_port(NODES) for kind in ("http", "raft", "grpc")}


def status_of(connection):
    with contextlib.closing(connection):
        connection.request("GET", "/api/v1/kv/mykey")
        return connection.getresponse().status


def test_open():
    ports = choose_ports()
    with tempfile.TemporaryDirectory() as name, run_cluster(Path(name), ports):
        equal(status_of(http.client.HTTPConnection("127.0.0.1", ports["--http-port"])), 200)


def test_a_restart_keeps_the_engines():
    ports = choose_ports()
    with tempfile.TemporaryDirectory() as name:
        for flags in ["--storage", "mixed"], []:
            with run_cluster(Path(name), ports, *flags):
                identity = Path(name) / "my cluster/node2/node.json"
                assert "storage-sqlite" in identity.read_text()


def test_a_removed_node_is_named_with_a_remedy():
    ports = choose_ports()
    with tempfile.TemporaryDirectory() as name:
        with run_cluster(Path(name), ports):
            subprocess.run([CLIENT, "--server", f"127.0.0.1:{ports['--http-port']}",
                            "--timeout", f"{TIMEOUT}s", "member", "remove", "node2"], check=True)
        refused = subprocess.run(list(map(str, command(Path(name), ports))), capture_output=True, text=True,
                                 timeout=3 * TIMEOUT)
        folder = Path(name).resolve() / "my cluster/node2"
        assert f"node2 was removed from this cluster; delete {folder} " in refused.stderr, refused.stderr
        shutil.rmtree(folder)
        with run_cluster(Path(name), ports):
            pass


def test_a_node_that_must_be_killed_is_named():
    with (tempfile.TemporaryDirectory() as name,
          run_cluster(Path(name), choose_ports(), stderr=subprocess.STDOUT) as script):
        os.kill(nodes_of(script.process)[1], signal.SIGSTOP)
    equal(list(iter(script.receive, None))[-1], "scripts/run-cluster: still running after 15 s, killed: node2")


@contextlib.contextmanager
def leaving_no_node():
    """Starts the script.  The caller stops it."""
    with tempfile.TemporaryDirectory() as name:
        script = spawn(command(Path(name), choose_ports()), stdout=subprocess.PIPE, text=True)
        assert any(line.startswith("The cluster runs until") for line in script.stdout)
        nodes = nodes_of(script)
        yield script
        script.wait(TIMEOUT)
        survivors = [pid for pid in nodes if Path(f"/proc/{pid}").exists()]
        for pid in survivors:
            os.kill(pid, signal.SIGKILL)
        equal(survivors, [])


def test_the_nodes_stop_when_the_output_is_closed():
    for cause in signal.SIGTERM, signal.SIGHUP:
        with leaving_no_node() as script:
            script.stdout.close()
            script.send_signal(cause)


def test_the_nodes_stop_after_a_burst_of_signals():
    for _ in range(3):
        with leaving_no_node() as script:
            for cause in [signal.SIGTERM, signal.SIGHUP, signal.SIGINT] * 30:
                script.send_signal(cause)
                time.sleep(20e-6)


def test_secure():
    ports = choose_ports()
    address = ("127.0.0.1", ports["--http-port"])
    with tempfile.TemporaryDirectory() as name:
        for _ in ("first start", "restart"):
            with run_cluster(Path(name), ports, "--secure"):
                only_ca = tls_context(Path(name) / "my cluster/certs")
                equal(status_of(http.client.HTTPSConnection(*address, context=only_ca)), 401)
                equal(status_of(http.client.HTTPConnection(*address)), 400)
