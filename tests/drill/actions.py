"""The operator's steps.  The cluster may refuse each of them.

A step returns False if it was refused or skipped.
"""
import json
import random
import time

import handovers
import sites
from ledger import UNSTATED
from promises import check_restore, claims
from recovery import BULK_PREFIX, DONE_OR_ABSENT, repair, restore_keyspace
from routes.api import encode
from workload import adopt, is_writable, send

DRAIN_SECONDS = 5  # usually enough; otherwise the removal is refused
LOADS = {"many": (12_000, 100), "medium": (32, 128 << 10), "large": (128, 128 << 10)}  # keys, and bytes of each value


def create(cluster, name, replicas):
    flags = [] if int(replicas) == UNSTATED else ["--replicas", replicas]
    # A node that missed a deletion serves stale reads of the former keyspace under this name.
    if (away := cluster.peers.cut_off) and not send(away, "GET", name, "/kv", consistency="stale", limit=1)[0]:
        return False
    return (name not in cluster.ledgers
            and cluster.attempt("keyspace", "create", name, *flags)
            and adopt(cluster, name, {int(replicas)}))


def delete(cluster, name):
    ledger = cluster.ledgers.pop(name, None)
    if ledger and ledger.survivors is not None:
        cluster.needs_rejoin = True  # the standbys keep their copies of a lost keyspace
    code = cluster.command("keyspace", "delete", name, "--force").returncode
    if ledger and code == 0 and is_writable(cluster, ledger):
        cluster.report(1, f"{name} acknowledges a write after its deletion")
    return code in DONE_OR_ABSENT


def recreate(cluster, name, replicas):
    return delete(cluster, name) and create(cluster, name, replicas)


def _start_moves(cluster, *command):
    # The faults last until the command ends.
    flags = ["--wait", "--give-up-after=5s"] if cluster.features.waits else []
    return cluster.attempt(*command, *flags)


def move(cluster, name, target):
    """Moves the first replica to `target`, or builds the replica there again."""
    if not (hosts := cluster.hosts(name)):
        return False
    source = target.name if target.name in hosts else hosts[0]
    return _start_moves(cluster, "keyspace", "move", name, source, target.name)


def resize(cluster, name, replicas):
    is_done = _start_moves(cluster, "keyspace", "update", name, "--replicas", replicas)
    if ledger := cluster.ledgers.get(name):
        ledger.wanted = {int(replicas)} | (set() if is_done else ledger.wanted)
    return is_done


def rebalance(cluster):
    return _start_moves(cluster, "keyspace", "rebalance")


def drain(cluster, node):
    return _start_moves(cluster, "member", "drain", node.name)


def replace(cluster, old, new):
    return _start_moves(cluster, "member", "replace", old.name, new.name)


def add(cluster, role):
    node = next((node for node in cluster.nodes if node not in cluster.roles), None)
    if not node:
        return False
    cluster.roles[node] = role
    cluster.start(node)
    return cluster.admit(node)


def remove(cluster, node):
    if drain(cluster, node):
        time.sleep(DRAIN_SECONDS)
    cluster.leaving.add(node)
    if not cluster.attempt("member", "remove", node.name):
        return False
    cluster.retire(node)
    return True


def _put_all(cluster, name, values):
    nodes = cluster.running() * 2  # an election may fail one request on each
    for key, value in values.items():
        while nodes and (error := send(nodes[0], "PUT", name, "/kv/" + key, value, timeout="5s")[0]):
            cluster.note(f"{nodes.pop(0).name} refuses {key} in {name}: {error}")
    return bool(nodes)


def load(cluster, name, kind, part=0):
    if not (ledger := cluster.ledgers.get(name)):
        return False
    count, size = LOADS[kind]
    ledger.bulk_bytes += count * size
    cluster.has_had_bulk = True
    values = {f"{BULK_PREFIX}{kind}/{part}/{number}": random.randbytes(size) for number in range(count)}
    if kind != "many":  # large values take much more CPU as JSON
        return _put_all(cluster, name, values)
    entries = ({"key": key, "value": encode(value)} for key, value in values.items())
    return cluster.attempt("--keyspace", name, "import", "-", input="\n".join(map(json.dumps, entries)))


def grow(cluster, name):
    """The keyspace takes most of a small disk, and keeps it until the next repair."""
    return all(load(cluster, name, "large", part) for part in range(10))


def unload(cluster, name):
    return cluster.attempt("--keyspace", name, "delete", "--prefix", BULK_PREFIX)


def snapshot(cluster, name):
    """Saves a snapshot, which for `default` is of the whole cluster, and restores it as another."""
    claimed, flags = claims(cluster, name), [] if name == "default" else ["--keyspace", name]
    with cluster.scratch() as folder:
        done = cluster.command(*flags, "snapshot", "save", *cluster.key_flags, folder / "file")
        if done.returncode == 0:
            check_restore(cluster, name, claimed, done.stdout, "snapshot", "restore", folder / "file")
    return done.returncode == 0


def copy(cluster, source, target, node):
    """Replaces the keyspace `target` with a snapshot of `source`."""
    repair(cluster)
    if not (ledger := cluster.ledgers.get(source)) or node not in cluster.roles:
        return False
    count = ledger.count
    with cluster.scratch() as folder:
        cluster.insist("--keyspace", source, "snapshot", "save", *cluster.key_flags, folder / "file")
        if target in cluster.ledgers and not delete(cluster, target):
            return False
        restore_keyspace(cluster, folder / "file", target, node, ledger, count)
    return True


def switch(cluster):
    """Makes the first standby the primary, and switches back."""
    if not cluster.standbys:
        return False
    repair(cluster)
    ledgers, standby = cluster.ledgers.values(), cluster.standbys[:1]
    for source, target in (cluster.nodes, standby), (standby, cluster.nodes):
        handovers.switch(cluster, source, target, sites.counts(ledgers))
        sites.await_copies(cluster, target, sites.counts(ledgers))
    return True
