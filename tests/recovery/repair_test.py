"""Goal: damage is found without a client's read, and repaired only where that is safe.

Method: flips bits in the files of real servers.  Only the interval of the verification is shortened.
"""
import concurrent.futures
import contextlib
import os
import shutil
import sqlite3
import time

from damage import await_health, await_log, damage, files_of, repairing_cluster, under_writes
from harness import MIB, TIMEOUT, VERIFIES_OFTEN, Cluster, equal, wait_for
from harness.api import ok, request, turn_auth_on
from harness.keyspaces import add_host, await_agreement, create, encrypted_node, folders
from harness.programs import refused_start, run_client

VALUE = os.urandom(MIB // 2)
PIECE = VALUE[1000:1064]


def fill(node, name):
    """The value is not in the first part of a pass."""
    for key in "abc":
        ok(node, "PUT", f"/keyspaces/{name}/kv/{key}", os.urandom(MIB // 2))
    ok(node, "PUT", f"/keyspaces/{name}/kv/cold", VALUE)


def status_of(node):
    return ok(node, "GET", "/keyspaces/events/cluster/status")


def take_leadership(node):
    request(node, "POST", "/keyspaces/events/cluster/leader", {"node_id": node.name})


def await_status(node, text):
    wait_for(f"the status '{text}'", lambda: text in str(run_client(node, "cluster-status")))


@contextlib.contextmanager
def mended(node):
    before = node.log().count("the damage is gone")
    yield
    await_log(node, "the damage is gone", before + 1)


def lose_state(node, folder):
    shutil.rmtree(*node.data_dir.glob(folder + "state"), ignore_errors=True)


def stop_the_last_copy(node):
    node.stop()
    lose_state(node, "replicas/*/")
    node.restart()


@contextlib.contextmanager
def rebuilt(node, name):
    [old] = node.data_dir.glob(f"replicas/{name}.*")
    yield
    await_log(node, f"deleted {old}")


def change_unnoticed(node, key):
    """Deletes a row, so that all checksums stay right."""
    [path] = node.data_dir.glob("replicas/events.*/state/*/state.db")
    with contextlib.closing(sqlite3.connect(path)) as database, database:
        equal(database.execute("DELETE FROM kv WHERE key = ?", [key]).rowcount, 1)


def test_a_value_a_log_and_a_table_of_a_keyspace():
    with repairing_cluster() as cluster:
        first, second, third = cluster.nodes
        create(first, "events")
        fill(first, "events")
        # No lookup brings the block in the middle into LevelDB's cache.
        small = [os.urandom(100) for _ in range(200)]
        for number, value in enumerate(small):
            ok(first, "PUT", f"/keyspaces/events/kv/small/{number:03}", value)
        with under_writes(first, third, "default", "events"):
            with mended(first):
                damage(first, "replicas/*/state/*/*.val", PIECE)
            with mended(second):
                damage(second, "replicas/*/log/*/*.log", PIECE)
            third.restart()  # LevelDB writes a table
            with mended(third):
                damage(third, "replicas/*/state/*/*.ldb", small[100][50:66])
        for node in cluster.nodes:
            equal(ok(node, "GET", "/keyspaces/events/kv/cold?raw"), VALUE)
            equal(folders(node), ["events"])
            assert node.metric("kvstore_damage_timestamp_seconds") > 0
            wait_for("a pass", lambda node=node: node.status()["verified_time_ms"])


def test_a_keyspace_is_replaced_once_a_day():
    with Cluster(3) as (first, second, _):
        create(first, "events")
        with under_writes(second, first, "events"), rebuilt(first, "events"):
            lose_state(first, "replicas/*/")
        lose_state(first, "replicas/*/")
        await_status(second, "damaged twice in a day")
        with rebuilt(first, "events"):
            run_client(second, "member", "rebuild", first.name)


def test_the_leader_of_default_keeps_its_other_replicas():
    with repairing_cluster() as cluster:
        victim, other = cluster.leader(), cluster.followers()[0]
        create(other, "single", nodes=[victim.name])
        fill(victim, "single")
        fill(other, "default")
        with under_writes(other, victim, "default"):
            lose_state(victim, "")
            await_log(victim, "this node is repaired")
        victim.restart()
        await_health(other)
        for name in "default", "single":
            equal(ok(victim, "GET", f"/keyspaces/{name}/kv/cold?raw"), VALUE)
        equal({"set-aside", "stand-in", "DAMAGED", "REPAIR"} & set(os.listdir(victim.data_dir)), set())

        lose_state(victim, "")
        equal(victim.wait_exit(), 1)
        assert "twice in a day" in refused_start(victim)


def test_damage_at_the_start_waits_for_a_majority():
    cluster = encrypted_node(3)
    for node in cluster.nodes:
        node.settings |= VERIFIES_OFTEN | {"auth.allow_plaintext": True}
    with cluster:
        victim, second, third = cluster.nodes
        turn_auth_on(cluster)
        create(second, "events")
        fill(victim, "default")
        third.stop()
        victim.stop()
        lose_state(victim, "")
        before = files_of(victim.data_dir / "log")
        for _ in range(2):
            victim.start()
            wait_for("the cause", lambda: b"until a majority" in victim.http("GET", "/health")[1])
            assert b'"damage"' in victim.http("GET", "/health")[1]
            victim.kill()
        assert files_of(victim.data_dir / "log") == before
        victim.start()
        third.start()
        await_log(victim, "this node is repaired")
        await_health(second)
        equal(ok(victim, "GET", "/kv/cold?raw"), VALUE)
        equal(request(victim.using(authorization=None), "GET", "/kv/cold")[0], 401)


def test_a_last_copy_that_does_not_open_stays():
    with repairing_cluster(1) as (node,):
        create(node, "events")
        fill(node, "events")
        stop_the_last_copy(node)
        await_status(node, "not a healthy majority")
        before = files_of(*node.data_dir.glob("replicas/*/log"))
        node.restart()
        await_status(node, "not a healthy majority")
        node.stop()
        lose_state(node, "")
        assert "it has no other member" in refused_start(node)
        assert files_of(*node.data_dir.glob("replicas/*/log")) == before


def test_a_damaged_last_copy_is_replaced_only_by_force():
    with repairing_cluster(1) as cluster:
        node, file = cluster[0], cluster.dir / "snapshot"
        create(node, "events")
        fill(node, "events")
        run_client(node, "--keyspace=events", "snapshot", "save", file)
        stop_the_last_copy(node)
        await_status(node, "not a healthy majority")
        run_client(node, "snapshot", "restore", file, "--data-dir", node.data_dir, "--as-keyspace=events")
        recover = ["keyspace", "recover", "events", "--restore-on", node.name]
        assert "damaged replica" in run_client(node, *recover, code=5).stderr
        run_client(node, *recover, "--force")
        equal(ok(node, "GET", "/keyspaces/events/kv/cold?raw"), VALUE)


def test_a_recovery_leaves_out_a_damaged_replica_only_by_force():
    with repairing_cluster(2) as cluster:
        node = cluster[0]
        create(node, "events")
        fill(node, "events")
        stop_the_last_copy(node)
        await_status(node, "keyspace recover events")
        recover = "keyspace", "recover", "events"
        assert "damaged replica on node1" in run_client(node, *recover, code=5).stderr
        run_client(node, *recover, "--force")
        equal(ok(cluster[1], "GET", "/keyspaces/events/kv/cold?raw"), VALUE)


def test_verify_only_reports():
    with Cluster(3, settings=VERIFIES_OFTEN | {"integrity.mode": "verify"}) as (node, other, _):
        fill(node, "default")
        damage(node, "state/*/*.val", PIECE)
        await_status(other, "integrity.mode does not allow its repair")
        ok(node, "PUT", "/kv/later", "v")
        equal(ok(other, "GET", "/kv/cold?raw"), VALUE)


def test_data_that_differs():
    with repairing_cluster(engine="sqlite") as cluster:
        first, second, third = cluster.nodes
        create(first, "events")
        fill(first, "events")
        await_agreement(first, "events")
        with rebuilt(first, "events"), under_writes(second, first, "events"):
            first.stop()
            change_unnoticed(first, b"cold")
            first.start()
            await_log(first, "differs from that of the majority")
            await_log(first, "has no replica on this node")
        equal(ok(first, "GET", "/keyspaces/events/kv/cold?raw"), VALUE)

        # Each part has a majority, but no two members are equal.
        first.stop()  # as the leader, it could continue a pass that has already compared "a"
        for node, key in (second, b"a"), (third, b"cold"):
            node.stop()
            change_unnoticed(node, key)
        for node in cluster.nodes:
            node.start()
        cluster.leader()
        first.wait_ready()
        await_status(first, "no majority agrees")
        equal(list(cluster.dir.glob("*/replicas/*/DAMAGED")), [])

        for node in cluster.nodes:
            node.stop()
            del node.settings["integrity.interval_ms"]
        for node in cluster.nodes:
            node.start()
        await_status(first, "no majority agrees")


def test_the_leader_lacks_the_first_key_of_a_part():
    with repairing_cluster(engine="sqlite") as cluster:
        node = cluster[0]
        create(node, "events")
        fill(node, "events")
        await_agreement(node, "events")
        for one in cluster.nodes:
            one.stop()
        change_unnoticed(node, b"c")
        for one in cluster.nodes:
            one.start()

        def is_outvoted_as_leader():
            take_leadership(node)
            return "differs from that of the majority" in node.log()

        wait_for("the difference", is_outvoted_as_leader)


def test_a_longer_part_of_the_leader_hides_no_difference():
    with repairing_cluster(engine="sqlite") as cluster:
        node = cluster[0]
        create(node, "events")
        for key in "a", "b", "c1", "c2", "c3", "d", "e":
            ok(node, "PUT", f"/keyspaces/events/kv/{key}", VALUE if key in "abd" else "small")
        await_agreement(node, "events")
        for one in cluster.nodes:
            one.stop()
        for one, key in zip(cluster.nodes, (b"b", b"c2", b"c3"), strict=True):
            change_unnoticed(one, key)
            one.start()

        def has_verdict_as_leader():
            take_leadership(node)
            return "differs" in node.log()

        wait_for("the verdict", has_verdict_as_leader)
        equal([one.name for one in cluster.nodes if "differs from that of the majority" in one.log()], [])


def test_a_pass_needs_a_majority_until_its_end():
    with repairing_cluster(engine="sqlite") as cluster:
        create(cluster[0], "events")
        for number in range(60):
            ok(cluster[0], "PUT", f"/keyspaces/events/kv/{number}", VALUE)

        def restart_followers():
            for node in cluster.nodes:
                if status_of(node)["node"]["role"] != "leader":
                    node.stop()
                    time.sleep(0.6)  # longer than the pause between two parts
                    node.restart()
                    await_health(node)
            return any("the verification begins again" in node.log() for node in cluster.nodes)

        wait_for("a pass that has lost both followers", restart_followers, 4 * TIMEOUT)


def test_a_copy_outvotes_no_replica():
    with repairing_cluster(engine="sqlite") as cluster:
        wrong, copy, right = cluster.nodes
        create(wrong, "events")
        fill(wrong, "events")
        await_agreement(wrong, "events")
        ok(copy, "POST", "/keyspaces/events/admin/snapshot")  # its log no longer shows where its state came from
        for node in wrong, copy:
            node.stop()
            change_unnoticed(node, b"cold")
        wrong.start()
        copy.start()
        await_status(right, "may be copies")
        await_log(wrong, "may be copies")
        equal(ok(right, "GET", "/keyspaces/events/kv/cold?raw"), VALUE)


def test_a_snapshot_during_a_pass_outvotes_no_replica():
    with Cluster(3, engine="sqlite", settings=VERIFIES_OFTEN | {"integrity.interval_ms": 6000}) as cluster:
        wrong, copy, right = cluster.nodes
        create(wrong, "events")
        ok(wrong, "PUT", "/keyspaces/events/kv/large", VALUE)  # the state has only one part
        ok(wrong, "PUT", "/keyspaces/events/kv/k", "acknowledged")
        await_agreement(wrong, "events")
        wait_for("a pass", lambda: status_of(wrong).get("verified_time_ms"))
        wrong.stop()
        change_unnoticed(wrong, b"k")
        wrong.restart()
        wait_for("the leadership", lambda: take_leadership(wrong) or status_of(wrong)["node"]["role"] == "leader")
        copy.kill()
        time.sleep(7)  # the next pass is due, and waits for the absent voter
        ok(wrong, "PUT", "/keyspaces/events/kv/missed", "v")
        ok(wrong, "POST", "/keyspaces/events/admin/snapshot")
        copy.restart()
        await_log(right, "differs")
        assert "differs from that of the majority" not in right.log()


def write_into_the_journal(node, names):
    """Returns a text in it.  Only concurrent writes get there."""
    text = os.urandom(64)

    def has_text():
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            list(pool.map(lambda name: ok(node, "PUT", f"/keyspaces/{name}/kv/k", text), names * 32))
        return any(text in path.read_bytes() for path in node.data_dir.glob("journal/*/*.log"))
    wait_for("a shared sync", has_text)
    return text


def test_the_journal_on_a_file_system_without_exchanges():
    with repairing_cluster(1) as cluster:
        node, names = cluster[0], ["events", "jobs", "locks"]
        command = node.command
        node.command = lambda: ["strace", "-fD", "--seccomp-bpf", "-o", cluster.dir / "trace", "-e", "trace=renameat2",
                                "-e", "inject=renameat2:error=EINVAL", *command()]
        node.restart()
        for name in names:
            create(node, name)
        damage(node, "journal/*/*.log", write_into_the_journal(node, names))
        await_log(node, "replacing the journal")
        text = write_into_the_journal(node, names)
        node.kill()
        node.command = command
        node.restart()
        equal(ok(node, "GET", "/keyspaces/jobs/kv/k?raw"), text)


def test_the_journal():
    with repairing_cluster(1) as cluster:
        first, second, third = cluster[0], add_host(cluster), add_host(cluster)
        names = ["events", "jobs", "locks"]
        for name in names:
            create(first, name)
        with under_writes(first, second, *names):
            damage(second, "journal/*/*.log", write_into_the_journal(second, names))
            await_log(second, "replacing the journal")
            write_into_the_journal(second, names)
            second.kill()
            second.restart()
        assert "has no replica" not in second.log()

        await_health(first)
        text = write_into_the_journal(third, names)
        third.stop()
        damage(third, "journal/*/*.log", text)
        with under_writes(first, third, *names):
            third.start()
            await_log(third, f"deleted {third.data_dir}", len(names))
        wait_for("the clean-up", lambda: not (third.data_dir / "journal.replaced").exists())
