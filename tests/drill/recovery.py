"""Ends all faults, and follows docs/operate/keyspaces.md and docs/operate/recovery.md back to health."""
import json
import re
import subprocess

from deployment import SMALL_DISK_MIB, stretched
from handovers import rejoin
from promises import AFTER_EACH_REPAIR, MODEST_BYTES, must_keep_history, restored_items
from replicas import is_settled, shortcoming
from workload import adopt, fetch, is_writable

BULK_PREFIX = "bulk/"
FILLER = "filler"  # the file of another program on a node's disk
DONE_OR_ABSENT = (0, 1)  # exit codes
REFUSED = 5
CLIENT_TIMEOUT_SECONDS = 5  # the default; one step of a large delete can take 2 s of CPU time


def revive(cluster):
    cluster.peers.cut_off = None
    for node in cluster.roles:
        if node.paused:
            node.resume()
        elif not node.process:
            cluster.start(node)


def free_disks(cluster):
    for node in cluster.nodes:
        if (node.disk / FILLER).exists():
            (node.disk / FILLER).unlink()
            for ledger in cluster.ledgers.values():
                ledger.kept_revision = None  # a full disk costs history, and no keyspace caused it
    may_be_full = any(ledger.bulk_bytes > MODEST_BYTES for ledger in cluster.ledgers.values())
    for name, ledger in cluster.ledgers.items():
        if may_be_full and must_keep_history(ledger):
            continue  # on a full disk, its own deletes would shorten that history (docs/reference/disk.md)
        if cluster.features.small_disks and ledger.bulk_bytes and ledger.survivors is None:
            cluster.insist("--keyspace", name, "delete", "--prefix", BULK_PREFIX,
                           f"--timeout={stretched(CLIENT_TIMEOUT_SECONDS):.0f}s", promise=9, codes=DONE_OR_ABSENT)


def add_space_if_told(cluster, output):
    """Deleted keys stay in the history until a disk is full, so a copy may not fit."""
    if cluster.features.small_disks and cluster.has_had_bulk and re.search("disk space|has room for", output):
        cluster.note("doubling the disks")
        for node in cluster.nodes:
            subprocess.check_call(["mount", f"-oremount,size={2 * SMALL_DISK_MIB}m", node.disk])


def restore_keyspace(cluster, file, name, node, ledger, count):
    """Creates `name` from a snapshot with `count` keys of `ledger`.  Needs a healthy cluster."""
    staged = cluster.command("snapshot", "restore", file, *cluster.key_flags,
                             "--data-dir", node.data_dir, "--as-keyspace", name)
    if staged.returncode != 0:
        if not (cluster.features.small_disks and staged.returncode == REFUSED):
            cluster.report(6, f"the snapshot of {ledger.name} cannot be restored:\n{staged.stdout}")
        return
    cluster.expect(6, f"{name} to be restored", lambda: cluster.attempt(
        "keyspace", "create", name, "--restore-on", node.name) or name in cluster.keyspaces())

    def has_failed():
        return any(replica["state"] == "lost" for replica in cluster.keyspaces()[name]["replicas"])

    if cluster.features.small_disks and ledger.bulk_bytes:  # it may not fit
        cluster.expect(6, f"the restore of {name} to end", lambda: has_failed() or any(
            not fetch(one, name)[0] for one in cluster.running()))
        if has_failed():
            return  # the next repair deletes it
    check_restored(cluster, name, ledger, count)


def check_restored(cluster, name, ledger, count, wanted=None):
    cluster.expect(6, f"the restored {name} to accept a write", lambda: adopt(cluster, name, wanted))
    cluster.ledgers[name].bulk_bytes = ledger.bulk_bytes
    cluster.ledgers[name].revoked = dict.fromkeys(ledger.revoked, 0)
    if problem := ledger.loss(restored_items(cluster, cluster.running(), name) or {}, count):
        cluster.report(6, f"{name}, restored from {ledger.name}, {problem}")


def recover(cluster, *command):
    cluster.insist(*command, "--dry-run")  # refused until a surviving leader has stepped down
    if (done := cluster.command(*command)).returncode != 0:
        add_space_if_told(cluster, done.stdout)
        cluster.insist(*command)


def settle_members(cluster):
    """Completes the changes of members.  Returns true if all are healthy and have their roles."""
    members = cluster.members()
    for node in cluster.leaving - members.keys():
        cluster.retire(node)
    absent = [node for node, role in cluster.roles.items()
              if node not in members or members[node]["role"] != role]
    for node in absent:
        cluster.admit(node)
    return not absent and all(member.get("healthy") for member in members.values())


def rebuild_members(cluster):
    def rebuild(node):
        """It reports a keyspace without a quorum as a refusal."""
        cluster.insist("member", "rebuild", node.name, "--force", "--give-up-after=5s",
                       codes=(*DONE_OR_ABSENT, REFUSED))

    for node in cluster.wiped:
        cluster.leaving.discard(node)
        if node not in cluster.members():  # after `cluster recover`, it may already vote again
            cluster.erase(node)
            cluster.start(node)
        rebuild(node)
    cluster.expect(5, "all members to be healthy", lambda: settle_members(cluster))
    cluster.leaving.clear()
    for name in json.loads(cluster.insist("keyspace", "list", "--format=json"))["drained"]:
        cluster.insist("member", "drain", name, "--undo", codes=DONE_OR_ABSENT)
    for node in cluster.wiped:
        rebuild(node)  # an earlier step may have removed it, so that it was added instead
    cluster.wiped.clear()


def are_ok(cluster, keyspaces):
    unsettled = [keyspace for keyspace in keyspaces.values() if not is_settled(keyspace)]
    add_space_if_told(cluster, json.dumps(unsettled))
    return not unsettled


def settle_keyspaces(cluster):
    """Deletes the keyspaces without a ledger.  Returns true if all others are ok."""
    keyspaces = cluster.keyspaces()
    for name in keyspaces.keys() - cluster.ledgers.keys():
        cluster.attempt("keyspace", "delete", name, "--force")
    return keyspaces.keys() == cluster.ledgers.keys() and are_ok(cluster, keyspaces)


def await_replicas(cluster):
    """Afterwards, the cluster has no reason to move a replica."""
    def are_placed():
        keyspaces = cluster.keyspaces()
        if not are_ok(cluster, keyspaces):
            return False
        problems = [f"{name} {problem}" for name in cluster.ledgers.keys() - {"default"}
                    if (problem := shortcoming(cluster, keyspaces[name]))]
        if problems:
            cluster.note("; ".join(problems))
            add_space_if_told(cluster, "disk space")  # the cluster starts no move that does not fit
        return not problems
    cluster.expect(11, "all replicas to be in place (drill.log says what is missing)", are_placed)


def await_writes(cluster, promise, ledgers):
    for ledger in ledgers:
        cluster.expect(promise, f"{ledger.name} to accept a write",
                       lambda ledger=ledger: is_writable(cluster, ledger))


def repair(cluster):
    """Afterwards, all members run, no replica moves, and each keyspace has a ledger."""
    revive(cluster)
    free_disks(cluster)
    lost = [ledger for ledger in cluster.ledgers.values() if ledger.survivors is not None]
    recoverable = {ledger.name: ledger for ledger in lost if ledger.survivors}
    for ledger in lost:
        del cluster.ledgers[ledger.name]
    rebuild_members(cluster)
    for name in cluster.keyspaces().keys() - cluster.ledgers.keys() - recoverable.keys():
        cluster.insist("keyspace", "delete", name, "--force", codes=DONE_OR_ABSENT)
    for name, ledger in recoverable.items():
        recover(cluster, "keyspace", "recover", name)
        check_restored(cluster, name, ledger, ledger.surviving_count, ledger.wanted)
    cluster.expect(5, "all keyspaces to be ok", lambda: settle_keyspaces(cluster))
    await_replicas(cluster)
    await_writes(cluster, 5, cluster.ledgers.values())
    if cluster.standbys and (cluster.needs_rejoin or lost):
        cluster.needs_rejoin = False
        rejoin(cluster, cluster.nodes)
    for check in AFTER_EACH_REPAIR:
        check(cluster)
