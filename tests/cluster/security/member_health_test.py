"""Goal: any node reports why another member is unhealthy, even without a leader.

Method: gives one node an expiring certificate and another a full disk, stops nodes, and reads
/cluster/status?health=true from the others.
"""
import shutil

from guarded import succeed
from harness import Cluster, wait_for
from harness.pki import Pki

RESERVE_MAX = 1 << 40


def members_of(node):
    status = succeed(node, "GET", "/cluster/status?health=true")
    return {member["node_id"]: member for member in status["members"]}


def wait_for_health(node, **expected):
    """Each member must have the status and at least the failed checks.  Returns all members."""
    def matches():
        members = members_of(node)
        return all(members[name]["health"]["status"] == status and
                   members[name]["health"]["checks"].keys() >= set(checks)
                   for name, (status, *checks) in expected.items()) and members
    return wait_for(f"{node.name} to report {expected}", matches)


def test_faults_of_other_members():
    pki = Pki()
    cluster = Cluster(3, pki=pki)
    cluster[1].settings["tls.dir"] = str(pki.node("node2", days=0.5, age=364))
    cluster[2].settings["limits.disk_reserve_bytes"] = RESERVE_MAX
    is_full = shutil.disk_usage(cluster.dir).free < RESERVE_MAX
    with cluster:
        for node in cluster.nodes:
            members = wait_for_health(node, node1=["ok"], node2=["degraded", "certificate"],
                                      node3=["degraded", "space"] if is_full else ["ok"])
            assert members["node1"]["health"]["checks"] == {}, members
            assert "renew it" in members["node2"]["health"]["checks"]["certificate"]["message"]

        cluster[2].kill()
        wait_for("the leader's explanation", lambda: (
            (down := members_of(cluster[0])["node3"])["health"]["status"] == "unknown" and
            "silent_ms" in down and "start 'node3' there" in down.get("problem", "")))

        cluster[1].pause()
        wait_for_health(cluster[0], node1=["unavailable", "leader"], node2=["unknown"],
                        node3=["unknown"])
        cluster[1].kill()
