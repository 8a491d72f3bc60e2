"""Long-running clients that know all nodes: the holder of a lock, and a watcher.

Both are kvstore-client, so they reconnect by the rules of the C++ library.
"""
import contextlib
import json
import math
import re
import secrets
import time

from deployment import stretched, urls
from harness import TIMEOUT
from libraries.network import balancer
from workload import in_threads, is_writable

KEYSPACES = ["default", "ks1"]
LOCK_TTL_SECONDS = 20
OUTAGE_SECONDS = 4  # a shorter pause leaves most of the time for a renewal
WATCH_LAG_SECONDS = 2 * TIMEOUT


def _uptimes(cluster, ledger, done):
    """Yields each second the time since writes last had an outage, or infinity.

    Outages are measured, not derived from the faults, so an overloaded machine counts too.
    """
    since, written = -math.inf, time.monotonic()
    while not done.wait(1):
        has_written, now = is_writable(cluster, ledger), time.monotonic()
        if now - written > OUTAGE_SECONDS:
            since = now
        if has_written:
            written = now
        if not _is_intact(cluster, ledger):
            return
        yield now - since


def _is_intact(cluster, ledger):
    return cluster.ledgers.get(ledger.name) is ledger and ledger.survivors is None


def hold_lock(cluster, ledger, flags, done):
    with cluster.background(*flags, "lock", f"--ttl={LOCK_TTL_SECONDS}s", f"locks/{secrets.token_hex(4)}",
                            "--", "sh", "-c", "echo held; exec cat") as holder:
        for uptime in _uptimes(cluster, ledger, done):
            if holder.process.poll() is not None:
                if holder.output.read_text() and uptime > LOCK_TTL_SECONDS:
                    cluster.report(3, f"a lock in {ledger.name} was lost, although writes succeeded "
                                      f"throughout its TTL:\n{holder.errors.read_text()}")
                return


def watch(cluster, ledger, flags, done):
    first, what = max(ledger.acknowledged()), f"a watch of {ledger.name}"
    with cluster.background(*flags, "--format=json", "watch", "--prefix", ledger.prefix,
                            "--from-revision", first) as watcher:
        seen = []
        for uptime in _uptimes(cluster, ledger, done):
            has_ended, output = watcher.process.poll() is not None, watcher.output.read_text()
            events = re.findall(r"^{.*}\n", output, re.M)  # an error takes several lines
            seen += [json.loads(event)["revision"] for event in events[len(seen):]]
            if seen != sorted(set(seen)):
                cluster.report(2, f"{what} repeats or reorders revisions: see {watcher.output}")
                return
            times = ledger.acknowledged()
            if due := min((revision for revision in times.keys() - seen if revision >= first), default=None):
                lag = min(uptime, time.monotonic() - times[due])
                if due < max(seen, default=0) or lag > stretched(WATCH_LAG_SECONDS):
                    cluster.report(1, f"{what} lacks the acknowledged revision {due}: see {watcher.output}")
                    return
            if has_ended:
                if seen and '"compacted"' not in output and uptime > WATCH_LAG_SECONDS:
                    cluster.report(1, f"{what} has ended:\n{output[-600:]}")
                return


def _keep_running(cluster, application, name, flags, done):
    while not done.wait(1):
        if (ledger := cluster.ledgers.get(name)) and _is_intact(cluster, ledger) and is_writable(cluster, ledger):
            application(cluster, ledger, flags, done)


@contextlib.contextmanager
def _client_flags(cluster, name):
    uses_grpc = cluster.features.grpc and name == "default"  # its port serves no other keyspace

    def addresses(nodes):
        return [node.address if uses_grpc else urls([node]) for node in nodes]

    with contextlib.ExitStack() as stack:
        servers = addresses(cluster.nodes)
        if cluster.features.balancer:
            servers = [stack.enter_context(balancer(cluster.dir, servers)).removeprefix("http://")]
        servers += addresses(cluster.standbys)
        yield ["--server", ",".join(servers), "--protocol=grpc" if uses_grpc else f"--keyspace={name}"]


@contextlib.contextmanager
def applications(cluster):
    chosen = [hold_lock] * cluster.features.locks + [watch] * cluster.features.watches
    with contextlib.ExitStack() as stack:
        for name in KEYSPACES:
            flags = stack.enter_context(_client_flags(cluster, name))
            stack.enter_context(in_threads(_keep_running, [(cluster, one, name, flags) for one in chosen]))
        yield
