"""Goal: a standby of all keyspaces keeps what may be the last copy, and never passes for complete when it is not.

Method: real clusters at their defaults.  A relay holds back the first copy of a keyspace.
"""
import contextlib
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from harness import CLIENT, Cluster, equal, wait_for
from harness.relay import Relay
from mirrors import (Mirror, await_whole_copy, client, create, keys, listed, mirror, ok, request, rolled_back, status,
                     turn_auth_on, urls)
from whole_test import FAST_LOGINS, copy_all_once, create_with_key, put, roles

from backup.agent import Agent


@contextlib.contextmanager
def holding_back(node, names):
    """Yields the address of a relay that drops the requests for a base of the keyspaces in `names`."""
    def serve(link):
        head, body = link.read_request()
        if b"/mirror/install" in head and any(name.encode() in head for name in list(names)):
            time.sleep(0.2)
        else:
            link.client.sendall(b"".join(link.exchange(head, body)))
    with Relay(node.http_port, serve) as relay:
        yield relay.address


def await_first_step(standby, name):
    wait_for("the first step", lambda: name in listed(standby) and status(standby, name)["version"] != 0)


def test_a_first_copy_is_not_taken_for_an_empty_keyspace():
    with Cluster() as east, Cluster() as west, holding_back(west[0], {"late"}) as target, Mirror(east, target):
        put(east, "default")
        await_whole_copy(east, west)
        create_with_key(east, "late")
        await_first_step(west, "late")
        save = [CLIENT, "--server", urls(west), "--timeout=1s", "snapshot", "save", west.dir / "all.snapshot"]
        done = subprocess.run(save, capture_output=True, text=True, check=False)
        assert done.returncode == 3 and "keyspace 'late'" in done.stderr, done
        assert "--without late" in mirror("promote", None, west, "--detach", "--yes", code=5)


def test_an_outdated_namesake_counts_as_missing():
    with Cluster() as east, Cluster() as west, Cluster() as north:
        create_with_key(east, "orders")
        for standby in west, north:
            copy_all_once(east, standby)
        mirror("switch", east, west)
        ok(west[0], "DELETE", "/keyspaces/orders")
        create(west[0], "orders")
        with Mirror(west, north):
            # The last report of the earlier mirror may also name it.
            wait_for("the report", lambda: "another has its name" in status(north).get("missing", ""))
            assert "lacks the keyspace 'orders'" in mirror("status", None, north, code=1)
            assert "--without orders" in mirror("promote", None, north, "--yes", code=5)


def test_a_mirror_of_only_default_is_refused():
    with Cluster() as east, Cluster() as west:
        copy_all_once(east, west)
        assert "standby of all keyspaces" in mirror("run", east, west, "--keyspace=default", code=5)


def test_deleting_what_a_promotion_has_left_out_keeps_its_copies():
    with Cluster() as east, Cluster() as west, Cluster() as north:
        create_with_key(east, "jobs")
        copy_all_once(east, west)
        with Mirror(west, north) as running:
            await_whole_copy(east, north)
            mirror("promote", None, west, "--yes", "--without=jobs")
            ok(west[0], "DELETE", "/keyspaces/jobs")
            running.await_log("'mirror rejoin' saves and deletes")
        equal(keys(north, "jobs"), ["k"])


def test_deleting_a_keyspace_without_a_quorum_keeps_its_copies():
    with Cluster(3) as east, Cluster() as west:
        create(east[0], "jobs", nodes=[east[2].name])
        ok(east[2], "PUT", "/keyspaces/jobs/kv/k", "v")
        with Mirror(east, west) as running:
            wait_for("the copy", lambda: "jobs" in listed(west) and status(west, "jobs")["head"]["revision"] == 2)
            east[2].kill()
            client(east[0], "member", "remove", east[2].name, "--force")
            client(east[0], "keyspace", "delete", "jobs", "--force")
            running.await_log("'mirror rejoin' saves and deletes")
        equal(keys(west, "jobs"), ["k"])


def test_force_does_not_delete_later_what_it_has_spared():
    with Cluster() as east, Cluster() as west, Cluster() as other:
        create_with_key(east, "jobs")
        put(east, "jobs", "only")
        copy_all_once(east, west)
        create(other[0], "jobs")
        with Mirror(other, west, "--force") as running:
            running.await_log("'mirror rejoin' saves and deletes")
            for key in "abc":
                put(other, "jobs", key)
            create(other[0], "later")
            wait_for("a further look at the catalog", lambda: "later" in listed(west))
        equal(keys(west, "jobs"), ["k", "only"])


def test_force_ends_although_a_keyspace_cannot_be_created():
    refused = []

    def serve(link):
        head, body = link.read_request()
        if b"/mirror/keyspace" in head and b'"stuck"' in body:
            refused.append(head)
            error = b'{"error":{"code":"conflict","message":"no room","retryable":false,"committed":"no"}}'
            link.client.sendall(b"HTTP/1.1 409 Conflict\r\nContent-Type: application/json\r\nConnection: close\r\n"
                                b"Content-Length: %d\r\n\r\n%s" % (len(error), error))
        else:
            link.client.sendall(b"".join(link.exchange(head, body)))

    with Cluster() as east, Cluster() as west, Cluster() as other:
        create_with_key(east, "jobs")
        put(east, "jobs", "only")
        copy_all_once(east, west)
        for name in "jobs", "stuck":
            create(other[0], name)
        with Relay(west[0].http_port, serve) as relay, Mirror(other, relay.address, "--force") as running:
            running.await_log("cannot copy the keyspace")
            for key in "abc":
                put(other, "jobs", key)
            before = len(refused)
            wait_for("further looks at the catalog", lambda: len(refused) >= before + 2)
        equal(keys(west, "jobs"), ["k", "only"])


def test_force_does_not_replace_later_what_it_was_refused():
    with Cluster() as east, Cluster() as west:
        create_with_key(east, "jobs")
        with rolled_back(east[0]):
            put(east, "jobs", "only")
            copy_all_once(east, west)
        with Mirror(east, west, "--force") as running:
            running.await_log("cannot go back")
            for key in "abc":
                put(east, "jobs", key)
            running.await_log("'mirror rejoin'")
        equal(keys(west, "jobs"), ["k", "only"])


def test_one_slow_keyspace_does_not_stop_the_writes_of_a_waiting_switch():
    slow = {"first", "second"}
    with (Cluster() as east, Cluster() as west, holding_back(west[0], slow) as target, Mirror(east, target),
          ThreadPoolExecutor() as pool):
        await_whole_copy(east, west)
        create_with_key(east, "first")
        await_first_step(west, "first")
        switch = pool.submit(mirror, "switch", east, west, "--wait=8s", code=3)
        time.sleep(1.5)
        create_with_key(east, "second")
        slow.remove("first")
        switch.result()
        put(east, "default")


def test_a_restored_standby_rejoins_with_all_keyspaces():
    with Cluster() as east, Cluster() as west:
        create_with_key(east, "orders")
        copy_all_once(east, west)
        client(west[0], "snapshot", "save", west.dir / "all.snapshot")
        create_with_key(east, "newest")
        restored = Cluster()
        client(west[0], "snapshot", "restore", west.dir / "all.snapshot", "--data-dir", restored[0].data_dir)
        with restored:
            wait_for("the keyspace", lambda: request(restored[0], "GET", "/keyspaces/orders/kv/k")[0] == 200)
            output = f"--output={east.dir}"
            assert "pass --force" in mirror("rejoin", restored, east, output, code=5)
            assert "newest.snapshot" in mirror("rejoin", restored, east, output, "--force")
            copy_all_once(restored, east)
            equal(roles(east), {"default": "standby", "orders": "standby"})


def test_a_standby_is_closed_whatever_the_address_of_its_source():
    with Cluster(settings=FAST_LOGINS) as east, Cluster(settings=FAST_LOGINS) as west, Cluster(settings=FAST_LOGINS) as other:
        create_with_key(east, "orders")
        copy_all_once(east, west)
        for source, closes in (other, False), (east, True):
            turn_auth_on(source)
            mirror("run", f"localhost:{source[0].http_port}", west, f"--keep-dir={west.dir}/kept", code=6)
            equal(request(west[0], "GET", "/keyspaces/orders/kv/k")[0], 401 if closes else 200)


def test_an_agent_does_not_stand_by_for_itself_after_a_switch():
    with Cluster() as east, Cluster() as west, Mirror(east, west):
        create_with_key(east, "orders")
        await_whole_copy(east, west)
        with Agent(east, east.dir / "backups") as agent:
            agent.wait_log("stored a base", 2)
            for source, target in (east, west), (west, east):
                mirror("switch", source, target)
                time.sleep(1)  # the agent sees each role
        assert "standing by" not in agent.log(), agent.log()
