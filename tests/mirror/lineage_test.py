"""Goal: with three sites and after restores, one primary remains, and every lost write is in a file.

Method: real clusters.  tests/sim/mirror/lineage.cpp tries the same decisions in random schedules.
"""
import json
import re
import shutil
from pathlib import Path

from harness import Cluster, equal, wait_for
from mirrors import (Mirror, await_copy, await_equal, client, compact, copy_once, create, keys, mirror, ok, put, refusal,
                     rolled_back, status, urls)
from refusals_test import refused


def promote(cluster, *flags):
    mirror("promote", None, cluster, "--yes", *flags)


def keys_in(file):
    return [json.loads(line)["key"] for line in file.read_text().splitlines()] if file.exists() else []


def rejoin(primary, former, *flags):
    """Returns the keys of the lost puts and deletions."""
    mirror("rejoin", primary, former, f"--output={former.dir}/lost", *flags)
    return keys_in(former.dir / "lost"), keys_in(former.dir / "lost.deleted")


def await_role(cluster, role):
    wait_for(f"the role {role}", lambda: status(cluster)["role"] == role)


def check_copies(primary, standby):
    with Mirror(primary, standby):
        await_equal(primary, standby)


def save(cluster, *flags):
    client(cluster[0], "snapshot", "save", file := cluster.dir / "snapshot", *flags)
    return file


def restore(cluster, file):
    cluster[0].kill()
    shutil.rmtree(cluster[0].data_dir)
    client(cluster[0], "snapshot", "restore", file, "--data-dir", cluster[0].data_dir)
    cluster[0].restart()


def test_the_mirrors_of_a_chain_stop_the_old_primary():
    with Cluster() as a, Cluster() as b, Cluster() as c:
        put(a, "everywhere")
        copy_once(a, b)
        copy_once(b, c)
        put(a, "in-b")
        copy_once(a, b)
        put(a, "in-a")
        a[0].kill()
        promote(c)
        with Mirror(a, b), Mirror(b, c):
            a[0].restart()
            await_role(a, "fenced")
        equal(status(a)["peer"]["address"], urls(c))
        refused("exchange --from and --to", "rejoin", a, c, f"--output={a.dir}/lost")
        output = mirror("rejoin", c, a, "--also", urls(b), f"--output={a.dir}/lost")
        equal([keys_in(Path(name)) for name in re.findall(f"--server '{urls(c)}' --keyspace default import '(.*)'", output)], [["in-b"], ["in-a", "in-b"]])
        refused("this mirror is not needed", "run", a, b)
        for standby in a, b:
            check_copies(c, standby)


def miss_a_drill(a, b, c):
    put(a, "deleted")
    copy_once(a, b)
    copy_once(a, c)
    mirror("switch", a, b)
    put(b, "drill")
    mirror("switch", b, a)
    ok(a[0], "DELETE", "/kv/deleted")
    promote(c)
    put(c, "new")
    with Mirror(a, c, "--force"):
        await_role(a, "fenced")


def test_a_standby_that_missed_a_drill_takes_over():
    with Cluster() as a, Cluster() as b, Cluster() as c:
        miss_a_drill(a, b, c)
        equal(rejoin(c, a), (["drill"], ["deleted"]))
        with Mirror(a, c):
            await_equal(c, a)
        refused("after revision 2", "run", a, b)
        equal(rejoin(a, b), (["drill"], []))
        check_copies(a, b)


def test_the_operator_prefers_the_site_of_the_drill():
    with Cluster() as a, Cluster() as b, Cluster() as c:
        miss_a_drill(a, b, c)
        refused("exchange --from and --to", "rejoin", a, c, f"--output={c.dir}/lost")
        equal(rejoin(a, c, "--force"), (["new"], []))
        assert put(a, "later")["revision"] > status(c)["head"]["revision"]
        for standby in b, c:
            check_copies(a, standby)


def test_a_restore_and_two_promotions_issue_other_revisions():
    with Cluster() as a, Cluster() as b, Cluster() as c:
        put(a, "deleted")
        copy_once(a, b)
        copy_once(a, c)
        restore(a, save(a))
        promote(b)
        promote(c)
        stale, *others = (put(site, "k")["revision"] for site in (a, b, c))
        equal(refusal(b[0], "PUT", "/kv/k", "stale", {"If-Match": f'"{stale}"'})[0], 412)
        assert others[0] != others[1]
        for rival in a, c:
            refused("choose one", "run", rival, b, "--force")
            equal(status(rival)["role"], "primary")
        assert "restore to this cluster after revision 2" in mirror("status", None, a)
        ok(b[0], "DELETE", "/kv/deleted")
        equal(rejoin(a, b, "--also", urls(c)), (["k"], ["deleted"]))
        for standby in b, c:
            check_copies(a, standby)


def test_a_restored_keyspace_knows_its_origin_and_stops_no_primary():
    with Cluster() as site:
        create(site[0], "old", replicas=1)
        ok(site[0], "PUT", "/keyspaces/old/kv/saved", "v")
        client(site[0], "snapshot", "restore", save(site, "--keyspace=old"), "--data-dir", site[0].data_dir,
               "--as-keyspace=new")
        client(site[0], "keyspace", "create", "new", "--restore-on", site[0].name)
        flags = "--from-keyspace=new", "--to-keyspace=old"
        assert "mirror rejoin" in mirror("run", site, site, *flags, code=5)
        ok(site[0], "PUT", "/keyspaces/old/kv/later", "v")
        assert "--keyspace new import" in mirror("rejoin", site, site, f"--output={site.dir}/lost", *flags)
        equal(keys_in(site.dir / "lost"), ["later"])


def test_a_second_standby_moves_unless_it_is_ahead():
    with Cluster() as a, Cluster() as b, Cluster() as c, Cluster() as d:
        old = put(a, "k")["revision"]
        for standby in b, c, d:
            copy_once(a, standby)
        mirror("switch", a, b)
        with Mirror(b, c) as running:
            running.await_log("copying changes")
        ok(c[0], "GET", f"/watch?prefix=&from_revision={old}&wait=1s")
        put(b, "ahead")
        copy_once(b, c)
        promote(d)
        refused("run 'mirror rejoin'", "run", d, c)
        check_copies(d, a)
        equal(rejoin(d, c), (["ahead"], []))
        promote(c)  # before its base has arrived
        equal(keys(c), ["ahead", "k"])
        with Mirror(d, c):
            await_role(d, "fenced")


def test_a_replaced_standby_does_not_wipe_its_own():
    with Cluster() as a, Cluster() as b, Cluster() as c, Cluster() as other:
        put(a, "k")
        copy_once(a, b)
        copy_once(b, c)
        for _ in range(3):
            compact(other)
        refused("no history in common", "rejoin", other, b, f"--output={b.dir}/lost")
        equal(rejoin(other, b, "--force"), (["k"], []))
        copy_once(other, b)
        refused("lacks", "run", b, c)
        with Mirror(b, c, "--force"):
            await_copy(b, c)


def test_a_primary_from_old_disks_rejoins():
    with Cluster() as a, Cluster() as b:
        put(a, "shared")
        with rolled_back(a[0]):
            put(a, "undone")
            copy_once(a, b)
            promote(b)
        put(a, "same-revision")
        equal(rejoin(b, a), (["same-revision"], []))
        check_copies(b, a)


def test_old_disks_that_no_lineage_shows():
    for compacts in False, True:
        with Cluster() as a, Cluster() as b, Cluster() as c:
            with rolled_back(a[0]):
                put(a, "undone")
                copy_once(a, b)
                copy_once(b, c)
                promote(c)
            put(a, "same-revision")
            if compacts:
                compact(a)
                compact(a)
                equal((rejoin(c, a)[0], keys_in(a.dir / "lost.older")), (["compacted"], ["same-revision"]))
            else:
                equal(rejoin(c, a), (["same-revision"], []))


def test_a_rival_has_deleted_one_key_and_expired_another():
    with Cluster() as a, Cluster() as b, Cluster() as c:
        put(a, "token?ttl=24h")
        put(a, "expires")
        for standby in b, c:
            copy_once(a, standby)
            promote(standby)
        ok(c[0], "DELETE", "/kv/token")
        put(c, "expires?ttl=100ms")
        wait_for("the expiry", lambda: not keys(c))
        equal(rejoin(b, c), ([], ["token"]))


def test_a_detached_copy_disturbs_its_source_only_by_force():
    with Cluster() as a, Cluster() as b:
        put(a, "k")
        copy_once(a, b)
        promote(b, "--detach")
        put(b, "drill")
        for sides in (a, b), (b, a):
            refused("detached copy", "rejoin", *sides, f"--output={a.dir}/lost")
        equal([put(a, "k")["revision"] for _ in range(2)], [3, 4])
        equal((rejoin(a, b), status(a)["epoch"]), ((["drill"], []), 0))


def test_a_copy_of_a_prefix_follows_its_rejoined_source():
    with Cluster() as a, Cluster() as b, Cluster() as part, Cluster() as ahead:
        copy_once(a, b)
        put(a, "elsewhere")
        copy_once(a, part, "--prefix=p")
        copy_once(a, ahead, "--prefix=e")
        promote(b)
        rejoin(b, a)
        copy_once(b, a)
        refused("lacks", "run", a, ahead, "--prefix=e")
        copy_once(a, part, "--prefix=p")


def test_lost_deletions_are_imported():
    with Cluster() as a, Cluster() as b:
        for key in "deleted", "%FF", "twice", "kept":
            put(a, key)
        copy_once(a, b)
        promote(b)
        for site, key in (a, "deleted"), (a, "%FF"), (a, "twice"), (b, "twice"):
            ok(site[0], "DELETE", "/kv/" + key)
        put(a, "kept", "lost")
        mirror("rejoin", b, a, f"--output={a.dir}/lost")
        puts, deletions = a.dir / "lost", a.dir / "lost.deleted"
        assert "pass --delete" in client(b[0], "import", deletions, code=5)
        assert "has a value" in client(b[0], "import", "--delete", puts, code=5)
        assert "2 keys would be deleted" in client(b[0], "import", "--delete", "--dry-run", deletions)
        assert "2 keys deleted" in client(b[0], "import", "--delete", deletions)
        equal(keys(b), ["kept"])
