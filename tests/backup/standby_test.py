"""Goal: an agent backs up a cluster in each of its roles, and a restored standby is a primary.

Method: two real clusters and `kvstore-client mirror`.  Restores are compared with the source.
"""
import contextlib
import re
import subprocess
import urllib.request
from collections.abc import Iterator

from agent import CLIENT, Agent, call, client, put
from checks import check_complete, recorded, status
from harness import TIMEOUT, Cluster, Node, equal, free_port, spawn, wait_for
from rules_test import SETTINGS, add_user, check_restore, rules_of


def sides(source: Node, target: Node) -> list[str]:
    return ["--from", f"127.0.0.1:{source.http_port}", "--to", f"127.0.0.1:{target.http_port}"]


@contextlib.contextmanager
def mirroring(source: Node, target: Node) -> Iterator[None]:
    process = spawn([CLIENT, "mirror", "run", *sides(source, target)], stdout=subprocess.DEVNULL)
    try:
        wait_for("a standby", lambda: call(target, "GET", "/mirror")["role"] == "standby")
        yield
    finally:
        process.terminate()
        process.wait(TIMEOUT)


def test_idle_standby() -> None:
    address = f"127.0.0.1:{free_port()}"

    def changes_time() -> float:
        text = urllib.request.urlopen(f"http://{address}/metrics", timeout=TIMEOUT).read().decode()
        return float(re.findall(r"changes_timestamp_seconds\{.*\} (.*)", text)[0])

    with Cluster(settings=SETTINGS) as east, Cluster(settings=SETTINGS) as west, \
         mirroring(east[0], west[0]), Agent(west, west.dir / "to", "--metrics", address) as agent:
        agent.wait_saved()
        lease = call(east[0], "POST", "/leases", {"ttl": "1h"})["id"]
        put(east[0], "leased", "v", f"?lease={lease}")
        revision = add_user(east[0], "app")
        before = rules_of(east[0])
        agent.wait_saved(revision)
        call(east[0], "DELETE", "/auth/users/app")
        agent.wait_until("the rules", lambda: list(agent.destination.glob(f"*/{revision:012}-*.rules")))
        last_ms = agent.catalog()["changes"][-1]["time_ms"]
        agent.wait_until("progress without a file", lambda: changes_time() * 1000 > last_ms + 1)
        agent.kill()
        equal(recorded(agent)[0].ttl_ms, 3_600_000)
        check_restore(agent, rules_of(east[0]))
        check_restore(agent, rules_of(east[0]), "--revision", revision)
        check_restore(agent, before, "--revision", revision, "--allow-revoked")
        client("backup", "verify", "--from", agent.destination, "--restore")

        agent.start().wait_log("stored a base", 2)
        agent.wait_saved(put(east[0], "k", "v"))
        agent.stop()
        assert "cannot write" not in agent.log(), agent.log()
        check_complete(agent)


def test_switch_and_back() -> None:
    with Cluster(settings=SETTINGS) as east, Cluster(settings=SETTINGS) as west, \
         Agent(east, east.dir / "to") as first, contextlib.ExitStack() as stack:
        first.wait_saved()
        with mirroring(east[0], west[0]):
            second = stack.enter_context(Agent(west, west.dir / "to"))
            second.wait_saved()

        def switch(old: Node, new: Node, agent: Agent, user: str) -> None:
            with mirroring(old, new):
                client("mirror", "switch", *sides(old, new))
            with mirroring(new, old):
                wait_for("the status", lambda: (status(old) or {}).get("destination") == str(agent.destination))
                revision = add_user(new, user)
                first.wait_saved(revision)
                second.wait_saved(revision)
        switch(east[0], west[0], second, "west")
        switch(west[0], east[0], first, "east")
        for agent in (first, second):
            agent.kill()
            check_complete(agent)
            check_restore(agent, rules_of(east[0]))


def test_new_base_and_failover() -> None:
    with Cluster(settings=SETTINGS) as east, Cluster(settings=SETTINGS) as west, contextlib.ExitStack() as stack:
        with mirroring(east[0], west[0]):
            agent = stack.enter_context(Agent(west, west.dir / "to"))
            agent.wait_saved()
            agent.wait_saved(add_user(east[0], "first"))
        revisions = [add_user(east[0], f"missed{number}") for number in range(4)]
        call(east[0], "POST", "/admin/compact", {"revision": revisions[-1]})
        with mirroring(east[0], west[0]):
            agent.wait_log("stored a base (gap)")
            agent.wait_saved(add_user(east[0], "copied"))
        check_restore(agent, rules_of(east[0]))

        client("mirror", "promote", "--to", f"127.0.0.1:{west[0].http_port}", "--yes")
        agent.wait_saved(put(west[0], "k", "v"))
        agent.wait_saved(add_user(west[0], "promoted"))
        agent.wait_until("the status", lambda: status(west[0]))
        agent.kill()
        check_restore(agent, rules_of(west[0]))
