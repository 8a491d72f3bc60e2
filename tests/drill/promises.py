"""The promises to users, and the checks that are not part of a request or a command."""
import re
import time

from credentials import check_revoked, issue_missing
from deployment import stretched
from harness import MIB, TIMEOUT
from listings import check_client_list, check_cursor
from sites import check_mirrors, check_sites
from workload import fetch, is_readable, read

MODEST_BYTES = 64 * MIB  # neither fills a small disk, nor reaches history.bytes_max

PROMISES = {
    1: "No acknowledged write is lost.",
    2: "No node responds from a state that never was the cluster's.",
    3: "While a majority is reachable, a client that knows it keeps its leases and locks.",
    4: "cluster-status names each keyspace that does not serve.",
    5: "After the faults, the manual's commands make the cluster healthy. No command hangs.",
    6: "A snapshot or a backup restores everything that it claims to have.",
    7: "A revoked credential works nowhere, once the change has arrived there.",
    8: "Once all sites reach each other, exactly one accepts writes, and the others follow it.",
    9: "Deleting keys frees a full disk. No keyspace costs another its history or its service.",
    10: "A list shows all keys of one revision, however many pages it has.",
    11: "A healthy cluster gives each keyspace its replicas, spread over the zones and off the learners.",
    12: "During a switch, killed at any step, at most one site takes writes. No acknowledged write is lost.",
    13: "After a failover, a mirror fences every keyspace of the old primary, and a rejoin saves its lost writes.",
    14: "If a command of the mirror exits with 0, it has covered every keyspace.",
}


def mentions(output, name):
    return name in re.findall(r"[\w-]+", output)


def check_processes(cluster):
    for node in cluster.running():
        if node.process.poll() is not None:
            cluster.report(5, f"{node.name} exited with {node.wait_exit()}\n{node.log()[-600:]}")


def check_reads(cluster, promise=5):
    """Reads from every replica.  All must be running."""
    for name, nodes in cluster.placement().items():
        for node in nodes:
            cluster.expect(promise, f"{node.name} to serve {name}", lambda node=node, name=name:
                           read(cluster, node, cluster.ledgers[name]))


def check_status(cluster, seconds=TIMEOUT):
    def status():
        """Returns None if the command says that the whole cluster is down."""
        done = cluster.command("cluster-status")
        is_down = done.returncode != 0 or re.search(r"^leader +none$", done.stdout, re.M)
        return None if is_down else done.stdout

    for name, ledger in cluster.ledgers.items():
        deadline = time.monotonic() + stretched(seconds)
        while 4 not in cluster.broken and not is_readable(cluster, ledger):
            if (output := status()) is None:
                return
            if mentions(output, name):
                break
            if time.monotonic() > deadline:
                cluster.report(4, f"{name} does not serve, but cluster-status prints:\n{output}")
            time.sleep(1)


def must_keep_history(ledger):
    return ledger.kept_revision and ledger.bulk_bytes <= MODEST_BYTES


def check_history(cluster):
    """By default, a keyspace keeps the history of an hour."""
    for name, ledger in cluster.ledgers.items():
        revision = ledger.kept_revision
        if revision and must_keep_history(ledger) and any(
                fetch(node, name, revision=revision)[0] == "compacted" for node in cluster.running()):
            cluster.report(9, f"{name} has lost revision {revision}, although it has written only "
                              f"{ledger.bulk_bytes // MIB} MiB")


def claims(cluster, name):
    """Returns the number of keys of each ledger that a backup must have if it begins now.

    A backup of `default` is taken without --keyspace, so it claims the whole cluster.
    """
    return {ledger: ledger.count for ledger in cluster.ledgers.values()
            if name in ("default", ledger.name) and not ledger.is_destroyed}


def restored_items(cluster, nodes, name):
    """Returns None if the keyspace does not exist."""
    def responses():
        return [(error, items) for error, items in (fetch(node, name) for node in nodes)
                if error in (None, "keyspace_not_found")]
    error, items = cluster.expect(6, f"the restored {name} to serve", responses)[0]
    return None if error else items


def check_restore(cluster, name, claimed, output, *restore):
    """Restores a backup of `name` as a new cluster.  `output` is from its creation."""
    with cluster.twin(cluster[0], "--bootstrap") as twin:
        done = cluster.command(*restore, *cluster.key_flags, "--data-dir", twin.data_dir)
        if done.returncode != 0:
            cluster.report(6, f"the {restore[0]} of {name} cannot be restored:\n{done.stdout}")
            return
        cluster.start(twin)
        for ledger, count in claimed.items():
            items = restored_items(cluster, [twin], "default" if ledger.name == name else ledger.name)
            if problem := ledger.loss(items or {}, count):
                cluster.report(6, f"the restored {ledger.name} {problem}; "
                                  f"the {restore[0]} had printed:\n{output[-600:]}")


AFTER_EACH_STEP = [check_processes, check_mirrors, check_status, check_revoked, check_cursor]
AFTER_EACH_REPAIR = [check_reads, check_history, check_sites, issue_missing, check_client_list]
