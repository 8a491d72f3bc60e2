"""Goal: a few short drills keep all promises, and the check of each promise can fail.

Method: fixed plans.  Each negative control breaks a promise on one node, without telling the drill.
"""
import contextlib
import shutil
from unittest import mock

import actions
import applications
import credentials
import handovers
import listings
import promises
import sites
from deployment import Deployment, Stuck, urls
from execution import execute, set_up
from harness import equal, wait_for
from ledger import Ledger
from plans import draw, parse, shrink
from recovery import await_replicas, repair
from workload import in_threads, is_writable, read


def check_plan(text):
    equal(execute(parse(text)), {})


def test_seed_with_moves():
    check_plan("voters=3 learners=1 encryption=1 security=auth; "
               "drain node4; create ks3 3; restart node1; freeze node4; replace node4 node3; drain node2")


def test_seed_with_a_restore_and_a_wiped_disk():
    check_plan("voters=3 learners=1 keyspaces=0 encryption=1 security=tls; "
               "copy default ks2 node4; remove node4; create ks1 3; restart node1; wipe node1; unload default")


def test_seed_with_a_backup_and_a_damaged_file():
    check_plan("voters=3 learners=1 keyspaces=0 engines=leveldb security=tls agent=1; "
               "kill node4; damage node4 788; kill node2; drain node3; revive; rebalance")


def test_seed_with_rotting_files():
    check_plan("voters=3 keyspaces=1 engines=default,sqlite,leveldb repairs=1; rot-all; rot node2 5")


def test_seed_with_a_standby_and_applications():
    check_plan("voters=1 keyspaces=1 security=auth locks=1 watches=1 standbys=one; revoke default; switch")


def test_seed_with_a_lost_site():
    check_plan("voters=1 keyspaces=1 encryption=1 standbys=one; lose-site 1; delete ks1")


def test_seed_with_a_standby_of_a_recovered_keyspace():
    check_plan("voters=3 keyspaces=1 standbys=one; lose-majority ks1")


def test_seed_with_a_growing_cluster():
    check_plan("voters=1 keyspaces=3 replicas=0,1,5 zones=aabc; add voter; add learner; add host; repair; delete ks1")


def test_plans_replay_and_shrink():
    for seed in range(100):
        for plan in draw(seed, 12), draw(seed, 12, standbys=True):
            equal(parse(str(plan)), plan)
    plan = parse("voters=3; repair; kill node1; rebalance; revive; drain node2; repair")
    shortest = shrink(plan, lambda shorter: "kill" in str(shorter) and "drain" in str(shorter))
    equal(str(shortest), "voters=3; kill node1; drain node2")


@contextlib.contextmanager
def breaking(promise, features=""):
    """Yields a cluster and the ledger of `default`.  The body must break exactly this promise."""
    with Deployment(parse(f"voters=1 keyspaces=0 {features}").features) as cluster:
        set_up(cluster)
        equal(cluster.broken, {})
        with contextlib.suppress(Stuck):
            yield cluster, cluster.ledgers["default"]
    equal(list(cluster.broken), [promise])
    shutil.rmtree(cluster.dir)


def impatient():
    return mock.patch("deployment.RECOVERY_SECONDS", 1)


def test_finds_a_lost_write():
    with breaking(1) as (cluster, ledger):
        cluster.insist("delete", ledger.key(ledger.count - 1))
        promises.check_reads(cluster)


def test_finds_an_empty_state():
    with breaking(2) as (cluster, ledger):
        cluster.insist("delete", "--all")
        read(cluster, cluster[0], ledger, "stale")


def running(application, cluster, ledger):
    return in_threads(application, [(cluster, ledger, ["--server", urls(cluster.nodes)])])


def test_finds_a_gap_in_a_watch():
    with breaking(1) as (cluster, ledger), running(applications.watch, cluster, ledger):
        wait_for("the first event", (cluster.dir / "client1.out").read_text)
        ledger.acknowledge(0, cluster[0].kv.Put(key=b"not watched").header.revision)
        wait_for("the report", lambda: cluster.broken)


@mock.patch("applications.OUTAGE_SECONDS", float("inf"))
def test_finds_a_lost_lock():
    with breaking(3) as (cluster, ledger), running(applications.hold_lock, cluster, ledger):
        wait_for("the lock", (cluster.dir / "client1.out").read_text)
        cluster.insist("delete", "--prefix", "locks/")
        wait_for("the report", lambda: cluster.broken)


def test_finds_a_silent_status():
    with breaking(4) as (cluster, _), mock.patch("workload.NEWS_SECONDS", float("inf")):
        cluster.ledgers["absent"] = Ledger("absent")
        promises.check_status(cluster, seconds=0)


def test_finds_a_hanging_command():
    with breaking(5) as (cluster, _), mock.patch("deployment.COMMAND_SECONDS", 1):
        cluster.command("watch", "key")


def test_finds_a_failed_repair():
    with breaking(5) as (cluster, _), impatient():
        cluster.ledgers["absent"] = Ledger("absent")
        repair(cluster)


def test_finds_an_incomplete_snapshot():
    with breaking(6) as (cluster, ledger):
        file, claimed = cluster.dir / "snapshot", {ledger: ledger.count + 2}
        output = cluster.insist("snapshot", "save", file)
        promises.check_restore(cluster, "default", claimed, output, "snapshot", "restore", file)


def test_finds_a_working_revoked_key():
    with breaking(7, "security=auth") as (cluster, _):
        with mock.patch.object(cluster, "attempt"):
            credentials.revoke(cluster, "default")
        credentials.check_revoked(cluster)


def test_finds_two_primaries():
    with breaking(8, "standbys=one") as (cluster, _), sites.standbys(cluster):
        sites.stop_mirrors(cluster)
        cluster.insist("mirror", "promote", "--detach", "--yes", "--to", urls(cluster.standbys))
        equal(cluster.broken, {})
        with impatient():
            sites.await_only_primary(cluster, cluster.nodes)


def test_finds_lost_history():
    with breaking(9) as (cluster, _):
        cluster.insist("put", "key", "value")
        cluster.insist("compact")
        promises.check_history(cluster)


def test_finds_a_torn_list():
    def without_revision(page):
        return {"cursor": page["cursor"].rpartition("~")[2]}

    with breaking(10) as (cluster, _), mock.patch("listings.next_page", without_revision):
        listings.check_cursor(cluster)


def test_finds_a_short_list():
    with breaking(10) as (cluster, _):
        listings.check_client_list(cluster, "--limit=1000")


def test_finds_a_missing_replica():
    with breaking(11, "hosts=1") as (cluster, _):
        assert actions.create(cluster, "events", 2)
        cluster.insist("keyspace", "update", "events", "--replicas=1", "--wait")
        with impatient():
            await_replicas(cluster)


def test_finds_a_crowded_zone():
    with breaking(11, "hosts=2 zones=a") as (cluster, _):
        assert actions.create(cluster, "events", 2)
        spare, = (node for node in cluster.roles if node.name not in cluster.hosts("events"))
        spare.settings["zone"] = "unannounced"
        with impatient():
            await_replicas(cluster)


@contextlib.contextmanager
def breaking_sites(promise):
    """Yields a cluster with a standby, and the ledger of its second keyspace."""
    with breaking(promise, "keyspaces=1 standbys=one") as (cluster, _), sites.standbys(cluster):
        equal(cluster.broken, {})
        yield cluster, cluster.ledgers["ks1"]


def with_flag(cluster, flag):
    """Adds the flag to each of the drill's commands of the mirror."""
    command = cluster.command
    return mock.patch.object(cluster, "command", lambda *words: command(*words, *[flag] * (words[0] == "mirror")))


def test_finds_an_exited_mirror():
    with breaking_sites(5) as (cluster, _):
        cluster.mirrors[0].process.terminate()
        cluster.mirrors[0].process.wait()
        sites.check_sites(cluster)


def test_finds_a_keyspace_that_is_not_copied():
    with breaking_sites(8) as (cluster, _):
        sites.stop_mirrors(cluster)
        with cluster.background(*sites.mirror_command("run", cluster.nodes, cluster.standbys),
                                "--keyspace=default"), impatient():
            sites.check_sites(cluster)


def test_finds_a_keyspace_that_should_be_gone():
    with breaking_sites(8) as (cluster, _), impatient():
        del cluster.ledgers["ks1"]
        sites.check_sites(cluster)


def test_finds_a_lost_write_on_a_standby():
    with breaking_sites(1) as (cluster, ledger):
        cluster.insist("--keyspace=ks1", "delete", ledger.key(0))
        sites.check_sites(cluster)


def test_finds_two_writers_in_a_switch():
    with breaking_sites(12) as (cluster, _):
        sites.stop_mirrors(cluster)
        cluster.insist("mirror", "promote", "--detach", "--yes", "--to", urls(cluster.standbys))
        handovers.check_one_writer(cluster, cluster.nodes, cluster.standbys, [Ledger("ks1")])


def test_finds_a_write_that_a_switch_has_lost():
    with breaking_sites(12) as (cluster, ledger):
        cluster.insist("--keyspace=ks1", "delete", ledger.key(0))
        handovers.switch(cluster, cluster.nodes, cluster.standbys, sites.counts([ledger]))


def test_finds_an_unfenced_keyspace():
    with breaking_sites(13) as (cluster, ledger):
        sites.stop_mirrors(cluster)
        handovers.promote(cluster, cluster.standbys, {ledger: 0})
        with cluster.background(*sites.mirror_command("run", cluster.nodes, cluster.standbys), "--keyspace=default"):
            wait_for("the fence", lambda: not is_writable(cluster, cluster.ledgers["default"]))
        with impatient():
            sites.await_only_primary(cluster, cluster.standbys, promise=13)


def test_finds_an_unsaved_write():
    with breaking_sites(13) as (cluster, ledger):
        sites.stop_mirrors(cluster)
        wait_for("a write", lambda: is_writable(cluster, ledger))
        handovers.promote(cluster, cluster.standbys, {ledger: 0})
        saved = handovers.rejoin(cluster, cluster.standbys)
        handovers.check_saved(cluster, cluster.standbys, [ledger], saved)
        equal(cluster.broken, {})
        del saved[ledger.key(ledger.count - 1)]
        handovers.check_saved(cluster, cluster.standbys, [ledger], saved)


@mock.patch("handovers.KILLS_MAX", 0)
def test_finds_a_switch_that_did_nothing():
    with breaking_sites(14) as (cluster, ledger), with_flag(cluster, "--help"), impatient():
        handovers.switch(cluster, cluster.nodes, cluster.standbys, {ledger: 0})


def test_finds_a_keyspace_that_was_not_promoted():
    with breaking_sites(14) as (cluster, ledger), with_flag(cluster, "--without=ks1"), impatient():
        handovers.promote(cluster, cluster.standbys, {ledger: 0})


def test_finds_a_keyspace_that_was_not_verified():
    with breaking_sites(14) as (cluster, _), with_flag(cluster, "--keyspace=default"):
        wait_for("the comparison", lambda: sites.verify(cluster, cluster.nodes, cluster.standbys))
