"""Goal: behind one address, and with a timeout of 2 s, the libraries stay exact and keep their locks.

Method: clients of all libraries raise counters, keep a view, hold a lock and compete for another.
For KVS_SOAK_SECONDS, one node after another is killed, frozen or cut off from its peers.
"""
import contextlib
import itertools
import json
import os
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import OVERHEAD, Cluster, equal, wait_for
from languages import Driver
from network import Peers, balancer

LANGUAGES = "python", "asyncio", "go", "typescript", "cpp"
SECONDS = int(os.environ.get("KVS_SOAK_SECONDS", 12))  # scripts/soak runs 600
WORKERS = 16


def disturb(cluster, peers):
    end = time.monotonic() + SECONDS
    for count, kind in enumerate(itertools.cycle(["cut", "freeze", "kill"]), 1):
        node = cluster.leader() if random.random() < 0.5 else random.choice(cluster.followers())
        if kind == "cut":
            peers.cut_off = node
        else:
            (node.pause if kind == "freeze" else node.kill)()
        time.sleep(random.uniform(2, min(25, SECONDS / 3)))
        peers.cut_off = None
        (node.start if kind == "kill" else node.resume)()
        wait_for("the node", lambda node=node: node.http("GET", "/readyz?sync")[0] == 200)
        if count >= 3 and time.monotonic() > end:
            return count


def test_all_libraries():
    cluster, done = Cluster(3), threading.Event()
    with (Peers(cluster) as peers, cluster, contextlib.ExitStack() as stack,
          balancer(cluster.dir, [f"127.0.0.1:{node.http_port}" for node in cluster.nodes]) as url):
        def connect(language, call="count", **arguments):
            driver = stack.enter_context(Driver(language, 2 * OVERHEAD, SERVER=url))
            wait_for(language, lambda: driver.start(call, **arguments) or "returns" in driver.finish())
            return driver

        def repeat(driver, call, **arguments):
            return sum(WORKERS * driver.call(call, count=1, **arguments) for _ in iter(done.is_set, True))

        def http(method, path, body=None):
            return wait_for(path, lambda: (got := cluster.leader().http(method, "/api/v1/kv/" + path, body))[0] == 200 and got[1])

        journal, pool = cluster.dir / "holders", stack.enter_context(ThreadPoolExecutor(2 * len(LANGUAGES)))
        for language in LANGUAGES:
            http("PUT", f"n/{language}", "0")
        counters = {language: connect(language, "view", key="n/", value="n/go") for language in LANGUAGES}
        lockers = [connect(language) for language in LANGUAGES]
        for language, driver in counters.items():
            driver.call("lock", key=f"held/{language}", ttl=15 * OVERHEAD)
        counts = {language: pool.submit(repeat, driver, "tally", key=f"n/{language}") for language, driver in counters.items()}
        turns = [pool.submit(repeat, driver, "contend", key="lock", value=str(journal)) for driver in lockers]
        faults = disturb(cluster, peers)
        done.set()

        counts, turns = {language: count.result() for language, count in counts.items()}, sum(each.result() for each in turns)
        stored = ["n/end=x"]
        for language, count in counts.items():
            equal((int(http("GET", f"n/{language}?raw=true")), json.loads(http("GET", f"n/{language}/puts"))["version"]), (count, count))
            stored += f"n/{language}={count}", f"n/{language}/puts=x"
        http("PUT", "n/end", "x")
        for driver in counters.values():
            equal(sorted(driver.call("view", value="n/end")), sorted(stored))
            assert wait_for("the release", lambda d=driver: d.start("unlock") or (got := d.finish()).keys() == {"returns"} and got)["returns"]
        # Each holder writes its token when it begins and when it ends.
        tokens = list(map(int, journal.read_text().split()))
        equal((tokens, len(tokens), len(set(tokens))), (sorted(tokens), 2 * turns, turns))
        print(f"{faults} faults, {turns} turns of the lock, increments: {counts}")
