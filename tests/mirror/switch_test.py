"""Goal: a planned switch loses nothing, and a failover loses nothing silently.

Method: a proxy kills `mirror switch` before or after each of its steps, while clients use both clusters.
"""
import contextlib
import itertools
import json
import subprocess
import time

from harness import TIMEOUT, Cluster, equal, wait_for
from harness.relay import Relay
from mirrors import (Mirror, as_root, await_copy, await_equal, client, command, copy_once, keys, mirror, ok, put,
                     refusal, request, status, turn_auth_on, value_of)
from workload import Workload, in_background


@contextlib.contextmanager
def proxy(node, on_request):
    """Yields its address.  Drops a request if `on_request(verb, "before" or "after")` returns true."""
    def serve(link):
        head, body = link.read_request()
        verb = head.split()[1].decode().partition("?")[0].rpartition("/")[2]
        if on_request(verb, "before"):
            return
        response = b"".join(link.exchange(head, body))
        if not on_request(verb, "after"):
            link.client.sendall(response)

    with Relay(node.http_port, serve) as relay:
        yield relay.address


def crash_a_switch(source, target, point):
    """Returns false if the running mirror has taken this step instead."""
    def on_request(*reached):
        if reached == point:
            process.kill()
        return reached == point
    with proxy(source[0], on_request) as first, proxy(target[0], on_request) as second:
        process = subprocess.Popen(command("switch", first, second), stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        output = process.communicate(timeout=2 * TIMEOUT)[0]
    assert process.returncode in (0, -9), output
    return process.returncode != 0


def test_twenty_switches_with_a_crash_at_each_step():
    points = list(itertools.product(["demote", "promote", "follow", "feed", "apply"], ["before", "after"]))
    with Cluster(3) as primary, Cluster(3) as standby, Mirror(primary, standby) as running:
        await_copy(primary, standby)
        load, crashes = Workload(primary, standby), 0
        with in_background(load.operate, load.operate, load.operate, load.lock, load.lock, load.watch):
            for number, point in enumerate(points * 2):
                time.sleep(0.3)
                crashes += crash_a_switch(primary, standby, point)
                assert {status(standby)["role"], status(primary)["role"]} != {"primary"}
                if number % 7 == 3:
                    running.crash_and_restart()
                mirror("switch", primary, standby)
                primary, standby = standby, primary
        assert crashes >= 12, crashes
        print(f"{crashes} switches were killed")
        await_equal(primary, standby)
        equal((status(primary)["epoch"], running.bases()), (20, 1))
        load.check(primary)


def test_a_retry_is_recognised_without_a_running_mirror():
    with Cluster() as east, Cluster() as west:
        with Mirror(east, west):
            await_copy(east, west)
        first = put(east, "k", "v", {"Idempotency-Key": "one"})
        mirror("switch", east, west)
        _, headers, again = request(west[0], "PUT", "/kv/k", "v", {"Idempotency-Key": "one"})
        equal((again, headers["Idempotency-Replayed"]), (first, "true"))
        put(west, "k", "later")
        with Mirror(east, west) as running:
            await_copy(west, east)
            equal((value_of(east, "k"), running.bases()), ("later", 0))


def test_a_retry_is_refused_if_the_users_are_not_copied():
    settings, retry = {"auth.hash_cost": 1}, {"Idempotency-Key": "one", "Idempotency-Revision": "1"}
    with Cluster(settings=settings) as east, Cluster(settings=settings) as west:
        flags = [*as_root(east, "from", "secret"), *as_root(west, "to", "secret")]
        turn_auth_on(west)
        copy_once(east, west, *flags)
        turn_auth_on(east)
        put(east, "k", "v", retry)
        assert "are not copied" in mirror("switch", east, west, *flags)
        equal(refusal(west[0], "PUT", "/kv/k", "v", retry), (410, "request_too_old"))


def test_promote_fence_and_rejoin():
    with Cluster() as east, Cluster() as west:
        put(east, "deleted")
        copied = put(east, "kept")["revision"]
        with Mirror(east, west):
            await_copy(east, west)
        retry = {"Idempotency-Key": "lost", "Idempotency-Revision": str(copied)}
        put(east, "lost", "v", retry)
        ok(east[0], "DELETE", "/kv/deleted")
        east[0].kill()

        assert f"Revision: {copied}" in mirror("promote", None, west, answer="y\n")
        assert put(west, "new")["revision"] > 10**9
        equal(refusal(west[0], "GET", f"/watch?prefix=&from_revision={copied + 1}&wait=1s"), (410, "compacted"))
        equal(refusal(west[0], "PUT", "/kv/lost", "v", retry), (410, "request_too_old"))

        with Mirror(east, west, "--force"):  # must not replace the promoted cluster
            east[0].restart()
            wait_for("the fence", lambda: status(east)["role"] == "fenced")
            equal(refusal(east[0], "PUT", "/kv/x", "v"), (409, "standby"))
            assert "mirror rejoin" in mirror("verify", east, west, code=5)
            file = east.dir / "lost"
            assert "No such file" in mirror("rejoin", west, east, f"--output={file}/file", code=5)
            equal(status(east)["role"], "fenced")
            mirror("rejoin", west, east, f"--output={file}")
            await_equal(west, east)
            equal(keys(east), ["deleted", "kept", "new"])
            equal(json.loads(file.with_suffix(".deleted").read_text()), {"key": "deleted"})
            client(west[0], "import", file)
            mirror("switch", west, east)
            equal(keys(east), ["deleted", "kept", "lost", "new"])


def test_a_switch_whose_target_is_lost():
    with Cluster() as east, Cluster() as west, Mirror(east, west):
        put(east, "k")
        await_copy(east, west)
        assert crash_a_switch(east, west, ("promote", "before"))
        west[0].kill()
        mirror("promote", None, east, "--yes")
        put(east, "later")
        west[0].restart()
        await_equal(east, west)
        mirror("switch", east, west)
        equal(keys(west), ["k", "later"])
