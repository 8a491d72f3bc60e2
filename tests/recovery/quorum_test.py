"""Goal: `cluster recover` keeps every write that reached a survivor, and the other keyspaces.

Method: kills a majority of real servers.
"""
import json
import os
import shutil

from damage import await_health, repairing_cluster
from harness import Cluster, equal, wait_for
from harness.api import ok, refusal, request, turn_auth_on
from harness.keyspaces import add_host, await_agreement, await_plan, create, encrypted_node, own_stub, with_listeners
from harness.programs import client, run_client


def test_the_best_survivor_and_the_hosts_go_on():
    with Cluster(4) as cluster:
        behind, ahead, *lost = cluster.nodes
        host = add_host(cluster)
        create(ahead, "apart", nodes=[host.name])
        create(ahead, "shared", nodes=[ahead.name, *(node.name for node in lost)])
        assert "needs no recovery" in client(ahead, "cluster", "recover", "--lost=node3,node4", code=5)
        behind.stop()
        for name in "default", "apart", "shared":
            client(ahead, "--keyspace", name, "put", "k", name)
            client(ahead, "--keyspace", name, "get", "k")
        before = ahead.status()
        for node in *lost, host:
            node.kill()
        wait_for("the leader to step down", lambda: ahead.status()["node"]["role"] != "leader")
        behind.start()
        wait_for("the refusal", lambda: "keyspaces: node5" in client(
            behind, "cluster", "recover", "--lost=node3,node4", code=5))
        host.start()
        equal(len(await_plan(behind, *lost)), 2)
        assert "node3,node4" in client(behind, "cluster", "recover", code=5)
        wait_for("the advice", lambda: b"'kvstore-client cluster recover'" in behind.http("GET", "/health")[1])
        assert "not lost" in client(behind, "cluster", "recover", "--lost=node2,node3,node4", code=5)
        equal(refusal(ahead, "POST", "/cluster/recover", {"lost": ["node9"]}), (404, "not_a_member"))
        equal(refusal(host, "POST", "/cluster/recover", {}), (421, "not_hosted"))

        said = client(behind, "cluster", "recover", "--lost=node3,node4")
        assert "the data of node2" in said and "no quorum: shared" in said, said
        wait_for("its API, which starts after its Raft node", lambda: ahead.http("GET", "/livez"))
        equal(refusal(ahead, "GET", "/kv/k", headers={"X-Kvstore-Cluster": before["cluster_id"]})[1], "wrong_cluster")
        equal(refusal(behind, "GET", f"/kv/k?revision={before['revision']}"), (410, "compacted"))
        wait_for("the advice", lambda: "keyspace recover shared" in ok(ahead, "GET", "/keyspaces/shared").get("problem", ""))
        for node in lost:
            node.start()
            wait_for("the old disk to stop", lambda node=node: b"was removed" in node.http("GET", "/health")[1])
        ok(ahead, "PUT", "/kv/later", b"v")
        for node in lost:
            node.kill()
            shutil.rmtree(node.data_dir)
            node.restart()
        client(ahead, "keyspace", "recover", "shared")
        create(ahead, "later", nodes=[host.name])
        await_health(ahead)
        await_agreement(ahead, "default")
        for name in "default", "apart", "shared":
            equal(client(lost[0], "--keyspace", name, "get", "k").strip(), name)


def test_the_plan_names_a_keyspace_without_survivors():
    with Cluster(3) as (survivor, other, lost):
        create(survivor, "pair", nodes=[survivor.name, lost.name])
        for name in "single", "moved":
            create(survivor, name, nodes=[lost.name])
        lost.kill()
        client(survivor, "keyspace", "list")  # waits for a leader
        client(survivor, "keyspace", "move", "moved", lost.name, survivor.name)
        wait_for("the empty target", lambda: "keyspace=moved started" in survivor.log())
        other.kill()
        await_plan(survivor, other, lost)
        for protocol, port in ("http", survivor.http_port), ("grpc", survivor.grpc_port):
            said = run_client(survivor, "cluster", "recover", "--lost=node2,node3", "--dry-run",
                              "--protocol", protocol, port=port).stderr
            assert all(f"no replica of '{name}' is left" in said for name in ("single", "moved")), said
            assert "pair" not in said, said


def test_with_users_and_encryption():
    cluster = encrypted_node(3)
    for node in cluster.nodes:
        node.settings["auth.allow_plaintext"] = True
    with cluster:
        survivor, *lost = cluster.nodes
        turn_auth_on(cluster)
        ok(survivor, "PUT", "/kv/k", b"v")
        ok(survivor, "GET", "/kv/k")
        for node in lost:
            node.kill()
        await_plan(survivor, *lost)
        password = cluster.dir / "password"
        password.write_text("secret")
        said = client(survivor, "--user=root", "--password-file", password, "--protocol=grpc", "--format=json",
                      "cluster", "recover", "--lost=node2,node3", port=survivor.grpc_port)
        survivor.kill()
        survivor.restart()
        equal(survivor.status()["cluster_id"], json.loads(said)["cluster_id"])
        equal(ok(survivor, "GET", "/kv/k?raw"), b"v")
        equal(request(survivor.using(authorization=None), "GET", "/kv/k")[0], 401)


def test_lost_nodes_stay_out_after_a_crash_and_a_second_recovery():
    with Cluster(3) as cluster:
        survivor, second, third = cluster.nodes
        wait_for("the feature level", lambda: survivor.status()["feature_level"] >= 17)
        ok(survivor, "PUT", "/kv/k", b"v")
        ok(survivor, "GET", "/kv/k")
        for node in second, third:
            node.kill()
        identity = survivor.data_dir / "node.json"
        await_plan(survivor, second, third)
        old = identity.read_text()
        client(survivor, "cluster", "recover", "--lost=node2,node3")
        new_id = survivor.status()["cluster_id"]
        survivor.kill()
        identity.write_text(old)  # as after a crash before the id was saved
        survivor.start()
        wait_for("the new id", lambda: survivor.status().get("cluster_id") == new_id)

        shutil.rmtree(second.data_dir)
        second.restart()
        client(survivor, "member", "rebuild", second.name)
        second.kill()
        await_plan(survivor, second)
        client(survivor, "cluster", "recover", "--lost=node2")
        damaged = shutil.copytree(third.data_dir, cluster.dir / "damaged", ignore=lambda *_: ["ballast", "state"])
        third.start()
        wait_for("the old disk to stop", lambda: b"was removed" in third.http("GET", "/health")[1])
        ok(survivor, "PUT", "/kv/k", b"v")

        third.kill()
        shutil.rmtree(third.data_dir)
        damaged.rename(third.data_dir)
        third.start()
        wait_for("the damaged node to rejoin", lambda: "this node is repaired" in third.log())
        assert list(third.data_dir.glob("old-data-*"))


def test_a_rival_recovery_stays_out():
    with Cluster(4) as cluster:
        survivor, rival, *lost = cluster.nodes
        wait_for("the feature level", lambda: survivor.status()["feature_level"] >= 17)
        await_agreement(survivor, "default")
        for node in lost:
            node.kill()
        survivor.stop()
        before = shutil.copytree(survivor.data_dir, cluster.dir / "before", ignore=lambda *_: ["ballast"])
        survivor.start()
        await_plan(rival, *lost)
        client(rival, "cluster", "recover", "--lost=node3,node4")
        rival_revision = int(json.loads(client(rival, "--format=json", "put", "k", "rival"))["revision"])
        for node in survivor, rival:
            node.kill()
        shutil.rmtree(survivor.data_dir)
        before.rename(survivor.data_dir)  # as if it had never heard of that recovery
        survivor.start()
        await_plan(survivor, rival, *lost)
        client(survivor, "cluster", "recover", "--lost=node2,node3,node4")
        rival.start()
        wait_for("the rival to stop", lambda: b"was removed" in rival.http("GET", "/health")[1])
        assert ok(survivor, "PUT", "/kv/k", b"v")["revision"] > rival_revision


def test_a_damaged_survivor_needs_consent_and_keeps_its_keyspaces():
    with repairing_cluster() as cluster:
        survivor, damaged, lost = cluster.nodes
        create(survivor, "single", nodes=[damaged.name])
        value = os.urandom(100_000)
        ok(damaged, "PUT", "/keyspaces/single/kv/k", b"v")
        ok(damaged, "PUT", "/kv/k", value)
        await_agreement(survivor, "default")
        lost.kill()
        damaged.stop()
        shutil.rmtree(damaged.data_dir / "state")
        damaged.start()
        wait_for("the warning", lambda: "are damaged, and may have newer writes: node2" in client(
            survivor, "cluster", "recover", "--lost=node3", code=5))
        client(survivor, "cluster", "recover", "--lost=node2,node3", "--dry-run")
        assert "single" not in client(survivor, "cluster", "recover", "--lost=node3", "--force")
        wait_for("the repair", lambda: "this node is repaired" in damaged.log())
        await_health(survivor)
        equal(ok(damaged, "GET", "/keyspaces/single/kv/k?raw"), b"v")


def test_no_recovery_keeps_an_alarm():
    with with_listeners(2, "events") as (survivor, lost):
        create(survivor, "events")
        for maintenance in survivor.maintenance, own_stub(survivor, "etcdserverpb.Maintenance"):
            maintenance.Alarm(action="ACTIVATE", memberID=maintenance.Status().header.member_id, alarm="NOSPACE")
        for name in "default", "events":
            equal(refusal(survivor, "PUT", f"/keyspaces/{name}/kv/k", "v")[0], 507)
            ok(survivor, "GET", f"/keyspaces/{name}/kv?limit=1")
        lost.kill()
        await_plan(survivor, lost)
        client(survivor, "cluster", "recover", "--lost", lost.name)
        wait_for("the recovery", lambda: request(survivor, "POST", "/cluster/recover-keyspace", {"name": "events"})[0] < 300)
        for name in "default", "events":
            wait_for("a put", lambda name=name: request(survivor, "PUT", f"/keyspaces/{name}/kv/k", "v")[0] < 300)
