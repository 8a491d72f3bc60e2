"""Goal: under faults, no write is lost or repeated, no change is missed, and no lock is held twice.

Method: 16 workers raise a counter KVS_INCREMENTS times, a watcher follows it, and 16 more compete
for a lock.  Meanwhile leaders are killed, and more than 100 responses are lost.
"""
import json
import os

from faulty_proxy import Proxies
from harness import Cluster, equal, wait_for
from languages import PATIENCE, Driver

WORKERS, TURNS, KILLS = 16, 320, 4
INCREMENTS = int(os.environ.get("KVS_INCREMENTS", 2400))  # scripts/soak runs 10,000


def check(language):
    with Cluster(3) as cluster, Proxies(cluster.nodes) as proxies:
        proxies.chance = 100 / INCREMENTS
        counter, watcher, locker = [
            proxies.enter_context(Driver(language, 60, SERVER=",".join(proxies.urls))) for _ in range(3)]
        journal = cluster.dir / "holders"
        watcher.start("watch", key="counter", revision=2, count=INCREMENTS)
        counter.start("increment", key="counter", count=INCREMENTS // WORKERS)
        version = lambda: json.loads(cluster.leader().http("GET", "/api/v1/kv/counter")[1]).get("version", 0)
        holders = lambda: journal.read_text().split()
        for kill in range(KILLS):
            wait_for("increments", lambda n=kill: version() > n * INCREMENTS // KILLS, PATIENCE)
            locker.start("contend", key="lock", value=str(journal), count=TURNS // WORKERS // KILLS)
            wait_for("a holder", lambda n=kill: len(holders()) > 2 * n * TURNS // KILLS, PATIENCE)
            (leader := cluster.leader()).kill()
            cluster.leader()
            leader.restart()
        assert counter.result() and all(locker.result() for _ in range(KILLS))
        equal((counter.call("get", key="counter"), version()), (str(INCREMENTS), INCREMENTS))
        equal([int(change.split("=")[1]) for change in watcher.result()], list(range(1, INCREMENTS + 1)))
        # Each holder writes its token when it begins and when it ends.
        tokens = list(map(int, holders()))
        equal((tokens, len(tokens), len(set(tokens))), (sorted(tokens), 2 * TURNS, TURNS))
        assert proxies.broken > 100
        print(f"{len(proxies.requests)} requests, {proxies.broken} lost responses")


def test_python():
    check("python")


def test_go():
    check("go")


def test_typescript():
    check("typescript")


def test_cpp():
    check("cpp")
