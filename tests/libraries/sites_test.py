"""Goal: a client that lists several sites follows a planned switch, and nothing else.

Method: the clients of all languages share the clusters of a case.  A language's keys start with app/LANGUAGE/.
"""
import contextlib
import time

from faulty_proxy import Proxies
from harness import OVERHEAD, Cluster, Program, equal, wait_for
from languages import Driver

from cluster.security.accounts import secured
from mirror.mirrors import (CLIENT, Mirror, as_root, await_copy, client, copy_once, create, keys, mirror, ok, put,
                            request, status, urls)

LANGUAGES = "python", "asyncio", "go", "typescript", "cpp"
TTL = 15 * OVERHEAD


class Clients(contextlib.ExitStack):
    """One for each language."""

    def __init__(self, *sites, timeout=15, **settings):
        super().__init__()
        self.drivers = {name: self.enter_context(Driver(name, timeout * OVERHEAD, SERVER=",".join(map(urls, sites)), **settings))
                        for name in LANGUAGES}

    def start(self, call, key="k", value="", **arguments):
        for name, driver in self.drivers.items():
            driver.start(call, key=f"app/{name}/{key}", value=value.format(name), **arguments)

    def finish(self, returns=None, fails=(None,)):
        outcomes = {name: driver.finish(60 * OVERHEAD) for name, driver in self.drivers.items()}
        assert all(each.get("fails") in fails and returns in (None, each.get("returns")) for each in outcomes.values()), outcomes
        return [each.get("returns") for each in outcomes.values()]

    def call(self, *call, returns=None, fails=(None,), **arguments):
        self.start(*call, **arguments)
        return self.finish(returns, fails)


def put_all(cluster, value, key="k", keyspace="default"):
    for name in LANGUAGES:
        ok(cluster[0], "PUT", f"/keyspaces/{keyspace}/kv/app/{name}/{key}", value)


def begin_switch(source, target):
    """Afterwards, both refuse writes."""
    own, peer = status(source), {"cluster_id": status(target)["cluster_id"], "address": urls(target)}
    ok(source[0], "POST", "/mirror/demote", {"version": own["version"], "epoch": own["epoch"], "peer": peer})


def await_contenders(cluster, count):
    wait_for("the contenders", lambda: sum("job/" in key for key in keys(cluster)) == count)


def test_locks_and_writes_outlast_the_pause_and_the_old_site():
    login = {"USER": "app", "PASSWORD": "app secret"}
    with (secured() as east, secured() as west, Clients(west, east, **login) as holders,
          Clients(east, west, **login) as waiters, Clients(east, west, **login) as idle):
        flags = as_root(east, "from", "root secret") + as_root(west, "to", "root secret")
        idle.call("put", value="old")
        copy_once(east, west, "--force", *flags)
        holders.call("lock", "job", "first", ttl=TTL)
        waiters.start("lock", "job", "second", ttl=TTL)
        await_contenders(east, 2 * len(LANGUAGES))
        begin_switch(east, west)
        holders.start("batch", "b", count=3)
        idle.call("get", returns="old")
        time.sleep(TTL / 3)  # a renewal is due
        mirror("switch", east, west, *flags)
        east[0].kill()
        holders.finish(returns=0)
        holders.call("guarded_put", returns=True)
        put_all(west, "new")
        idle.call("get", returns="new")
        holders.call("unlock", returns=True)
        assert max(waiters.finish()) <= status(west)["handover"]["revision"], "a waiter has lost its place"


def test_reads_watches_and_views_leave_the_old_keyspace():
    with Cluster() as east, Cluster() as west, contextlib.ExitStack() as stack:
        readers, watchers, viewers = (stack.enter_context(Clients(east, west, timeout=4, KEYSPACE="shop")) for _ in range(3))
        flags = "--from-keyspace=shop", "--to-keyspace=shop"
        for site in east, west:
            create(site[0], "shop")
        with Mirror(east, west, *flags):
            wait_for("the base", lambda: status(west, "shop")["role"] == "standby")
        watchers.call("put", value="old")
        watchers.start("watch", "", revision=2, count=3)
        viewers.call("view", "", "app/{}/k")
        readers.call("get", returns="old")
        mirror("switch", east, west, *flags)  # no mirror runs, so east stays as it is
        put_all(west, "new", keyspace="shop")
        put_all(west, "last", "z", "shop")
        readers.call("get", returns="new")
        viewers.call("view", "", "app/{}/z")
        for changes in watchers.finish():
            equal([change.partition("=")[2] for change in changes], ["old", "new", "last"])


def test_a_retry_and_further_switches():
    with (Cluster() as east, Cluster() as west, Cluster() as north, Proxies(east.nodes) as proxies,
          Clients(north, proxies.urls[0], west, timeout=3) as clients):
        copy_once(east, west)
        copy_once(west, north)
        clients.call("lock", "job", "first")
        proxies.faults += [("PUT", "drop", 0)] * 1000
        clients.call("put", value="once", fails=["unknown_outcome"])
        proxies.heal()
        executed = status(east)["head"]["revision"]
        for source, target in (east, west), (west, east), (east, west), (west, north):
            mirror("switch", source, target)
            equal(max(clients.call("repeat", value="once")), executed)
            clients.call("guarded_put", "other", returns=True)
        clients.call("unlock", returns=True)


def test_an_idle_client_follows_two_switches():
    with Cluster() as east, Cluster() as west, Cluster() as north, Clients(east, north) as clients:
        clients.call("put", value="old")
        for source, target in (east, west), (west, north):
            copy_once(source, target)
            mirror("switch", source, target)
        clients.call("put", value="new")


def test_concurrent_writes_happen_once():
    with Cluster() as east, Cluster() as west, Mirror(east, west), Clients(west, east, timeout=30) as clients:
        await_copy(east, west)
        clients.call("put", value="0")
        clients.start("increment", count=3)  # in each of 16 threads
        mirror("switch", east, west)
        clients.finish()
        clients.call("get", returns="48")
        begin_switch(west, east)
        before = status(west)["head"]["revision"]
        clients.start("burst", "b", count=20)
        mirror("switch", west, east)
        clients.finish(returns=20)
        equal(status(east)["head"]["revision"], before + 20 * len(LANGUAGES))


def test_some_clients_stay():
    with Cluster() as east, Cluster() as west, Cluster() as unrelated:
        put_all(east, "old")
        copy_once(east, west)
        # With this timeout, a client that waited for a switch would fail the case.
        with (Clients(west, unrelated, timeout=300) as local,
              Clients(east, west, timeout=300, CLUSTER=status(east)["cluster_id"]) as pinned):
            local.call("put", fails=["standby"])
            local.call("batch", count=2, returns=2)
            mirror("switch", east, west)
            local.call("put", value="new")
            pinned.call("get", returns="old")
            pinned.call("put", fails=["standby"])
        equal(keys(unrelated), [])


def test_no_client_crosses_a_failover_or_joins_a_detached_copy():
    with Cluster() as east, Cluster() as west, Cluster() as copy, Clients(east, copy, west, timeout=2) as early:
        early.call("put", value="old")
        copy_once(east, west)
        copy_once(east, copy)
        mirror("promote", None, copy, "--detach", "--yes")
        east[0].kill()
        mirror("promote", None, west, "--yes")
        early.call("get", fails=["unavailable", "wrong_cluster"])
        east[0].restart()
        mirror("rejoin", west, east, "--output", east.dir / "lost")
        copy_once(west, east)
        early.call("put", fails=["standby"])
        with Clients(east, west, timeout=2) as late:
            late.call("put", value="new")
            # East continues an earlier epoch of west, which is promoted in its place.
            mirror("switch", west, east)
            mirror("promote", None, west, "--yes")
            late.call("put", value="newer")
            west[0].kill()
            late.call("get", fails=["unavailable", "wrong_cluster"])


def test_commands():
    with Cluster(3) as east, Cluster(3) as west, Mirror(east, west), contextlib.ExitStack() as stack:
        def start(*arguments):
            """Runs it over both protocols, with the standby first."""
            return [stack.enter_context(Program([
                CLIENT, f"--protocol={name}", f"--timeout={3 * OVERHEAD}s",
                "--server", ",".join(f"127.0.0.1:{getattr(node, name + '_port')}" for node in west.nodes + east.nodes),
                *(each.format(name) for each in arguments)])) for name in ("http", "grpc")]

        def expect(programs, text):
            for program in programs:
                line = program.receive()
                assert line and text in line, line

        def finish(programs, code=0):
            equal([program.process.wait(TTL) for program in programs], [code] * len(programs))

        ok(east[0], "POST", "/leases", {"id": 7, "ttl": f"{TTL}s"})
        await_copy(east, west)
        renewers = start("lease", "keepalive", "7")
        watchers = start("watch", "news", "--from-revision=1", "--count=1")
        holders = start("lock", "{}-job", f"--ttl={TTL}s", "--", "sh", "-c", "echo first; read line")
        expect(holders, "first")
        waiters = start("lock", "{}-job", f"--ttl={TTL}s", "--", "echo", "second")
        await_contenders(east, 4)
        begin_switch(east, west)
        finish(start("put", "k", "too early"), 3)
        time.sleep(TTL / 5)  # by then, a renewal was due
        mirror("switch", east, west)
        for node in east.nodes:
            node.kill()
        put(west, "news", "moved")
        expect(watchers, "moved")
        for holder in holders:
            holder.send("done")
        expect(waiters, "second")
        finish(holders + waiters)
        equal([each.process.poll() for each in renewers], [None, None])


def test_the_header_and_the_tools_that_stay():
    def site(cluster, headers=None):
        return request(cluster[0], "GET", "/kv", headers=headers)[1]["X-Kvstore-Site"]

    with Cluster() as east, Cluster() as west:
        east_id, west_id = (status(each)["cluster_id"] for each in (east, west))
        copy_once(east, west)
        equal((site(east), site(west)), (None, f"standby 0 {east_id}"))
        mirror("switch", east, west)
        equal((site(east), site(west)), (f"standby 1 {west_id}", "primary 1"))
        equal(site(west, {"X-Kvstore-Cluster": east_id}), f"primary 1 {east_id}")
        assert east_id in client(east[0], "--format=json", "cluster-status", others=west.nodes)
        both = f"{urls(east)},{urls(west)}"
        assert "standby" in mirror("status", None, both)
        (backups := east.dir / "backups").mkdir()
        with Program([CLIENT, "--server", both, "backup", "run", "--to", backups]):
            wait_for("a backup of the standby", (backups / east_id).exists)
