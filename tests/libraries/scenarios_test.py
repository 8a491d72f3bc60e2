"""Goal: all libraries follow docs/client-rules.md.

Method: runs scenarios.toml on real servers behind faulty proxies.  KVS_SCENARIO selects one.
"""
import contextlib
import os
import queue
import re
import signal
import subprocess
import tomllib
from pathlib import Path

from faulty_proxy import Proxies
from harness import BUILD, OVERHEAD, TIMEOUT, Cluster, equal, wait_for
from languages import Driver

from cluster.security.accounts import secured


class Scenario(contextlib.ExitStack):
    """Each method step_NAME runs the steps whose first member is NAME."""

    def run(self, language, steps, nodes=1, servers=3, environment=(), background=False):
        if background and language == "cpp":
            return
        settings = {"raft.election_timeout_ms": 3000 * OVERHEAD}
        cluster = secured(nodes, settings) if "USER" in environment else Cluster(nodes, settings=settings)
        for node in cluster.nodes if "ZONE" in environment else ():
            node.settings["zone"] = node.name
        self.cluster = self.enter_context(cluster)
        self.proxies = self.enter_context(Proxies(self.cluster.nodes))
        # A single node has two addresses, because the C++ library divides its timeout among them.
        urls = self.proxies.urls[:servers] * (2 if nodes == 1 else 1)
        urls[0] = urls[0].replace("127.0.0.1", "localhost")
        self.connect = lambda: self.enter_context(
            Driver(language, 9 * OVERHEAD, SERVER=",".join(urls), **dict(environment)))
        self.driver, self.programs = self.connect(), {}
        for step in steps:
            print(" ", step, flush=True)
            (kind, subject), *rest = step.items()
            getattr(self, f"step_{kind}")(subject, **dict(rest))
        assert not 0 < len(self.proxies.faults) < 100, f"unused faults: {self.proxies.faults}"

    def step_call(self, call, returns=None, fails=None, **arguments):
        self.step_start(call, **arguments)
        self.step_finish(True, returns, fails)

    def step_start(self, call, client=None, **arguments):
        if client == "new":
            self.driver = self.connect()
        self.driver.start(call, **arguments)

    def step_finish(self, _, returns=None, fails=None, length=None, last=None):
        outcome = self.driver.finish(2 * TIMEOUT)
        assert outcome.get("fails") == fails, outcome
        result = outcome.get("returns")
        if isinstance(result, list):
            result = [re.sub("\0+", lambda zeros: f"({len(zeros[0])} bytes)", text) for text in result]
        if length is None:
            equal(result, returns)
        else:
            equal((len(result), len(set(result)), result[-1]), (length, length, last or result[-1]))

    def step_waiting(self, _):
        with contextlib.suppress(queue.Empty):
            raise AssertionError(f"the call has ended: {self.driver.finish(0)}")

    def step_fault(self, kind, on, bytes=0, times=1):
        self.proxies.faults += [(on, kind, bytes)] * times

    def step_await(self, text, times=1, at=None):
        wait_for(f"the request {text}", lambda: times <= sum(
            text in request and at in (None, node) for node, request in self.proxies.requests))

    def step_http(self, request, body=None, zeros=0, status=200):
        method, path = request.split()
        response = self.cluster.leader().http(method, "/api/v1" + path, body or bytes(zeros) or None)
        assert response[0] == status, response
        for node in self.cluster.running():
            node.http("GET", "/readyz?sync")

    def step_kill(self, _):
        self.proxies.refuse(leader := self.cluster.leader())
        leader.kill()

    def step_program(self, name, arguments, prints=None, exits=None):
        if name == "etcdctl":
            program = self.programs[name] = self.enter_context(self.cluster.start_etcdctl(*arguments))
            assert prints in iter(program.receive, None)
        else:
            command = [BUILD / "bin" / name, f"--server=127.0.0.1:{self.cluster[0].http_port}", *arguments]
            equal(subprocess.run(command, timeout=TIMEOUT).returncode, exits)

    def step_interrupt(self, name):
        self.programs[name].process.send_signal(signal.SIGINT)


def run_all(language):
    scenarios = tomllib.loads(Path(__file__).with_name("scenarios.toml").read_text())
    for name in os.environ.get("KVS_SCENARIO", "").split() or scenarios:
        print(name, flush=True)
        with Scenario() as scenario:
            scenario.run(language, **scenarios[name])


def test_python():
    run_all("python")


def test_go():
    run_all("go")


def test_typescript():
    run_all("typescript")


def test_cpp():
    run_all("cpp")
