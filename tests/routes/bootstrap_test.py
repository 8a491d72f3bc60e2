"""Goal: a founder that has lost its disk creates no second cluster while the other members run.

Method: it restarts with its first flags, and gets a put as soon as it listens.
"""
import shutil
import time

from harness import Cluster, equal, wait_for
from harness.api import ok, request
from harness.programs import client


def check_wiped_founder(cluster):
    with cluster:
        founder = cluster[0]
        others = [cluster.add_node() for _ in range(2)]
        ok(founder, "PUT", "/kv/k", "acknowledged")
        founder.kill()
        shutil.rmtree(founder.data_dir)
        time.sleep(2)  # the others dial it ever less often
        founder.start()
        equal(request(founder, "PUT", "/kv/k?timeout=2s", "lost")[0], 503)
        wait_for("the advice", lambda: b"member rebuild node1" in founder.http("GET", "/health")[1])
        client(others[0], "member", "rebuild", founder.name)
        equal(ok(founder, "GET", "/kv/k?raw"), b"acknowledged")


def test_a_wiped_founder_with_the_flag():
    cluster = Cluster()
    cluster[0].flags = ["--bootstrap"]
    check_wiped_founder(cluster)


def test_a_wiped_founder_that_lists_only_itself():
    check_wiped_founder(Cluster())
