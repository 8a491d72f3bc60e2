"""The steps that harm the cluster.  A step returns False if it was refused or skipped.

Those that destroy data first repair the cluster.  The drill then knows which copies remain.
"""
import contextlib
import itertools
import os
import random
import shutil
import subprocess
import time

import handovers
import sites
from actions import load, recreate
from applications import LOCK_TTL_SECONDS
from harness import MIB
from harness.api import request
from harness.disks import flip_a_bit
from ledger import UNSTATED
from promises import check_history, check_reads
from recovery import BULK_PREFIX, FILLER, are_ok, await_writes, check_restored, free_disks, recover, repair, revive
from workload import fetch

FULL_DISK_FREE_BYTES = 64 * MIB  # a quarter of the default reserve
DAMAGED_SECONDS = 3


def kill(cluster, node):
    was_running = bool(node.process)
    cluster.kill(node)
    return was_running


def restart(cluster, node):
    cluster.kill(node)
    cluster.start(node)
    return True


def freeze(cluster, node):
    if node not in cluster.running():
        return False
    node.pause()
    return True


def cut(cluster, node):
    """Clients still reach the node, but its peers do not.  This ends an earlier cut."""
    if not cluster.features.relays or not node.process:
        return False
    cluster.peers.cut_off = node
    return True


def wait(_cluster):
    """The current faults outlast a lease."""
    time.sleep(LOCK_TTL_SECONDS + 1)


def _record_loss(ledger, nodes, victims):
    """Call it before the replicas on `victims` are destroyed.  `nodes` have all replicas."""
    survivors = [node for node in nodes if node not in victims]
    if 2 * len(survivors) <= len(nodes):
        ledger.survivors = survivors
        ledger.surviving_count = max((len(ledger.own(fetch(node, ledger.name, consistency="stale")[1]))
                                      for node in survivors), default=0)


def _prepare_disk_loss(cluster, node):
    """Kills the node.  Returns false instead if `default` cannot do without it."""
    repair(cluster)
    role = cluster.roles.get(node)
    if not role or (role == "voter" and list(cluster.roles.values()).count("voter") < 3):
        return False
    for name, nodes in cluster.placement().items():
        if name != "default":
            _record_loss(cluster.ledgers[name], nodes, [node])
    cluster.wiped.add(node)
    return kill(cluster, node)


def wipe(cluster, node):
    """The node returns with an empty disk."""
    if not _prepare_disk_loss(cluster, node):
        return False
    cluster.erase(node)
    return restart(cluster, node)


def _damage_a_file(cluster, files, seed):
    choices = random.Random(seed)
    file = choices.choice([file for file in sorted(files)
                           if file.is_file() and file.stat().st_size and file.name != "ballast"])
    content = bytearray(file.read_bytes())
    offset = choices.randrange(len(content.rstrip(b"\0")) or 1)  # logs are preallocated
    content[offset] ^= 0xFF
    file.write_bytes(content)
    cluster.note(f"damaged byte {offset} of {file}")
    return file


def _check_salvage(cluster, node, damaged):
    """Damage in one file leaves each replica of the node whole that does not depend on it."""
    for name, nodes in cluster.placement().items():
        needed = ["journal", *(path.relative_to(node.data_dir) for path in node.data_dir.glob(f"replicas/{name}.*"))]
        if name == "default" or node not in nodes or any(node.data_dir / one in damaged.parents for one in needed):
            continue
        with cluster.scratch() as folder:
            done = subprocess.run([*map(str, node.command()), "--salvage", folder / name, "--salvage-keyspace", name],
                                  capture_output=True, text=True, check=False)
            if done.returncode != 0:
                cluster.report(5, f"the salvage of {name} failed:\n{done.stdout}{done.stderr}")


def rot_all(cluster):
    """Each voter loses another value while it runs.  They must mend each other."""
    repair(cluster)
    voters = [one for one, role in cluster.roles.items() if role == "voter"]
    if len(voters) < 2 or cluster.features.encryption or cluster.features.small_disks:
        return False
    values = {f"/kv/{BULK_PREFIX}rot/{node.name}": random.randbytes(50_000) for node in voters}
    for path, value in values.items():
        cluster.expect(5, "a put", lambda path=path, value=value: request(voters[0], "PUT", path, value)[0] < 300)
    for node, value in zip(voters, values.values()):
        cluster.expect(5, "the value on the disk", lambda node=node, text=value[100:132]: flip_a_bit(node, "state/*/*", text))
    cluster.expect(5, "the voters to mend each other", lambda: all(
        request(node, "GET", path + "?raw")[2] == value for node in voters for path, value in values.items()))
    return True


def rot(cluster, node, seed):
    """A file of a storage plugin is damaged.  The cluster must heal without a command."""
    repair(cluster)
    voters = [one for one, role in cluster.roles.items() if role == "voter"]
    groups = (cluster.placement() | {"default": voters}).values()
    if node in cluster.rotten or node not in cluster.roles or any(node in nodes and len(nodes) < 3 for nodes in groups):
        return False
    cluster.rotten.add(node)
    cluster.kill(node)
    _damage_a_file(cluster, [file for store in ("log", "state", "journal")
                             for file in node.data_dir.rglob(f"{store}/*/*")], seed)
    cluster.start(node)
    time.sleep(DAMAGED_SECONDS)
    cluster.expect(5, f"{node.name} to repair itself", lambda: node.is_ready() and are_ok(cluster, cluster.keyspaces()))
    return True


def damage(cluster, node, seed):
    """The node starts with a damaged file if it can.  Soon afterwards, its disk fails for good."""
    if not _prepare_disk_loss(cluster, node):
        return False
    _check_salvage(cluster, node, _damage_a_file(cluster, node.data_dir.rglob("*"), seed))
    cluster.start(node, may_fail=True)
    time.sleep(DAMAGED_SECONDS)
    cluster.erase(node)
    return True


def lose_majority(cluster, name):
    """A majority of the keyspace's nodes restarts without the folder of its replica."""
    repair(cluster)
    if not (nodes := cluster.placement().get(name)):
        return False
    victims = nodes[:len(nodes) // 2 + 1]
    _record_loss(cluster.ledgers[name], nodes, victims)
    for node in victims:
        cluster.kill(node)
        for folder in node.data_dir.glob(f"replicas/{name}.*"):
            shutil.rmtree(folder)
        cluster.start(node)
    return True


def lose_cluster(cluster, seed):
    """Half of the voters lose their disks."""
    repair(cluster)
    voters = [node for node, role in cluster.roles.items() if role == "voter"]
    if len(voters) < 2 or cluster.features.agent:
        return False
    victims = random.Random(seed).sample(voters, (len(voters) + 1) // 2)
    for name, nodes in (cluster.placement() | {"default": voters}).items():
        _record_loss(cluster.ledgers[name], nodes, victims)
    ledger = cluster.ledgers.pop("default")
    for node in victims:
        cluster.erase(node)
        cluster.wiped.add(node)
    recover(cluster, "cluster", "recover", "--lost", ",".join(node.name for node in victims))
    check_restored(cluster, "default", ledger, ledger.surviving_count)
    if cluster.standbys:
        sites.stop_mirrors(cluster)  # a mirror exits if its source was restored
        cluster.needs_rejoin = True
        repair(cluster)  # a rejoin needs all keyspaces
    return True


def _outrun_standbys(cluster, heir, name):
    """While no mirror works, `name` becomes a new keyspace, and all keyspaces get a write."""
    if ledger := cluster.ledgers.get(name):
        ledger.wanted.add(UNSTATED)  # it returns from the heir, and a mirror copies no placement
    recreate(cluster, name, UNSTATED)
    await_writes(cluster, 5, cluster.ledgers.values())
    sites.verify(cluster, cluster.nodes, heir)


def lose_site(cluster, seed):
    """All nodes stop, and a standby is promoted.  They return, rejoin it, and take over again."""
    has_bulk = any(ledger.bulk_bytes for ledger in cluster.ledgers.values())
    if not cluster.standbys or (cluster.features.small_disks and has_bulk):
        return False  # a base needs four times its size
    repair(cluster)
    choices = random.Random(seed)
    heir, is_cut_off = [choices.choice(cluster.standbys)], choices.random() < 0.7
    copied = {ledger: len(ledger.own(sites.state(cluster, heir, name))) for name, ledger in cluster.ledgers.items()}
    with sites.frozen_mirrors(cluster) if is_cut_off else contextlib.nullcontext():
        if is_cut_off:
            _outrun_standbys(cluster, heir, choices.choice(["late", *sorted(cluster.ledgers.keys() - {"default"})[:1]]))
        ledgers, cluster.ledgers = list(cluster.ledgers.values()), {}
        for node in cluster.nodes:
            cluster.kill(node)
        handovers.promote(cluster, heir, copied)
        revive(cluster)
        if is_cut_off:
            await_writes(cluster, 5, ledgers)  # no mirror has reached the old primary yet
    sites.await_only_primary(cluster, heir, promise=13)
    handovers.check_saved(cluster, heir, ledgers, handovers.rejoin(cluster, heir))
    sites.await_copies(cluster, heir, copied)
    handovers.switch(cluster, heir, cluster.nodes, copied)
    sites.mirror_from(cluster, cluster.nodes)
    for ledger, count in copied.items():
        check_restored(cluster, ledger.name, ledger, count, ledger.wanted)
    sites.check_sites(cluster)
    return True


def fill(cluster, node):
    """Another program fills the disk until the next repair."""
    size = shutil.disk_usage(node.disk).free - FULL_DISK_FREE_BYTES
    if not cluster.features.small_disks or size <= 0:
        return False
    with open(node.disk / FILLER, "ab") as file:
        os.posix_fallocate(file.fileno(), file.tell(), size)
    return True


def flood(cluster, name):
    """One keyspace fills its disks with keys, and then deletes them."""
    repair(cluster)
    if not cluster.features.small_disks or name not in cluster.ledgers:
        return False
    placement, part = cluster.placement(), 0
    while load(cluster, name, "large", part):
        part += 1
    cluster.ledgers[name].kept_revision = None
    check_reads(cluster, promise=9)
    await_writes(cluster, 9, [cluster.ledgers[other] for other, nodes in placement.items()
                              if set(nodes).isdisjoint(placement[name])])
    free_disks(cluster)
    await_writes(cluster, 9, cluster.ledgers.values())
    check_history(cluster)
    return True


def flood_all(cluster):
    """All keyspaces fill the disks together, and then delete their keys."""
    repair(cluster)
    if not cluster.features.small_disks:
        return False
    for part, ledger in enumerate(itertools.cycle(cluster.ledgers.values())):
        ledger.kept_revision = None
        if not load(cluster, ledger.name, "medium", part):
            break
    free_disks(cluster)
    await_writes(cluster, 9, cluster.ledgers.values())
    return True
