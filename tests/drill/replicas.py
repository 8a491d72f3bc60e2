"""The replicas that each keyspace must have in a healthy cluster, without a command for it."""
from collections import Counter

from ledger import UNSTATED

REPLICAS_DEFAULT = 3


def is_settled(keyspace):
    """A keyspace that waits for more nodes is degraded, although nothing is broken."""
    replicas = keyspace["replicas"]
    return keyspace["status"] == "ok" or (
        keyspace["status"] == "degraded" and len(replicas) < keyspace.get("replicas_wanted", 0)
        and all(replica["state"] == "voter" for replica in replicas))


def _misplacement(cluster, nodes, free):
    if free and (learners := [node.name for node in nodes if cluster.roles[node] == "learner"]):
        return f"has a voter on the learner {learners[0]}, although {free[0].name} has none"
    zones = Counter(node.settings.get("zone") for node in nodes)
    [(zone, most)] = zones.most_common(1)
    if better := [node.name for node in free if zones[node.settings.get("zone")] < most - 1]:
        return f"has {most} of its {len(nodes)} replicas in {zone}, although {better[0]} has none"
    return None


def shortcoming(cluster, keyspace):
    """Describes what is wrong with the replicas of a settled keyspace, or returns None."""
    wanted = cluster.ledgers[keyspace["name"]].wanted
    numbers = [REPLICAS_DEFAULT if number == UNSTATED else number for number in wanted]
    nodes = [cluster.node(replica["node_id"]) for replica in keyspace["replicas"]]
    free = [node for node, role in cluster.roles.items() if role != "learner" and node not in nodes]
    # Without a stated number, a replica that was moved to a learner counts as one of a voter.
    eligible = sum(role != "learner" for role in cluster.roles.values())
    fewest = min(*numbers, eligible) if UNSTATED in wanted else min(numbers)
    if len(nodes) > max(numbers) or (len(nodes) < fewest and free):
        return f"has {len(nodes)} replicas instead of {' or '.join(map(str, numbers))}"
    if len(nodes) < min(wanted) and keyspace["status"] == "ok":
        return f"is ok with {len(nodes)} of its {min(wanted)} replicas"
    return None if keyspace.get("pinned") else _misplacement(cluster, nodes, free)
