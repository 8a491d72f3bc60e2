"""Clusters that run the programs of the release until they are upgraded."""
from harness import Cluster, wait_for
from mirrors import status


def old_cluster(build, size):
    cluster = Cluster(size)
    for node in cluster.nodes:
        node.command = lambda new=node.command: [build / "bin/kvstore-server", *new()[1:]]
    return cluster


def upgrade(cluster):
    for node in cluster.nodes:
        del node.command
        node.restart()
    highest = cluster[0].status()["feature_level_max"]
    wait_for("the new level", lambda: status(cluster)["feature_level"] == highest)
