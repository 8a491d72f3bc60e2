"""Goal: finding damage never makes anything worse.

Method: damages real servers where no healthy majority, or no room, can simply replace the replica.
Only the interval of the verification is shortened.
"""
import errno
import json
import os
import shutil
import time

from damage import await_log, damage, files_of, repairing_cluster, under_writes
from harness import MIB, Cluster, equal, wait_for
from harness.api import ok, refusal, request
from harness.disks import fill_small_disk, small_disk, use_small_disk
from harness.io_faults import with_io_faults
from harness.keyspaces import await_agreement, await_plan, create, encrypted_node
from harness.programs import client, refused_start, run_client, run_server

VALUES = {name: os.urandom(MIB // 2) for name in "abc"}
SMALL = {f"small/{number}": os.urandom(50) for number in range(100)}
STATE = "state/*/*.val"


def piece(name):
    return VALUES[name][1000:1064]


def fill(node, values=VALUES | SMALL, keyspace="default"):
    for key, value in values.items():
        ok(node, "PUT", f"/keyspaces/{keyspace}/kv/{key}", value)
    await_agreement(node, keyspace)


def check_readable(node, values=VALUES | SMALL, keyspace="default"):
    for key, value in values.items():
        equal(ok(node, "GET", f"/keyspaces/{keyspace}/kv/{key}?raw"), value)


def problems(node):
    done = run_client(node, "cluster-status")
    return done.stderr + "".join(line for line in done.stdout.splitlines() if ": " in line)


def break_the_start(node):
    """The stores of `default` no longer open."""
    [manifest] = node.data_dir.glob("state/*/MANIFEST-*")
    manifest.write_bytes(os.urandom(100))


# ---- Nothing is deleted that the cluster may lack


def check_recovery_keeps_newer_writes(spoil):
    with repairing_cluster() as cluster:
        lagging, *damaged = cluster.nodes
        fill(lagging)
        lagging.stop()
        for number in range(20):
            wait_for("a put", lambda key=number: request(damaged[0], "PUT", f"/kv/newer/{key}", "only here")[0] < 300)
        spoil(damaged)
        lagging.start()
        await_plan(lagging, *damaged)
        client(lagging, "cluster", "recover", "--lost=node2,node3")
        for node in damaged:
            node.start()
        for node in damaged:
            wait_for("its fate", lambda node=node: "this node is repaired" in node.log() or "was removed" in node.log())
        for node in damaged:  # only now, because the second may need the vote of the first
            node.stop()
            node.data_dir = next(node.data_dir.glob("old-data-*"), node.data_dir)
            run_server(node, "--salvage", cluster.dir / f"{node.name}.snapshot", code=0)
            assert (cluster.dir / f"{node.name}.snapshot").read_bytes().count(b"only here") >= 20


def test_a_recovery_keeps_replicas_with_a_bad_value():
    def spoil(nodes):
        for node in nodes:
            damage(node, STATE, piece("a"))
        for node in nodes:
            request(node, "GET", "/kv/a")
            await_log(node, "is damaged")
        for node in nodes:
            node.stop()
    check_recovery_keeps_newer_writes(spoil)


def test_a_recovery_keeps_replicas_that_wait_for_their_repair():
    def spoil(nodes):
        for node in nodes:
            node.stop()
        for node in nodes:
            break_the_start(node)
            node.start()
            await_log(node, "until a majority")
            node.stop()
    check_recovery_keeps_newer_writes(spoil)


# ---- The last copy


def check_damage_is_dropped(pattern, engine=None):
    with repairing_cluster(1, engine=engine) as (node,):
        create(node, "events")
        for keyspace, folder in ("default", ""), ("events", "replicas/*/"):
            fill(node, keyspace=keyspace)
            ok(node, "PUT", f"/keyspaces/{keyspace}/kv/a", "newer")
            node.restart()
            gone = node.log().count("the damage is gone")
            damage(node, folder + pattern, piece("a"))
            await_log(node, "the damage is gone", gone + 1)
        wait_for("the health to follow the log", lambda: not problems(node))
        for _ in range(2):
            for keyspace in "default", "events":
                check_readable(node, VALUES | SMALL | {"a": b"newer"}, keyspace)
                ok(node, "PUT", f"/keyspaces/{keyspace}/kv/later", "v")
            equal(problems(node), "")
            node.kill()
            node.restart()


def test_damage_in_an_overwritten_value_is_dropped():
    check_damage_is_dropped(STATE)
    check_damage_is_dropped("state/*/state.db", "sqlite")


def test_damage_in_an_applied_entry_is_dropped():
    check_damage_is_dropped("log/*/*.log")


def test_a_start_drops_damage_in_an_applied_entry():
    with Cluster() as (node,):
        fill(node)
        node.stop()
        damage(node, "log/*/*.log", piece("a"))
        node.restart()
        check_readable(node)


def test_the_last_copy_serves_what_is_intact():
    with repairing_cluster(1) as cluster:
        node, file = cluster[0], cluster.dir / "snapshot"
        fill(node)
        ok(node, "POST", "/admin/snapshot")  # the log no longer has the value
        damage(node, STATE, piece("b"))
        intact = {key: value for key, value in (VALUES | SMALL).items() if key != "b"}
        for _ in range(2):
            wait_for("the alert", lambda: node.metric("kvstore_damaged") and "its state is damaged" in problems(node))
            check_readable(node, intact)
            status, _, body = request(node, "GET", "/kv/b")
            assert status == 500 and "the key 'b'" in body["error"]["message"], body
            ok(node, "PUT", "/kv/later", "v")
            node.restart()
        node.stop()
        assert "lost in default: the key 'b'" in run_server(node, "--salvage", file, code=1)
        node.data_dir = cluster.dir / "new"
        node.flags = ["--bootstrap"]
        client(node, "snapshot", "restore", file, "--data-dir", node.data_dir)
        node.restart()
        check_readable(node, intact)
        equal(refusal(node, "GET", "/kv/b")[0], 404)


def test_each_small_file_has_a_spare():
    with encrypted_node() as cluster:
        node = cluster[0]
        create(node, "events")
        ok(node, "PUT", "/keyspaces/events/kv/k", "v")
        for number, name in enumerate(["node.json", "keyring", "keyspaces"] * 2):
            node.stop()
            path = node.data_dir / name
            content = bytearray(path.read_bytes())
            content[content.find(b'"id": "') + 10] ^= 1
            path.write_bytes(content) if number < 3 else path.unlink()
            run_server(node, "--salvage", cluster.dir / f"snapshot{number}", code=0)
            node.restart()
            equal(ok(node, "GET", "/keyspaces/events/kv/k?raw"), b"v")
            equal(path.read_bytes(), (node.data_dir / f"{name}.spare").read_bytes())


# ---- Several members


def test_one_failed_read_is_no_damage():
    cluster = Cluster(3)
    faults = [with_io_faults(node) for node in cluster.nodes]
    with cluster:
        fill(cluster[0])
        for node, control in zip(cluster.nodes, faults):
            node.restart()
            control.read_errno, control.reads_until_failure = errno.EIO, 1
            request(node, "GET", "/kv/a")
            equal(control.reads_until_failure, 0)
            await_log(node, "the files are intact")
        for node in cluster.nodes:
            check_readable(node)
            ok(node, "PUT", "/kv/later", "v")
            equal([path for path in files_of(node.data_dir) if path.name in ("DAMAGED", "REPAIR")], [])
        equal(problems(cluster[0]), "")


def test_all_members_mend_each_other():
    with repairing_cluster() as cluster:
        create(cluster[0], "events")
        for keyspace in "default", "events":
            fill(cluster[0], keyspace=keyspace)
        with under_writes(cluster[0], cluster[1], "default", "events"):
            for node, name in zip(cluster.nodes, VALUES):
                damage(node, "**/" + STATE, piece(name))
            for node in cluster.nodes:
                await_log(node, "the damage is gone", 2)
        for node in cluster.nodes:
            for keyspace in "default", "events":
                check_readable(node, keyspace=keyspace)


def test_a_value_that_all_members_have_lost_costs_no_other():
    with repairing_cluster() as cluster:
        fill(cluster[0])
        for node in cluster.nodes:
            node.pause()
        for node in cluster.nodes:
            damage(node, STATE, piece("a"))
        for node in cluster.nodes:
            node.resume()
        for node in cluster.nodes:
            await_log(node, "its state is damaged")
        wait_for("a put", lambda: request(cluster[0], "PUT", "/kv/later", "v")[0] < 300)
        for node in cluster.nodes:
            check_readable(node, SMALL)
            assert "the key 'a'" in request(node, "GET", "/kv/a")[2]["error"]["message"]


def test_a_repair_without_room_waits_and_says_so():
    cluster = repairing_cluster()
    victim, other, _ = cluster.nodes
    use_small_disk(victim)
    with cluster:
        fill(other, VALUES | {f"bulk/{number}": os.urandom(MIB) for number in range(120)})
        ok(victim, "POST", "/admin/snapshot")
        wait_for("a short log", lambda: sum(path.stat().st_size for path in small_disk(victim).glob("log/*/*")) < 8 * MIB)
        filler = fill_small_disk(victim, 300)  # a little above the reserve
        own_dir, victim.data_dir = victim.data_dir, small_disk(victim)
        damage(victim, STATE, piece("a"))
        victim.data_dir = own_dir
        request(victim, "GET", "/kv/a")
        wait_for("the cause", lambda: "above the disk reserve" in problems(other))
        assert "degraded" in client(other, "cluster-status")
        for _ in range(30):
            ok(other, "PUT", "/kv/later", "v")
            time.sleep(0.1)
        filler.unlink()
        await_log(victim, "the damage is gone")
        check_readable(victim, VALUES)


# ---- Conversions


def engine_of(node):
    return "sqlite" if list(node.data_dir.glob("state/*/state.db")) else "leveldb"


def check_conversion_waits(spoil, end):
    with repairing_cluster() as cluster:
        node = cluster[0]
        fill(node)
        node.stop()
        spoil(node)
        node.settings["state.plugin"] = "storage-sqlite"
        node.start()
        await_log(node, end)
        node.restart()
        equal(engine_of(node), "sqlite")
        check_readable(node)


def test_a_conversion_that_meets_a_bad_value_follows_the_repair():
    check_conversion_waits(lambda node: damage(node, STATE, piece("a")), "the damage is gone")


def test_a_node_that_waits_for_its_repair_starts_with_a_new_engine():
    check_conversion_waits(break_the_start, "this node is repaired")


# ---- Files that vanish under a node


def empty(folder):
    for path in folder.iterdir():
        shutil.rmtree(path, ignore_errors=True) if path.is_dir() else path.unlink(missing_ok=True)


def check_lost_files(remove):
    with Cluster(3) as cluster:
        node, file = cluster[0], cluster.dir / "snapshot"
        create(node, "events")
        fill(node, SMALL)
        fill(node, SMALL, "events")
        for one in cluster.nodes:
            remove(one.data_dir)
        for keyspace in "default", "events":
            wait_for("the refusal", lambda name=keyspace: request(node, "PUT", f"/keyspaces/{name}/kv/k", "v")[0] >= 500, 5)
        time.sleep(4)  # longer than a node waits before it leaves its data to the others
        for one in cluster.nodes:
            assert b"deleted, moved or unmounted" in one.http("GET", "/health")[1]
        client(node, "snapshot", "save", file)
        for one in cluster.nodes:
            one.stop()
        new = cluster.make_node("--bootstrap")
        client(new, "snapshot", "restore", file, "--data-dir", new.data_dir)
        new.restart()
        wait_for("the keyspace", lambda: request(new, "GET", "/keyspaces/events/kv/small/0")[0] == 200)
        for keyspace in "default", "events":
            check_readable(new, SMALL, keyspace)


def test_deleted_files_refuse_writes_and_allow_a_snapshot():
    check_lost_files(empty)


def test_moved_files_refuse_writes_and_allow_a_snapshot():
    check_lost_files(lambda folder: folder.rename(folder.with_suffix(".moved")))


def test_an_emptied_node_does_not_restart_as_a_new_cluster():
    with Cluster() as (node,):
        fill(node, SMALL)
        empty(node.data_dir)
        await_log(node, "node.json was deleted")
        node.stop()
        assert "it was lost" in refused_start(node)


def test_one_emptied_member_is_built_again():
    with Cluster(3) as (victim, other, _):
        create(other, "events")
        fill(other, SMALL, "events")
        with under_writes(other, victim, "default", "events"):
            empty(victim.data_dir)
            await_log(victim, "this node is repaired")
        check_readable(victim, SMALL, "events")


def test_a_member_that_has_lost_all_stores_is_built_again():
    with Cluster(3) as (victim, other, _):
        create(other, "events")
        fill(other, SMALL, "events")
        await_agreement(victim, "events")
        victim.stop()
        for folder in "log", "state", "journal", "replicas":
            shutil.rmtree(victim.data_dir / folder)
        with under_writes(other, victim, "default", "events"):
            victim.start()
            await_log(victim, "this node is repaired")
        check_readable(victim, SMALL, "events")


# ---- Old images


def test_images_of_different_ages_can_be_recovered():
    with Cluster(3) as cluster:
        for age, node in enumerate(cluster.nodes):
            for number in range(10):
                wait_for("a put", lambda at=node, key=f"{age}/{number}": request(at, "PUT", f"/kv/{key}", "v")[0] < 300)
            index = node.status()["commit_index"]
            wait_for("its knowledge of the others", lambda at=node, index=index: sum(
                isinstance(held, int) and held >= index
                for held in json.loads((at.data_dir / "acknowledged.json").read_text()).values()) == 2)
            node.stop()
            shutil.copytree(node.data_dir, node.data_dir.with_suffix(".image"), ignore=shutil.ignore_patterns("ballast"))
            node.restart()
        for node in cluster.nodes:
            node.kill()
            shutil.rmtree(node.data_dir)
            node.data_dir.with_suffix(".image").rename(node.data_dir)
        for node in reversed(cluster.nodes):
            node.start()
        newest = cluster[2]
        wait_for("the recovery", lambda: request(newest, "POST", "/cluster/recover", {})[0] == 200)
        wait_for("a put", lambda: request(newest, "PUT", "/kv/later", "v")[0] < 300)
        equal(ok(newest, "GET", "/kv/2/9?raw"), b"v")
