"""Goal: the shipped alerts are silent on every healthy topology.

Method: the real Prometheus scrapes the drill's servers under load.  The rules lose their delays, so
an alert fires as soon as its condition holds.
"""
import contextlib
import json
import re
import shutil
import subprocess
import time
import urllib.request

from backup.agent import Agent
from deployment import Deployment
from execution import set_up
from harness import ROOT, Program, equal, free_port, wait_for
from plans import parse
from sites import standbys
from workload import clients

SILENT_SECONDS = 5


@contextlib.contextmanager
def prometheus(folder, ports):
    """Yields a function that evaluates an expression."""
    port = free_port()
    (folder / "rules.yml").write_text(re.sub(r"(?m)^ +for: .*\n", "", (ROOT / "deploy/alerts.yml").read_text()))
    (folder / "config.yml").write_text(json.dumps({
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "rule_files": ["rules.yml"],
        "scrape_configs": [{"job_name": "kvstore", "static_configs": [
            {"targets": [f"127.0.0.1:{one}" for one in ports]}]}]}))

    def query(text):
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/query", f"query={text}".encode()) as response:
            return [one["metric"] for one in json.load(response)["data"]["result"]]
    with Program(["prometheus", f"--config.file={folder}/config.yml", f"--storage.tsdb.path={folder}/data",
                  f"--web.listen-address=127.0.0.1:{port}"], stderr=subprocess.DEVNULL):
        wait_for("all targets", lambda: len(query("up==1")) == len(ports))
        yield query


def check_silent(features):
    with Deployment(parse(features).features) as cluster, cluster.scratch() as folder:
        set_up(cluster)
        agent_port = free_port()
        with standbys(cluster), clients(cluster), Agent(cluster, folder / "to", *cluster.key_flags,
                                                        f"--metrics=127.0.0.1:{agent_port}") as agent:
            agent.wait_log("stored a base")
            ports = [agent_port, *(node.http_port for node in [*cluster.roles, *cluster.standbys])]
            with prometheus(folder, ports) as query:
                # A busy machine may cause a passing alert, which the delays would hide.
                quiet_since, alerts = time.monotonic(), []

                def is_silent():
                    nonlocal quiet_since
                    if found := query("ALERTS"):
                        quiet_since, alerts[:] = time.monotonic(), found
                    return time.monotonic() > quiet_since + SILENT_SECONDS
                try:
                    wait_for("silence", is_silent)
                except AssertionError:
                    equal(alerts, [])
                    raise
    equal(cluster.broken, {})
    shutil.rmtree(cluster.dir)


def test_one_node():
    check_silent("voters=1 keyspaces=0")


def test_hosts_and_learners():
    check_silent("voters=3 hosts=2 learners=1 keyspaces=4 replicas=0,1,3,5 zones=abc")


def test_standbys():
    check_silent("voters=2 keyspaces=1 replicas=0 standbys=chain engines=default,sqlite,leveldb")
