"""Goal: all libraries follow bindings/BEHAVIOR.md.

Method: runs scenarios.toml on real servers behind faulty proxies, with a list of their addresses and
with that of a load balancer.  KVS_SCENARIO selects scenarios.
"""
import contextlib
import os
import queue
import re
import signal
import subprocess
import threading
import time
import tomllib
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from faulty_proxy import PATIENT_NODE, Proxies
from harness import BUILD, OVERHEAD, TIMEOUT, Cluster, equal, wait_for
from languages import Driver, driver_command
from network import Peers, balancer

from cluster.security.accounts import ok, secured


class Scenario(contextlib.ExitStack):
    """Each method step_NAME runs the steps whose first member is NAME."""

    def run(self, language, is_balanced, steps, nodes=1, servers=3, environment=(), timeout=9):
        self.is_balanced, self.key, self.timeout = is_balanced, None, timeout * OVERHEAD
        self.start_cluster(nodes, environment, {kind for kind, *_ in steps})
        self.proxies = self.enter_context(Proxies(self.cluster.nodes))
        if is_balanced:
            urls = [self.enter_context(balancer(self.cluster.dir, self.proxies.urls))]
        else:
            urls = self.proxies.urls[:servers] * (2 if nodes == 1 else 1)
            urls[0] = urls[0].replace("127.0.0.1", "localhost")
        variables = {name: self.cluster.dir / value if name.endswith("_FILE") else value
                     for name, value in dict(environment).items()}
        self.connect = lambda: self.enter_context(
            Driver(language, self.timeout, SERVER=",".join(urls), **variables))
        self.driver, self.programs = None, {}
        for number, step in enumerate(steps, 1):
            (kind, subject), *rest = step.items()
            try:
                getattr(self, f"step_{kind}")(subject, **dict(rest))
            except Exception as error:
                error.add_note(f"in step {number}: {step}")
                raise
        assert not 0 < len(self.proxies.faults) < 100, f"unused faults: {self.proxies.faults}"

    def start_cluster(self, nodes, environment, kinds):
        settings = {} if kinds & {"cut_off", "freeze"} else {"raft.election_timeout_ms": 3000 * OVERHEAD}
        settings |= PATIENT_NODE
        has_users = "USER" in environment or "TOKEN_FILE" in environment
        cluster = secured(nodes, settings) if has_users else Cluster(nodes, settings=settings)
        for node in cluster.nodes if "ZONE" in environment else ():
            node.settings["zone"] = node.name
        self.peers = self.enter_context(Peers(cluster)) if "cut_off" in kinds else None
        self.cluster = self.enter_context(cluster)

    def node_of(self, text):
        """Returns the node that got the latest request with this text."""
        name = [node for node, request in self.proxies.requests if text in request][-1]
        return next(node for node in self.cluster.nodes if node.name == name)

    def step_call(self, call, returns=None, fails=None, tries=1, **arguments):
        for left in reversed(range(tries)):
            self.step_start(call, **arguments)
            with contextlib.suppress(AssertionError if left else ()):
                return self.step_finish(True, returns, fails)

    def step_start(self, call, client=None, **arguments):
        if client == "new" or not self.driver:
            self.driver = self.connect()
        self.driver.start(call, **arguments)

    def step_finish(self, _, returns=None, fails=None, length=None, last=None):
        outcome = self.driver.finish(2 * TIMEOUT + self.timeout)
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

    def step_heal(self, _):
        self.proxies.heal()
        for node in self.cluster.nodes:
            node.resume()

    def step_delay(self, seconds, on=""):
        self.proxies.delay, self.proxies.delay_on = seconds * OVERHEAD, on

    def step_sleep(self, seconds):
        time.sleep(seconds * OVERHEAD)

    def step_traffic(self, key):
        def write():
            while not done.wait(0.05):
                with contextlib.suppress(OSError):
                    self.cluster[0].http("PUT", f"/api/v1/kv/{key}", "x")

        done, writer = threading.Event(), threading.Thread(target=write)
        writer.start()
        self.callback(writer.join)
        self.callback(done.set)

    def step_freeze(self, text):
        self.node_of(text).pause()
        if self.cluster.running():
            self.cluster.leader()

    def step_cut_off(self, text):
        node = self.peers.cut_off = self.node_of(text)
        wait_for("the cut", lambda: not node.is_ready())
        self.cluster.leader()

    def step_connections(self, limit):
        assert self.proxies.connections_max <= limit, self.proxies.connections_max

    def step_opened(self, limit):
        assert self.proxies.opened() <= limit, self.proxies.opened()

    def step_write(self, name, text):
        (self.cluster.dir / name).write_text(text)

    def step_rotate(self, name):
        old, self.key = self.key, ok(self.cluster[0], "POST", "/auth/keys", {"user": "app"})
        self.step_write(name, self.key["key"])
        if old:
            ok(self.cluster[0], "DELETE", f"/auth/keys/{old['id']}")

    def step_await(self, text, times=1, at=None):
        at = None if self.is_balanced else at  # the balancer chooses
        wait_for(f"the request {text}", lambda: times <= sum(
            text in request and at in (None, node) for node, request in self.proxies.requests))

    def step_http(self, request, body=None, zeros=0, status=200):
        method, path = request.split()
        response = self.cluster.leader().http(method, "/api/v1" + path, body or bytes(zeros) or None)
        assert response[0] == status, response
        for node in self.cluster.running():
            if not self.peers or node is not self.peers.cut_off:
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


def run_all(language, is_balanced=False):
    def fails(name):
        try:
            with Scenario() as scenario:
                scenario.run(language, is_balanced, **scenarios[name])
        except Exception:
            print(f"{name} failed: {traceback.format_exc()}", flush=True)
            return name

    scenarios = tomllib.loads(Path(__file__).with_name("scenarios.toml").read_text())
    driver_command(language)
    with ThreadPoolExecutor(3) as pool:  # they mostly wait
        equal([*filter(None, pool.map(fails, os.environ.get("KVS_SCENARIO", "").split() or scenarios))], [])


def test_python():
    run_all("python")


def test_asyncio():
    run_all("asyncio")


def test_go():
    run_all("go")


def test_typescript():
    run_all("typescript")


def test_cpp():
    run_all("cpp")


def test_balanced_python():
    run_all("python", is_balanced=True)


def test_balanced_asyncio():
    run_all("asyncio", is_balanced=True)


def test_balanced_go():
    run_all("go", is_balanced=True)


def test_balanced_typescript():
    run_all("typescript", is_balanced=True)


def test_balanced_cpp():
    run_all("cpp", is_balanced=True)
