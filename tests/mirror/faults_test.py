"""Goal: a standby becomes equal to its source after any fault of the link, the mirror or a leader.

Method: two clusters of three nodes in network namespaces, with 100 ms in each direction.
"""
import json
import os
import time

from datacenters import east_and_west
from harness import MIB, OVERHEAD, TIMEOUT, equal, wait_for
from mirrors import Mirror, await_copy, await_equal, client, compact, leases, ok, put, request, status
from workload import in_background


def kill_leader(cluster):
    leader = cluster.leader()
    leader.kill()
    cluster.leader()
    leader.restart()


def test_links_mirrors_and_leaders_fail():
    with (east_and_west(0.1) as (east, west), east.cluster(3) as source, west.cluster(3) as standby,
          Mirror(source, standby, "--timeout=6s") as running):
        def write(number):
            request(source[number % 3], "PUT", f"/kv/k{number % 50}" + "?ttl=1s" * (number % 2), str(number))
            request(source[number % 3], "POST", "/leases", {"ttl": "1h"})
            time.sleep(0.02)

        def mute(*sides, meanwhile=lambda: None):
            for side in sides:
                side.is_muted = True
            wait_for("the mirror to notice", lambda: status(standby)["report"]["error"], 2 * TIMEOUT)
            assert status(standby)["lag_ms"] > 1000
            meanwhile()
            east.is_muted = west.is_muted = False

        with in_background(write):
            await_copy(source, standby)
            for fault in [lambda: mute(east), lambda: mute(west), running.crash_and_restart,
                          lambda: kill_leader(source), lambda: kill_leader(standby),
                          lambda: mute(east, west, meanwhile=lambda: compact(source))]:
                equal(running.bases(), 1)
                fault()
                await_equal(source, standby)
                wait_for("the error to end", lambda: not status(standby)["report"]["error"])
        assert running.bases() >= 2
        await_copy(source, standby)
        equal(leases(standby), leases(source))
        assert ok(standby[0], "GET", "/admin/hash")["agree"]


def test_large_values_and_deletions():
    with east_and_west(0.1) as (east, west), east.cluster(3) as source, west.cluster(3) as standby:
        file, value, count = source.dir / "keys", os.urandom(64 * MIB // OVERHEAD), 100_000 // OVERHEAD
        file.write_text("".join(json.dumps({"key": f"many/{n}", "value": "dg=="}) + "\n" for n in range(count)))
        with east.inside():
            client(source[0], "import", file)
        put(source, "base?timeout=60s", value)
        with Mirror(source, standby) as running:
            wait_for("the base to begin", lambda: status(standby)["report"]["copied_bytes"])
            kill_leader(standby)
            running.crash_and_restart()
            assert f"{count + 1} keys" in await_equal(source, standby)
            bases = running.bases()
            put(source, "feed?timeout=60s", value)
            with east.inside():
                client(source[0], "delete", "--prefix", "many/")
            kill_leader(standby)
            assert ": 2 keys" in await_equal(source, standby)
            equal(running.bases(), bases)
        assert ok(standby[0], "GET", "/kv/feed?raw=true") == value
        assert ok(standby[0], "GET", "/admin/hash")["agree"]
