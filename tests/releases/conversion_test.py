"""Goal: the data of every release can change its engine, and a killed conversion loses nothing.

Method: servers convert the fixtures.  strace kills them at a random call that changes a file.
"""
import collections
import json
import random
from pathlib import Path

from data_fixture import check_contents, names, unpacked
from data_test import KILLS, moments_of, prepared_node, start_traced
from harness import equal


def engines():
    recorded = json.loads(Path("data/node.json").read_text())
    return {role: recorded[f"{role}_plugin"].removeprefix("kvstore.") for role in ("log", "state")}


def other_engines():
    defaults = {"log": "log-file", "state": "storage-leveldb"}
    return {role: defaults[role] if plugin == "storage-sqlite" else "storage-sqlite"
            for role, plugin in engines().items()}


def flags_for(chosen):
    return [f"--set={role}.plugin={name}" for role, name in chosen.items()]


def check_start(expected, chosen):
    with prepared_node(expected, *flags_for(chosen)).running() as node:
        check_contents(node, expected)
    equal(engines(), chosen or engines())
    equal(list(Path("data").rglob("converting")), [])


def test_every_release_is_converted_whole():
    for pattern in "*/log-*-killed", "*/keyspaces*", "*/encrypted", "*/standby", "*/kvstore-etcd":
        for name in names(pattern):
            with unpacked(name) as expected:
                check_start(expected, other_engines())


def test_a_kill_loses_nothing():
    seed = random.randrange(1 << 32)
    print("seed", seed)
    choose, moments = random.Random(seed).choice, {}
    for name in *names("73092767/keyspaces*"), "73092767/encrypted":
        with unpacked(name):
            flags = flags_for(other_engines())
        moments[name] = moments_of(name, *flags)
    kills = collections.Counter()
    while kills.total() < KILLS or len(kills) < 2:
        name = choose(list(moments))
        call = choose(list(moments[name]))
        inject = f"inject={call}:signal=KILL:when={choose(moments[name][call])}"
        print(inject, end=" ")
        with unpacked(name) as expected:
            old, new = engines(), other_engines()
            start_traced(prepared_node(expected, *flags_for(new)), "-e", "trace=" + call, "-e", inject)
            if Path("data/converting").exists():
                kills["before the commit" if engines() == old else "after the commit"] += 1
                check_start(expected, choose([old, new, {}]))
    print(dict(kills))
