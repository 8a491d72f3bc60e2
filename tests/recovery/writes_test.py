"""Goal: a write that needs a damaged key takes effect or fails, and stops no other key for long.

Method: damages values of real servers at the defaults, and then writes, deletes and expires them.
"""
import contextlib
import os

import grpc
from damage import await_log, damage
from harness import MIB, Cluster, equal, wait_for
from harness.api import ok, request, turn_auth_on
from harness.disks import flip_a_bit
from harness.keyspaces import await_agreement, create
from harness.programs import client, run_server
from rules_test import SMALL, STATE, VALUES, check_readable, empty, fill, piece


def try_call(method, **fields):
    with contextlib.suppress(grpc.RpcError):
        return method(timeout=3, **fields)


def await_put(node, key="later"):
    wait_for("a put", lambda: request(node, "PUT", f"/kv/{key}?timeout=1s", "v")[0] < 300)


def damage_each(cluster, names):
    for node, name in zip(cluster.nodes, names):
        ok(node, "POST", "/admin/snapshot")  # a restart cannot take the value from the log
        damage(node, STATE, piece(name))


def test_members_that_one_write_blocks_merge_their_states():
    with Cluster(3) as cluster:
        fill(cluster[0])
        damage_each(cluster, "abc")
        try_call(cluster.leader().kv.DeleteRange, key=b"a", range_end=b"d", prev_kv=True)
        for node in cluster.nodes:
            await_log(node, "the damage is gone")
            await_put(node)
            equal(request(node, "GET", "/kv/b")[0], 404)
            check_readable(node, SMALL)
        await_agreement(cluster[0], "default")


def test_a_write_that_no_member_can_apply_has_no_effect():
    with Cluster(3) as cluster:
        fill(cluster[0])
        damage_each(cluster, "aaa")
        try_call(cluster.leader().kv.Put, key=b"a", value=b"new", prev_kv=True)
        for node in cluster.nodes:  # they must also get there after a crash
            node.kill()
        for _ in range(2):
            for node in cluster.nodes:
                node.start()
            for node in cluster.nodes:
                await_put(node)
                check_readable(node, SMALL)
                assert "cannot read the key 'a'" in request(node, "GET", "/kv/a")[2]["error"]["message"]
            for node in cluster.nodes:
                node.kill()
        assert all("has no effect" in node.log() for node in cluster.nodes)


def test_a_blocked_member_mends_behind_many_writes():
    with Cluster(3) as cluster:
        leader, (victim, absent) = cluster.leader(), cluster.followers()
        fill(leader)
        damage(victim, STATE, piece("a"))
        victim.pause()
        leader.kv.Put(key=b"a", value=b"new", prev_kv=True)
        for number in range(40):
            ok(leader, "PUT", f"/kv/bulk/{number}", os.urandom(MIB))
        absent.stop()
        victim.resume()
        await_log(victim, "the damage is gone")
        equal(ok(victim, "GET", "/kv/a?raw"), b"new")


def check_leases_expire(size):
    with Cluster(size, engine="sqlite") as cluster:
        node = cluster[0]
        for lease in 1, 2, 3:
            node.lease.LeaseGrant(ID=lease, TTL=5)
            node.kv.Put(key=b"lock%d" % lease, value=VALUES["a"] if lease == 1 else b"held", lease=lease)
        await_agreement(node, "default")
        for one in cluster.nodes:
            one.stop()
        for one in cluster.nodes:
            assert flip_a_bit(one, "state/*/state.db", piece("a"))
            one.start()
        for key in "lock2", "lock3":
            wait_for("the expiry", lambda key=key: request(node, "GET", f"/kv/{key}?timeout=1s")[0] == 404, 60)
        await_put(node)


def test_a_lost_key_keeps_no_other_lease_of_one_node():
    check_leases_expire(1)


def test_a_lost_key_keeps_no_other_lease_of_a_cluster():
    check_leases_expire(3)


def test_a_single_node_lets_its_lost_key_be_written_again():
    with Cluster(engine="sqlite") as (node,):
        fill(node)
        node.stop()
        assert flip_a_bit(node, "state/*/state.db", piece("a"))
        node.restart()
        ok(node, "PUT", "/kv/a", "new")
        check_readable(node, VALUES | SMALL | {"a": b"new"})


def test_a_crash_after_an_overwrite_needs_no_old_value():
    with Cluster() as (node,):
        fill(node)
        node.restart()
        node.kv.Put(key=b"a", value=b"new", prev_kv=True)
        node.kill()
        assert flip_a_bit(node, STATE, piece("a"))
        node.restart()
        check_readable(node, VALUES | SMALL | {"a": b"new"})


def guarded_put(node):
    """Writes `taken` if the key `a` has its value, and otherwise `never`."""
    return try_call(node.kv.Txn, compare=[{"key": b"a", "target": "VALUE", "value": VALUES["a"]}],
                    success=[{"request_put": {"key": b"taken"}}], failure=[{"request_put": {"key": b"never"}}])


def restored(cluster, file):
    node = cluster.make_node("--bootstrap")
    client(node, "snapshot", "restore", file, "--data-dir", node.data_dir)
    node.restart()
    return node


def test_a_refused_write_leaves_the_copy_in_the_log():
    with Cluster() as cluster:
        node = cluster[0]
        fill(node)
        damage(node, STATE, piece("a"))
        equal(guarded_put(node), None)
        await_log(node, "its state is damaged")
        assert "the only member is damaged" in client(node, "member", "add", "other", "127.0.0.1:1", code=5)
        node.stop()
        run_server(node, "--salvage", cluster.dir / "saved", code=0)
        check_readable(restored(cluster, cluster.dir / "saved"))


def test_a_salvage_takes_no_other_branch():
    with Cluster() as cluster:
        node = cluster[0]
        fill(node)
        ok(node, "POST", "/admin/snapshot")
        assert guarded_put(node).succeeded
        node.kill()
        assert flip_a_bit(node, STATE, piece("a"))
        assert "any writes after revision" in run_server(node, "--salvage", cluster.dir / "saved", code=1)
        equal(request(restored(cluster, cluster.dir / "saved"), "GET", "/kv/never")[0], 404)


def test_a_salvage_that_loses_a_role_stays_closed():
    with Cluster(engine="sqlite") as cluster:
        node = cluster[0]
        ok(node, "PUT", "/kv/k", "v")
        ok(node, "PUT", "/auth/roles/a-role-with-a-rare-name", {})
        turn_auth_on(cluster)
        ok(node, "POST", "/admin/snapshot")
        node.stop()
        while flip_a_bit(node, "state/*/state.db", b"a-role-with-a-rare-name"):
            pass
        assert "some users or roles" in run_server(node, "--salvage", cluster.dir / "saved", code=1)
        new = restored(cluster, cluster.dir / "saved")
        equal(ok(new, "GET", "/kv/k?raw"), b"v")
        equal(request(new.using(authorization=None), "GET", "/kv/k")[0], 401)


def test_a_leader_without_files_makes_way():
    with Cluster(3) as cluster:
        leader, other = cluster.leader(), cluster.followers()[0]
        create(other, "single", nodes=[leader.name])
        empty(leader.data_dir)
        await_log(leader, "were deleted")
        await_put(other)
        leader.check_running()


def test_a_leader_says_that_its_followers_lack_files():
    with Cluster(3) as cluster:
        leader, followers = cluster.leader(), cluster.followers()
        for node in followers:
            empty(node.data_dir)
        wait_for("the advice", lambda: b"are gone, so no write succeeds: stop them" in leader.http("GET", "/health")[1])
        assert "stop it first" in client(leader, "member", "rebuild", followers[0].name, code=5)
        equal(ok(leader, "GET", "/keyspaces/default")["status"], "degraded")


def test_a_write_after_the_deletion_of_the_files_does_not_end_the_reads():
    with Cluster() as cluster:
        node, names = cluster[0], [f"space{number}" for number in range(8)]
        for name in names:
            create(node, name)
            ok(node, "PUT", f"/keyspaces/{name}/kv/k", VALUES["a"] * 10)
        empty(node.data_dir)
        for name in names:
            request(node, "POST", f"/keyspaces/{name}/admin/snapshot?timeout=1s")  # it syncs the state
        client(node, "snapshot", "save", cluster.dir / "saved")
