"""Goal: the image is reproducible, and the commands in docs/start/install.md start nodes from it.

Method: builds the image, and runs the page with bin/docker in place of a container engine.
"""
import hashlib
import os
import tempfile
from pathlib import Path

from harness import ROOT, equal
from machines import PACKAGES, SETTINGS, Workstation, follow, need_root, shell

UNKNOWN_HOST_IS_REFUSED = """
curl -s -H 'Host: rebound.example' http://127.0.0.1:8081/api/v1/kv/greeting | grep unknown_host
"""


def build(script):
    shell(script, cwd=ROOT)
    return hashlib.sha256((PACKAGES / "kvstore-image.tar").read_bytes()).hexdigest()


def run_containers(workstation, script):
    """Runs the script in a network with the addresses of three machines.  Its end stops all nodes."""
    setup = "ip link set lo up; ip address add 10.0.0.0/24 dev lo"
    return workstation.run(f"export KVS_SETTINGS='{SETTINGS}'; {setup}\n{script}",
                           prefix=["unshare", "--net", "--pid", "--mount-proc", "--kill-child"])


def test_runs_one_node_and_three():
    need_root()
    with tempfile.TemporaryDirectory(prefix="kvs-image.", ignore_cleanup_errors=True) as folder:
        def run(script):
            command, rest = script.split("\n", 1)
            digest = build(command)
            if os.environ.get("KVS_REPRODUCE"):
                equal(build(f"sleep 1; umask 077; scripts/package --no-build; {command}"), digest)
            return run_containers(Workstation(Path(folder)), rest + UNKNOWN_HOST_IS_REFUSED)

        try:
            follow("docs/start/install.md", __file__, run)
        finally:
            for log in Path(folder).glob("*.log"):
                print(f"--- {log}\n{log.read_text()[-2000:]}")
        logs = [log.read_text() for log in Path(folder).glob("*.log")]
        equal([("ready api=" in log, "running as root" in log) for log in logs], [(True, False)] * 4)
