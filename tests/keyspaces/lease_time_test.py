"""Goal: a restore or a recovery gives a lease its full TTL, because the lost writes may include keep-alives.

Method: a lease ages on real servers that record checkpoints.  A slow machine cannot violate the bounds.
"""
import contextlib
import shutil
import time

from harness import Cluster, wait_for
from harness.api import ok, request
from harness.keyspaces import await_plan, create
from harness.programs import client

CHECKPOINTS = {"leases.checkpoint_ms": 200}
TTL_MS, AGE_MS = 3_600_000, 8000


def age_ms(node, name):
    return TTL_MS - wait_for("the lease", lambda: request(
        node, "GET", f"/keyspaces/{name}/leases/7")[2].get("remaining_ms"))


@contextlib.contextmanager
def restarting_the_ttl(node, name):
    began = time.monotonic()
    yield
    age = age_ms(node, name)
    assert age <= 1000 * (time.monotonic() - began), f"the lease in {name} has kept an age of {age} ms"


def test_restores_and_recoveries_drop_the_checkpoints():
    with Cluster(2, settings=CHECKPOINTS) as cluster:
        (survivor, lost), file = cluster.nodes, cluster.dir / "snapshot"
        create(survivor, "events")
        for name in "default", "events":
            ok(survivor, "POST", f"/keyspaces/{name}/leases", {"id": 7, "ttl": f"{TTL_MS}ms"})
        wait_for("the leases to age", lambda: age_ms(survivor, "events") > AGE_MS)

        client(survivor, "--keyspace=default", "snapshot", "save", file)
        client(survivor, "snapshot", "restore", file, "--data-dir", survivor.data_dir, "--as-keyspace", "copy")
        with restarting_the_ttl(survivor, "copy"):
            client(survivor, "keyspace", "create", "copy", "--restore-on", survivor.name, "--replicas=1")

        lost.kill()
        shutil.rmtree(lost.data_dir / "replicas")
        survivor.stop()
        for node in cluster.nodes:
            node.start()
        assert age_ms(survivor, "default") > AGE_MS / 2, "a restart must keep the checkpoints"
        wait_for("the loss", lambda: request(survivor, "GET", "/keyspaces/events")[2].get("quorum_lost"))
        with restarting_the_ttl(survivor, "events"):
            client(survivor, "keyspace", "recover", "events")

        lost.kill()
        await_plan(survivor, lost)
        with restarting_the_ttl(survivor, "default"):
            client(survivor, "cluster", "recover", "--lost", lost.name)
