"""Goal: a mirror that would damage a cluster is refused with the reason, and changes nothing.

Method: compares the target's status and keys before and after each refused command.
"""
import shutil

from harness import Cluster, Etcd, equal
from mirrors import Mirror, await_copy, await_equal, compact, copy_once, keys, mirror, put, refusal, rolled_back, status
from switch_test import proxy


def refused(reason, verb, source, target, *flags):
    def state():
        now = status(target)
        return [now[name] for name in ("role", "version", "peer", "head")], keys(target)
    before = state()
    output = mirror(verb, source, target, *flags, code=5)
    assert reason in output, output
    equal(state(), before)


def test_a_target_with_other_data():
    with Cluster() as source, Cluster() as target:
        old = put(target, "own")["revision"]
        refused("same cluster", "run", target, target)
        refused("swapped. The source is only at revision 1", "run", source, target)
        refused("cannot go back", "run", source, target, "--force")
        refused("is not a standby", "switch", source, target)
        put(source, "a")
        assert "only the source has the key 'a'" in mirror("verify", source, target, code=1)
        put(source, "b")
        refused("pass --force", "run", source, target)
        with Mirror(source, target, "--force"):
            await_equal(source, target)
        equal(keys(target), ["a", "b"])
        equal(refusal(target[0], "GET", f"/watch?prefix=&from_revision={old + 1}&wait=1s"), (410, "compacted"))


def test_an_unreadable_target_does_not_count_as_empty():
    with (Cluster() as source, Cluster() as target, proxy(target[0], lambda verb, _: verb == "digest") as address,
          Mirror(source, address, "--timeout=1s") as running):
        running.await_log(address)
        equal(status(target)["role"], "primary")


def test_a_circle_and_a_second_mirror():
    with Cluster() as source, Cluster() as target, Cluster() as other, Mirror(source, target):
        await_copy(source, target)
        put(other, "k")
        refused("circle", "run", target, source, "--force")
        refused("exchange --from and --to", "switch", target, source)
        refused("another mirror already writes", "run", source, target)
        refused("another mirror already writes", "run", other, target, "--force")
        refused("was not promoted", "rejoin", target, source, f"--output={source.dir}/lost")
        refused("nothing was changed", "promote", None, target)


def test_a_source_that_was_created_again_or_rolled_back():
    with Cluster() as source, Cluster() as target:
        node, old = source[0], source.dir / "old"
        node.stop()
        shutil.copytree(node.data_dir, old)
        node.restart()
        put(source, "k")
        with Mirror(source, target):
            await_copy(source, target)

        node.stop()
        shutil.rmtree(node.data_dir)
        node.restart()
        refused("restored or created again", "run", source, target)

        node.stop()
        shutil.rmtree(node.data_dir)
        old.rename(node.data_dir)
        node.restart()
        for _ in range(3):  # behind the standby, level with it, and ahead
            refused("old copy of its disks", "run", source, target)
            put(source, "other")
        compact(source)
        refused("an earlier run found", "run", source, target)
        with Mirror(source, target, "--force"):
            await_equal(source, target)


def test_a_refused_force_remembers_the_rollback():
    with Cluster() as source, Cluster() as target:
        with rolled_back(source[0]):
            put(source, "undone")
            copy_once(source, target)
        refused("cannot go back", "run", source, target, "--force")
        for _ in range(3):
            compact(source)
        refused("an earlier run found", "run", source, target)


def test_a_primary_that_has_taken_over_is_never_replaced():
    with Cluster() as east, Cluster() as west, Cluster() as other:
        copy_once(east, west)
        with rolled_back(east[0]):
            mirror("switch", east, west)
        for cluster in west, east, east, other, other:
            put(cluster, "k")
        refused("has taken over", "run", other, west, "--force")
        with Mirror(east, west, "--force") as running:
            running.await_log("older than the switch")
        equal((status(east)["role"], status(west)["role"]), ("fenced", "primary"))
        mirror("promote", None, east, "--detach", "--yes")
        refused("has taken over", "run", east, west, "--force")


def test_a_snapshot_that_cannot_be_converted():
    with Etcd() as etcd, Cluster() as target:
        etcd.etcdctl("role", "add", "system:reader")
        refused("system:reader", "run", etcd, target)
        refused("not a snapshot", "run", None, target, "--from-etcd", target[0].address)
