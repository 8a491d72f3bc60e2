"""Goal: operators can manage a cluster with etcdctl, and move to it as docs/operate/from-etcd.md says.

Method: etcdctl against real servers, and direct calls for what etcdctl 3.4 cannot send.
"""
import concurrent.futures
import hashlib
import json
import shutil
import subprocess

import grpc

from harness import (CLIENT, MIB, TIMEOUT, Cluster, Etcd, Receiver, equal, fails, free_port, pb,
                     wait_for)
from harness.protocol import make_channel, make_stub, messages


def as_json(server, *arguments):
    return json.loads(server.etcdctl("-w", "json", *arguments))


def members(server):
    """Returns {id: [status, name, peer URL, client URL, is learner]}."""
    rows = [line.split(", ") for line in server.etcdctl("member", "list").splitlines()]
    return {row[0]: row[1:] for row in rows}


def started(node, learner="false"):
    return ["started", node.name, f"http://{node.raft_address}", f"http://{node.address}", learner]


def id_of(node):
    return f"{node.maintenance.Status().header.member_id:x}"


def peer_url(address):
    return f"--peer-urls=http://{address}"


def refused(server, text, *arguments):
    error = server.etcdctl(*arguments, ok=False)
    assert text in error, error


def client(node, *arguments):
    command = [CLIENT, f"--server=http://127.0.0.1:{node.http_port}"]
    return subprocess.check_output([*command, *arguments], text=True, timeout=TIMEOUT)


def dump(server):
    return server.etcdctl("get", "--prefix", "")


def test_member_keeps_its_id():
    with Cluster(3) as cluster:
        via = cluster.followers()[0]
        founders = {id_of(node): started(node) for node in cluster.nodes}
        equal(members(via), founders)
        new = cluster.make_node()
        added = via.etcdctl("member", "add", "x", "--learner", peer_url("127.0.0.1:1")).split()[1]
        equal(members(via)[added], ["unstarted", "", "http://127.0.0.1:1", "", "true"])
        refused(via, "in sync with leader", "member", "promote", added)
        via.etcdctl("member", "update", added, peer_url(new.raft_address))

        new.start()
        new.wait_ready()
        assert new.maintenance.Status().isLearner
        equal(members(via)[added], started(new, learner="true"))
        refused(cluster.leader(), "bad leader transferee", "move-leader", added)
        new.kv.Range(key=b"caught up")
        via.etcdctl("member", "promote", added)
        equal(members(via)[added], started(new))
        new.restart()
        equal(f"{new.kv.Range(key=b'a').header.member_id:x}", added)

        cluster.leader().etcdctl("move-leader", added)
        equal(f"{new.maintenance.Status().leader:x}", added)
        via.etcdctl("member", "remove", added)
        equal(members(via), founders)


def test_member_joins_moves_and_leaves():
    with Cluster(2) as cluster:
        new, leader = cluster.add_node(admit=False), cluster.leader()
        added = leader.etcdctl("member", "add", new.name, peer_url(new.raft_address)).split()[1]
        wait_for("three voters",
                 lambda: [one["role"] for one in leader.status()["members"]] == ["voter"] * 3)
        new.raft_address = f"127.0.0.1:{free_port()}"
        leader.etcdctl("member", "update", added, peer_url(new.raft_address))
        new.restart()
        wait_for("the new address", lambda: members(leader)[added] == started(new))

        leader.etcdctl("member", "update", added, peer_url("127.0.0.1:1"))
        wait_for("the mistake to be reverted", lambda: members(leader)[added] == started(new))
        # The leader may disconnect the removed member before its response has arrived there.
        try:
            new.cluster.MemberRemove(ID=int(added, 16))
        except grpc.RpcError as error:
            equal(error.details(), "etcdserver: request timed out")
        wait_for("the removal", lambda: added not in members(leader))


def test_invalid_member_changes():
    with Cluster(3) as cluster:
        leader, (one, other) = cluster.leader(), cluster.followers()
        taken, free = peer_url(other.raft_address), peer_url("127.0.0.1:1")
        refused(one, "Peer URLs already exists", "member", "add", "x", taken)
        refused(one, "Peer URLs already exists", "member", "update", id_of(one), taken)
        refused(one, "use move-leader first", "member", "update", id_of(leader), free)
        refused(one, "can only promote a learner member\n", "member", "promote", id_of(one))
        for command in (["remove", "1"], ["promote", "1"], ["update", "1", free]):
            refused(one, "member not found", "member", *command)
        for urls in ([], ["a:1"], ["http://a"], ["unix://a:1"], ["http://a:1", "b:1"]):
            with fails("INVALID_ARGUMENT", "etcdserver: given member URLs are invalid"):
                one.cluster.MemberAdd(peerURLs=urls)
        with fails("FAILED_PRECONDITION", "etcdserver: not leader"):
            one.maintenance.MoveLeader(targetID=1)

        first = one.etcdctl("member", "add", "x", free).split()[1]
        one.etcdctl("member", "remove", first)
        assert one.etcdctl("member", "add", "x", free).split()[1] != first
        other.kill()
        with fails("UNAVAILABLE", "etcdserver: unhealthy cluster"):
            leader.cluster.MemberRemove(ID=int(id_of(one), 16))


def test_endpoints():
    with Cluster(3) as cluster:
        node = cluster.leader()
        node.kv.Put(key=b"a", value=b"1")
        before = node.maintenance.HashKV()
        equal((before.hash_revision, before.compact_revision), (2, -1))
        node.kv.Put(key=b"a", value=b"x" * (MIB + 1))
        equal(node.etcdctl("endpoint", "health", "--cluster").count("is healthy"), 3)
        for row in as_json(node, "endpoint", "status", "--cluster"):
            status = row["Status"]
            equal((status["version"], status["header"]["revision"]), ("3.6.0", 3))
            equal(f"{status['leader']:x}", id_of(node))
            assert status["dbSize"] > 0 and status["raftIndex"] > 2 and "errors" not in status

        def hashes(*flags):
            return [row["HashKV"]["hash"] for row in as_json(cluster, "endpoint", "hashkv", *flags)]

        equal(hashes("--rev=2"), [before.hash] * 3)
        equal(hashes(), [node.maintenance.Hash().hash] * 3)
        assert before.hash not in hashes()
        refused(node, "future revision", "endpoint", "hashkv", "--rev=4")
        node.kv.Compact(revision=3)
        refused(node, "has been compacted", "endpoint", "hashkv", "--rev=2")
        equal(node.maintenance.HashKV().compact_revision, 3)
        equal(cluster.etcdctl("defrag").count("Finished defragmenting"), 3)
        with fails("UNIMPLEMENTED"):
            node.maintenance.Downgrade(version="3.5")


def test_health_and_status_without_a_leader():
    states = messages("grpc.health.v1").HealthCheckResponse
    with Cluster(2) as cluster:
        node = cluster[0]
        health = node.stub("grpc.health.v1.Health")
        equal(health.Check(service="etcdserverpb.KV").status, states.SERVING)
        with fails("NOT_FOUND"):
            health.Check(service="other")
        equal(next(health.Watch(service="other")).status, states.SERVICE_UNKNOWN)
        changes = Receiver(health.Watch())
        equal(changes.receive().status, states.SERVING)

        cluster[1].kill()
        equal(changes.receive().status, states.NOT_SERVING)
        equal(health.Check().status, states.NOT_SERVING)
        equal(node.maintenance.Status().errors, ["etcdserver: no leader"])
        equal(len(node.cluster.MemberList().members), 2)
        assert "cannot confirm" in node.etcdctl("snapshot", "save", cluster.dir / "backup", ok=False)
        cluster[1].start()
        equal(changes.receive().status, states.SERVING)


def test_alarm():
    with Cluster() as cluster:
        node = cluster[0]
        equal(node.etcdctl("alarm", "list"), "")
        node.maintenance.Alarm(action="ACTIVATE", alarm=pb.NOSPACE, memberID=7)
        equal(node.etcdctl("alarm", "disarm"), "memberID:7 alarm:NOSPACE \n")
        reserve = 1 << 40  # the maximum
        if shutil.disk_usage(cluster.dir).free >= reserve:
            return print("skipped the rest: the disk is too large to appear full")
        node.settings["limits.disk_reserve_bytes"] = reserve
        node.restart()
        alarm = f"memberID:{int(id_of(node), 16)} alarm:NOSPACE "
        equal(wait_for("the alarm", lambda: node.etcdctl("alarm", "list")), alarm + "\n")
        refused(node, "database space exceeded", "put", "a", "1")
        equal(node.etcdctl("alarm", "disarm"), "")
        equal(node.maintenance.Status().errors, [alarm])


def test_snapshot_save_and_restore():
    with Cluster() as cluster:
        node, file = cluster[0], cluster.dir / "backup"
        for size in (0, 100, MIB + 1):
            node.kv.Put(key=b"%d" % size, value=b"x" * size)
        node.etcdctl("snapshot", "save", file)
        data = file.read_bytes()
        equal((len(data) % 512, data[-32:]), (32, hashlib.sha256(data[:-32]).digest()))
        equal(json.loads(client(node, "--format=json", "snapshot", "status", file))["keys"], 3)

        restored = cluster.make_node("--bootstrap")
        client(node, "snapshot", "restore", file, "--data-dir", restored.data_dir)
        restored.restart()
        equal(dump(restored), dump(node))
        equal(restored.maintenance.Hash().hash, node.maintenance.Hash().hash)


def test_stalled_snapshot_releases_its_slot():
    with Cluster(options={"send_timeout_ms": 300}, settings={"snapshot.downloads_max": 1}) as cluster:
        node = cluster[0]
        for i in range(12):
            node.kv.Put(key=b"%d" % i, value=b"x" * MIB)
        with make_channel(node.address, [("grpc.http2.bdp_probe", 0)]) as channel:
            stalled = make_stub(channel, "etcdserverpb.Maintenance", 2 * TIMEOUT).Snapshot()
            assert next(stalled).remaining_bytes > 0
            wait_for("another download", lambda: list(node.maintenance.Snapshot()))
            with fails("ABORTED"):
                list(stalled)


def test_auth_is_off():
    with Cluster() as cluster:
        assert not cluster[0].auth.AuthStatus().enabled
        equal(cluster.etcdctl("--user=a:b", "put", "a", "1"), "OK\n")
        cluster.etcdctl("auth", "disable")
        for kind in ("user", "role"):
            equal(cluster.etcdctl(kind, "list"), "")
            refused(cluster, f"{kind} name not found", kind, "get", "a")


def test_moving_from_etcd():
    with Etcd() as old, Cluster() as mirrored, Cluster() as imported:
        lease = old.lease.LeaseGrant(TTL=600).ID
        for i in range(20):
            old.kv.Put(key=b"%d" % i, value=b"x" * i, lease=lease if i % 2 else 0)
        file = imported.dir / "dump.json"
        file.write_text(old.etcdctl("get", "--prefix", "", "-w", "json"))
        with old.start_etcdctl("make-mirror", mirrored.address):
            wait_for("the copy", lambda: dump(mirrored) == dump(old))
            old.lease.LeaseRevoke(ID=lease)
            wait_for("the changes", lambda: dump(mirrored) == dump(old))

        client(imported[0], "import", file)
        equal(dump(imported), dump(old))
        refused(imported, "has been compacted", "watch", "--rev=20", "0")


def test_a_write_that_a_new_leader_replaces_is_retried():
    with Cluster(3, settings={"raft.election_timeout_ms": 1500}) as cluster, \
            concurrent.futures.ThreadPoolExecutor(1) as pool:
        old, others = cluster.leader(), cluster.followers()
        old.kv.Put(key=b"key", value=b"first")
        before = old.status()["last_index"]
        for node in others:
            node.kill()
        write = pool.submit(old.kv.Put, key=b"key", value=b"replaced")
        wait_for("the entry", lambda: old.status()["last_index"] > before)
        old.pause()
        for node in others:
            node.start()
        cluster.leader().kv.Put(key=b"other")
        old.resume()
        if error := write.exception():  # a slow machine reaches the timeout first
            assert error.details() in ("etcdserver: no leader", "etcdserver: request timed out")
        else:
            found = cluster.leader().kv.Range(key=b"key").kvs[0]
            equal((found.value, found.version), (b"replaced", 2))
