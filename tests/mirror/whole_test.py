"""Goal: without --keyspace, every command of a mirror covers all keyspaces, or fails and names them.

Method: real clusters at their defaults.  whole_switch_test.py has the switches under load.
"""
import json
import time
import urllib.request
from pathlib import Path

from harness import Cluster, basic, equal, free_port, wait_for
from harness.keyspaces import secure_alone
from mirrors import (Mirror, as_root, await_copy, await_whole_copy, client, copy_once, create, keys, listed, mirror, ok,
                     refusal, request, rolled_back, status, turn_auth_on)
from switch_test import crash_a_switch, proxy
from workload import in_background

FAST_LOGINS = {"auth.hash_cost": 1}
STANDBY = (409, "standby")


def put(cluster, keyspace, key="k"):
    return ok(cluster[0], "PUT", f"/keyspaces/{keyspace}/kv/{key}", "v")


def create_with_key(cluster, *names):
    for name in names:
        create(cluster[0], name)
        put(cluster, name)


def copy_all_once(source, standby, *flags):
    with Mirror(source, standby, *flags):
        await_whole_copy(source, standby)


def roles(cluster):
    return {name: status(cluster, name)["role"] for name in listed(cluster)}


def saved_keys(file):
    return [line["key"] for line in map(json.loads, file.read_text().splitlines()) if "key" in line]


def standby_check(cluster):
    return request(cluster[0], "GET", "/health")[2]["checks"].get("standby", {}).get("message", "")


def test_a_switch_takes_every_keyspace():
    with Cluster() as east, Cluster() as west, Mirror(east, west) as running:
        create_with_key(east, "orders")
        await_whole_copy(east, west)
        assert "equal in all 2 keyspaces: 1 key" in mirror("verify", east, west)
        assert "includes the keyspace 'orders'" in mirror("switch", east, west)
        equal(keys(west, "orders"), ["k"])
        equal(refusal(east[0], "PUT", "/keyspaces/orders/kv/late", "v"), STANDBY)
        put(west, "orders", "new")
        create_with_key(west, "jobs")
        await_whole_copy(west, east)
        mirror("switch", west, east)
        equal((keys(east, "orders"), keys(east, "jobs"), running.bases()), (["k", "new"], ["k"], 3))
        equal(set(roles(west).values()), {"standby"})


def test_keyspaces_and_their_settings_follow():
    port = free_port()
    with Cluster() as east, Cluster(3) as west, Mirror(east, west, f"--metrics=127.0.0.1:{port}"):
        create(east[0], "orders", keys_max=7, history_keep="until_compacted")
        create_with_key(east, "jobs", "gone")
        await_whole_copy(east, west)
        copy = listed(west)["orders"]
        equal((copy["keys_max"], copy["history_keep"], len(copy["replicas"])), (7, "until_compacted", 3))
        ok(east[0], "PUT", "/keyspaces/orders", {"keys_max": 0, "history_keep": "recent", "history_keep_ms": 5000})
        for name in "gone", "jobs":
            ok(east[0], "DELETE", "/keyspaces/" + name)
        create(east[0], "jobs")
        await_whole_copy(east, west)
        copy = listed(west)["orders"]
        equal((copy["keys_max"], copy["history_keep_ms"], keys(west, "jobs")), (0, 5000, []))
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as metrics:
            assert b'kvstore_mirror_lag_seconds{keyspace="orders"}' in metrics.read()


def test_only_the_mirror_changes_the_keyspaces_of_a_standby():
    with Cluster() as east, Cluster(2) as west:
        create_with_key(east, "orders")
        copy_all_once(east, west)
        equal(refusal(west[0], "POST", "/keyspaces", {"name": "own"}), STANDBY)
        equal(refusal(west[0], "PUT", "/keyspaces/orders", {"keys_max": 1}), STANDBY)
        equal(refusal(west[0], "DELETE", "/keyspaces/orders"), STANDBY)
        home = status(west)
        step = {"version": home["version"], "catalog_version": home["catalog_version"] - 1, "name": "orders"}
        equal(refusal(west[0], "POST", "/mirror/keyspace", step), (409, "mirror_changed"))
        step |= {"catalog_version": status(west)["catalog_version"], "name": "none"}
        equal(refusal(west[0], "POST", "/mirror/keyspace", step), (404, "keyspace_not_found"))
        step = {"version": 0, "catalog_version": status(east)["catalog_version"], "name": "orders"}
        equal(refusal(east[0], "POST", "/mirror/keyspace", step), (409, "mirror_changed"))
        ok(west[0], "PUT", "/keyspaces/orders", {"replicas": 1})


def test_a_new_copy_never_accepts_a_write():
    with Cluster() as east, Cluster() as west:
        copy_all_once(east, west)
        step = {"version": status(west)["version"], "catalog_version": 0, "name": "new", "origin": "elsewhere"}
        ok(west[0], "POST", "/mirror/keyspace", step)
        for _ in range(2):
            equal(status(west, "new")["role"], "copying")
            equal(request(west[0], "PUT", "/keyspaces/new/kv/k", "v")[0], 503)
            west[0].restart()
        assert "--without new" in mirror("promote", None, west, "--yes", code=5)


def test_nothing_succeeds_while_a_keyspace_is_missing():
    with Cluster() as east, Cluster() as west:
        copy_all_once(east, west)
        create_with_key(east, "orders")
        assert "only the source has the keyspace 'orders'" in mirror("verify", east, west, code=1)
        assert "no complete copy of the keyspace 'orders'" in mirror("switch", east, west, code=5)
        assert "no complete copy of the keyspace 'orders'" in mirror("status", None, west, code=1)
        assert "--without orders" in mirror("promote", None, west, "--yes", code=5)
        equal(set(roles(east).values()), {"primary"})


def test_a_keyspace_without_a_leader_is_left_out_and_promoted_later():
    with Cluster() as east, Cluster(3) as west:
        create_with_key(east, "orders", "jobs")
        copy_all_once(east, west)
        client(west[0], "keyspace", "update", "jobs", "--replicas=1", "--wait")
        [host] = [node for node in west.nodes if node.name == listed(west)["jobs"]["replicas"][0]["node_id"]]
        host.kill()
        assert "--without jobs" in mirror("promote", None, west, "--yes", code=5)
        assert "includes the keyspace 'orders'" in mirror("promote", None, west, "--yes", "--without=jobs")
        host.restart()
        wait_for("the health check", lambda: "'jobs' has another role" in
                 request(host, "GET", "/health")[2]["checks"].get("standby", {}).get("message", ""))
        put(east, "jobs", "late")
        with Mirror(east, west):
            wait_for("the fences", lambda: set(roles(east).values()) == {"fenced"})
            wait_for("the last write", lambda: ok(host, "GET", "/keyspaces/jobs/mirror")["head"]["revision"] == 3)
            assert "promote it first" in mirror("rejoin", west, east, f"--output={east.dir}/lost", code=5)
            mirror("promote", None, west, "--yes")
        equal(len(ok(host, "GET", "/keyspaces/jobs/kv")["items"]), 2)


def test_a_disaster():
    with Cluster() as east, Cluster() as west:
        create_with_key(east, "orders", "jobs", "again", "gone")
        copy_all_once(east, west)
        for name in "again", "gone":
            ok(east[0], "DELETE", "/keyspaces/" + name)
        ok(east[0], "PUT", "/keyspaces/jobs", {"keys_max": 9})
        create_with_key(east, "late", "again")
        for name in listed(east):
            put(east, name, "lost")
        ok(east[0], "DELETE", "/keyspaces/jobs/kv/k")
        east[0].kill()

        assert "--without names 'jbos'" in mirror("promote", None, west, "--yes", "--without=jbos", code=5)
        assert "take over together" in mirror("promote", None, west, "--yes", "--keyspace=jobs", code=5)
        mirror("promote", None, west, "--yes")
        equal(set(roles(west).values()), {"primary"})
        create_with_key(west, "new")
        east[0].restart()
        with Mirror(east, west):
            wait_for("the fences", lambda: set(roles(east).values()) == {"fenced"})
            equal(refusal(east[0], "POST", "/keyspaces", {"name": "own"}), STANDBY)
            assert "rejoin together" in mirror("rejoin", west, east, f"--output={east.dir}", "--keyspace=jobs", code=5)
            output = mirror("rejoin", west, east, f"--output={east.dir}/lost")
            await_whole_copy(west, east)
            mirror("verify", west, east)
        folder = east.dir / "lost.keyspaces"
        for file in east.dir / "lost", folder / "orders.ndjson", folder / "jobs.ndjson":
            equal(saved_keys(file), ["lost"])
        equal(saved_keys(folder / "jobs.ndjson.deleted"), ["k"])
        for part in (f"--keyspace orders import '{folder}/orders.ndjson'", "'gone' was deleted", '"keys_max":9',
                     "create late --restore-on", "create again-lost --restore-on"):
            assert part in output, (part, output)
        for name in "late", "again":
            client(west[0], "snapshot", "restore", folder / f"{name}.snapshot", "--data-dir", west[0].data_dir,
                   "--as-keyspace", "saved-" + name)
            create(west[0], "saved-" + name, restore_on=west[0].name)
            equal(keys(west, "saved-" + name), ["k", "lost"])


def test_a_rejoin_into_a_directory_can_choose_the_old_primary():
    with Cluster() as east, Cluster() as west:
        create_with_key(east, "orders")
        copy_all_once(east, west)
        create_with_key(east, "late")
        mirror("promote", None, west, "--yes")
        put(west, "orders", "lost")
        with Mirror(east, west):
            wait_for("the fences", lambda: set(roles(east).values()) == {"fenced"})
            mirror("rejoin", east, west, "--force", f"--output={west.dir}")
            await_whole_copy(east, west)
        equal((set(roles(east).values()), saved_keys(west.dir / "orders.ndjson")), ({"primary"}, ["lost"]))


def test_a_keyspace_that_the_source_never_deleted_stays():
    with Cluster() as east, Cluster() as west:
        with rolled_back(east[0]):
            create_with_key(east, "orders")
            copy_all_once(east, west)
        # The catalog passes its old version, and the namesake gets the group that 'orders' had.
        create(east[0], "orders")
        ok(east[0], "DELETE", "/keyspaces/orders")
        with Mirror(east, west) as running:
            running.await_log("'mirror rejoin' saves and deletes")
            equal(keys(west, "orders"), ["k"])
            assert "orders.snapshot" in mirror("rejoin", east, west, f"--output={west.dir}")
            await_whole_copy(east, west)


def test_the_second_standby_keeps_what_the_promoted_one_lacks():
    with Cluster() as east, Cluster() as west, Cluster() as north:
        copy_all_once(east, west)
        create_with_key(east, "orders")
        copy_all_once(east, north)
        mirror("promote", None, west, "--yes")
        create_with_key(west, "orders")
        put(west, "orders", "ahead")
        with Mirror(west, north) as running:
            running.await_log("'mirror rejoin' saves and deletes")
            assert "another mirror" in mirror("run", west, north, "--force", code=5)
            equal(keys(north, "orders"), ["k"])


def test_force_replaces_only_the_keyspaces_that_the_source_is_ahead_of():
    with Cluster() as east, Cluster() as west, Cluster() as other:
        create_with_key(east, "absent", "behind", "ahead")
        copy_all_once(east, west)
        create(other[0], "behind")
        create_with_key(other, "ahead")
        put(other, "ahead", "new")
        with Mirror(other, west, "--force") as running:
            running.await_log("deleted the copy of the keyspace 'ahead'")
            running.await_log("'absent' and 'behind', which are not copied")
            running.await_log("keyspace 'ahead': copying changes")
        equal([keys(west, name) for name in ("absent", "behind", "ahead")], [["k"], ["k"], ["k", "new"]])


def test_a_deletion_passes_down_a_chain():
    with Cluster() as east, Cluster() as west, Cluster() as north:
        create_with_key(east, "orders")
        with Mirror(east, west):
            await_whole_copy(east, west)
            with Mirror(west, north):
                await_whole_copy(east, north)
                ok(east[0], "DELETE", "/keyspaces/orders")
                wait_for("the deletion", lambda: list(listed(north)) == ["default"])


def test_an_old_primary_with_keyspaces_without_a_quorum_rejoins():
    with Cluster(3) as east, Cluster() as west:
        for name in "orders", "jobs":
            create(east[0], name, nodes=[east[1].name, east[2].name])
            ok(east[1], "PUT", f"/keyspaces/{name}/kv/k", "v")
        with Mirror(east, west):
            wait_for("the copies", lambda: len(listed(west)) == 3 and
                     all(status(west, name)["head"]["revision"] == 2 for name in ("orders", "jobs")))
        ok(east[1], "PUT", "/keyspaces/orders/kv/lost", "v")
        east[2].kill()
        mirror("promote", None, west, "--yes")
        with Mirror(east, west):
            wait_for("the fence", lambda: status(east)["role"] == "fenced")
            client(east[0], "member", "remove", east[2].name, "--force")
            assert "'keyspace recover'" in mirror("rejoin", west, east, f"--output={east.dir}", "--timeout=1s", code=3)
            client(east[0], "keyspace", "delete", "jobs", "--force")
            client(east[0], "keyspace", "recover", "orders", "--force")
            wait_for("the fence of the new group", lambda: status(east, "orders")["role"] == "fenced")
            put(west, "orders", "new")
            mirror("rejoin", west, east, f"--output={east.dir}")
            wait_for("the new copy", lambda: "jobs" in listed(east))
        equal((saved_keys(east.dir / "orders.ndjson"), set(roles(west).values())), (["lost"], {"primary"}))


def test_a_whole_pair_can_become_one_of_only_default():
    with Cluster() as east, Cluster() as west:
        put(east, "default")
        copy_all_once(east, west)
        with Mirror(east, west, "--keyspace=default", "--force") as running:
            running.await_log("copying changes")
            create_with_key(west, "own")
            mirror("switch", east, west, "--keyspace=default")


def test_a_recovered_keyspace_is_not_taken_for_a_deleted_one():
    with Cluster(2) as east, Cluster() as west, Mirror(east, west) as running:
        create(east[0], "orders", nodes=[east[1].name])
        ok(east[1], "PUT", "/keyspaces/orders/kv/k", "v")
        client(east[0], "--keyspace=orders", "snapshot", "save", east.dir / "file")
        ok(east[1], "PUT", "/keyspaces/orders/kv/lost", "v")
        wait_for("the copy", lambda: "orders" in listed(west) and status(west, "orders")["head"]["revision"] == 3)
        east[1].kill()
        for folder in east[1].data_dir.glob("replicas/orders.*"):
            folder.rename(east.dir / "gone")
        east[1].restart()
        client(east[0], "snapshot", "restore", east.dir / "file", "--data-dir", east[0].data_dir, "--as-keyspace=orders")
        wait_for("the recovery", lambda: request(east[0], "POST", "/cluster/recover-keyspace",
                                                 {"name": "orders", "restore_on": east[0].name})[0] == 200)
        running.await_log("run 'mirror rejoin'")
        equal(keys(west, "orders"), ["k", "lost"])
        mirror("rejoin", east, west, f"--output={west.dir}")
        await_whole_copy(east, west)
        equal((saved_keys(west.dir / "orders.ndjson"), keys(west, "orders")), (["lost"], ["k"]))


def test_a_target_with_its_own_keyspaces_is_refused():
    with Cluster() as east, Cluster() as west:
        create_with_key(east, "orders")
        create_with_key(west, "own")
        assert "the keyspace 'own'" in mirror("run", east, west, "--force", code=5)
        copy_once(east, west, "--keyspace=default")
        assert "only 'default' is copied" in mirror("status", None, west)
        with Mirror(east, west) as running:
            running.await_log("only 'default' is copied")
            wait_for("the health check", lambda: "lacks the keyspaces orders" in standby_check(west))
            assert "lacks the keyspace 'orders'" in mirror("status", None, west, code=1)
            assert "'orders'" in mirror("switch", east, west, code=5)
            ok(west[0], "DELETE", "/keyspaces/own")
            await_whole_copy(east, west)
            wait_for("the health check", lambda: not standby_check(west))


def test_mirrors_of_single_keyspaces_become_one():
    with Cluster() as east, Cluster() as west:
        create_with_key(east, "orders")
        create(west[0], "orders")
        copy_once(east, west, "--keyspace=default")
        with Mirror(east, west, "--keyspace=orders"):
            await_copy(east, west, "orders", source_keyspace="orders")
            assert "keyspace 'orders': Both sides are equal" in mirror("verify", east, west, "--keyspace=orders")
            assert "pass --keyspace" in mirror("promote", None, west, "--yes", code=5)
        with Mirror(east, west) as running:
            put(east, "orders", "later")
            await_whole_copy(east, west)
            equal(running.bases(), 0)
            assert "switch together" in mirror("switch", east, west, "--keyspace=orders", code=5)


def test_a_killed_switch_is_finished_after_the_keyspaces_have_changed():
    with Cluster() as east, Cluster() as west:
        create_with_key(east, "orders", "gone")
        copy_all_once(east, west)
        assert crash_a_switch(east, west, ("promote", "after"))
        equal(roles(west), {"default": "primary", "gone": "standby", "orders": "standby"})
        assert "unlike the keyspaces 'gone' and 'orders'" in mirror("status", None, west, code=1)
        ok(west[0], "DELETE", "/keyspaces/gone")
        create_with_key(west, "new")
        mirror("switch", east, west)
        with Mirror(east, west):
            await_whole_copy(west, east)
        equal(roles(west), {"default": "primary", "new": "primary", "orders": "primary"})


def test_a_switch_with_other_addresses_does_not_fight_the_mirror():
    with Cluster() as east, Cluster() as west, Mirror(east, west):
        create_with_key(east, "orders")
        await_whole_copy(east, west)
        verbs = []
        with (proxy(east[0], lambda *point: False) as source,
              proxy(west[0], lambda verb, when: verbs.append(verb)) as target):
            mirror("switch", source, target)
        assert "follow" not in verbs, verbs


def test_a_switch_stops_a_catalog_that_always_changes():
    def create_one(number):
        request(east[0], "POST", "/keyspaces", {"name": f"new{number}"})
        request(east[0], "DELETE", f"/keyspaces/new{number - 3}")

    def delay(*point):
        time.sleep(0.1)
        return False

    with Cluster() as east, Cluster() as west, Mirror(east, west):
        create_with_key(east, "orders")
        await_whole_copy(east, west)
        with in_background(create_one), proxy(west[0], delay) as target:
            mirror("switch", east, target)
        equal(roles(west), dict.fromkeys(listed(east), "primary"))


def test_a_mirror_without_a_login_closes_all_keyspaces():
    with Cluster(settings=FAST_LOGINS) as east, Cluster(settings=FAST_LOGINS) as west:
        create_with_key(east, "orders")
        copy_all_once(east, west)
        turn_auth_on(east)
        output = mirror("run", east, west, f"--keep-dir={west.dir}/kept", code=6)
        for name in "default", "orders":
            equal(request(west[0], "GET", f"/keyspaces/{name}/kv/k")[0], 401)
        login = output[output.index("--to-user root"):].split()[:4]
        west.use(authorization=basic("root", Path(login[-1]).read_text()))
        ok(east[0], "PUT", "/auth/users/ann", {"password": "hers", "roles": ["root"]})
        put(east, "orders", "later")
        copy_all_once(east, west, "--allow-open-raft-port", *as_root(east, "from", "secret"), *login)
        ok(west[0].using(authorization=basic("ann", "hers")), "GET", "/keyspaces/orders/kv/later")


def test_a_mirror_with_its_old_options_closes_the_new_standby():
    with Cluster(settings=FAST_LOGINS) as east, Cluster(settings=FAST_LOGINS) as west:
        copy_all_once(east, west)
        mirror("switch", east, west)
        turn_auth_on(west)
        assert "--from-user root" in mirror("run", east, west, f"--keep-dir={west.dir}/kept", code=6)
        equal(request(east[0], "GET", "/kv/k")[0], 401)


def test_the_copy_of_a_keyspace_that_is_secured_alone_is_closed():
    with Cluster(settings=FAST_LOGINS) as east, Cluster(settings=FAST_LOGINS) as west:
        create_with_key(east, "team", "open")
        with Mirror(east, west, f"--keep-dir={west.dir}/kept") as running:
            await_whole_copy(east, west)
            secure_alone(east[0], "team", "secret")
            running.await_log("a mirror of its own")
            equal([request(west[0], "GET", f"/keyspaces/{name}/kv/k")[0] for name in ("team", "open")], [401, 200])


def test_a_revoked_user_sees_no_later_write_on_the_standby():
    with Cluster(settings=FAST_LOGINS) as east, Cluster(settings=FAST_LOGINS) as west:
        turn_auth_on(east)
        create(east[0], "orders")
        flags = "--allow-open-raft-port", *as_root(east, "from", "secret"), *as_root(west, "to", "secret")
        west.use(authorization=basic("root", "secret"))
        with Mirror(east, west, *flags) as running:
            running.await_log("keyspace 'orders': copying changes")
            for number in range(10):
                key = ok(east[0], "POST", "/auth/keys", {})
                reader, path = west[0].using(authorization="Bearer " + key["key"]), f"/keyspaces/orders/kv/{number}"
                wait_for("the key", lambda reader=reader, path=path: request(reader, "GET", path)[0] == 404)
                ok(east[0], "DELETE", f"/auth/keys/{key['id']}")
                put(east, "orders", number)
                while (code := request(reader, "GET", path)[0]) in (404, 503):
                    pass
                equal(code, 401)
            mirror("switch", east, west, *flags[1:])
            equal(request(reader, "GET", path)[0], 401)
