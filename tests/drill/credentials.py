"""Service keys, and the check that revoked ones work nowhere."""
import json
import time

from deployment import stretched
from workload import fetch

REVOCATION_SECONDS = 20  # twice the time for which a node that is cut off trusts its rules


def issue(cluster, ledger):
    """Every other key is that of the cluster's root, which each keyspace learns from `default`."""
    home = ledger.name if len(ledger.revoked) % 2 else "default"
    done = cluster.command("--keyspace", home, "key", "create", "root", "--format=json")
    ledger.credential = json.loads(done.stdout) | {"home": home} if done.returncode == 0 else None


def issue_missing(cluster):
    """Keys are issued before the faults, so that a node can know one and miss its revocation."""
    for ledger in cluster.ledgers.values():
        if cluster.features.security == "auth" and not ledger.credential:
            issue(cluster, ledger)


def revoke(cluster, name):
    if not (ledger := cluster.ledgers.get(name)) or not ledger.credential:
        return False
    credential, ledger.credential = ledger.credential, None
    if not cluster.attempt("--keyspace", credential["home"], "key", "delete", credential["id"]):
        return False
    ledger.revoked[credential["key"]] = ledger.count + 1  # one write may be in progress
    cluster.revocations[credential["key"]] = time.monotonic()
    issue(cluster, ledger)
    return True


def check_revoked(cluster):
    """A stale read may succeed for a while, unless it shows a write that followed the revocation."""
    for name, ledger in cluster.ledgers.items():
        for token, count in ledger.revoked.items():
            for node in cluster.running() + cluster.standbys:
                is_overdue = time.monotonic() > cluster.revocations[token] + stretched(REVOCATION_SECONDS)
                error, items = fetch(node, name, token=token, consistency="stale")
                if not error and (is_overdue or len(ledger.own(items)) > count or
                                  (node in cluster.nodes and not fetch(node, name, token=token)[0])):
                    cluster.report(7, f"{node.name} serves {name} to a revoked service key")
