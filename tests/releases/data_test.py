"""Goal: every file that a release wrote opens whole, and a refused start changes no file.

Method: real servers start on the fixtures; their contents are compared with expected.json.
"""
import base64
import collections
import contextlib
import json
import random
import re
import socket
import sqlite3
from pathlib import Path

from data_fixture import (
    CLIENT,
    SERVER,
    EtcdFixtureNode,
    FixtureNode,
    check_contents,
    check_import,
    check_removed,
    check_writes,
    file_hashes,
    names,
    run,
    unpacked,
    unread_fields,
)
from harness import TIMEOUT, equal, spawn, wait_for

KILLS = 50
NODES = {"kvstore-server": FixtureNode, "kvstore-etcd": EtcdFixtureNode}
WRITING_CALLS = ("write,pwrite64,fsync,fdatasync,ftruncate,fallocate,rename,mkdir,unlink,unlinkat,"
                 "rmdir")


def prepared_node(expected, *flags):
    for arguments in expected.get("client_commands", []):
        run(CLIENT, *arguments)
    return NODES[expected.get("program", "kvstore-server")](
        [*expected["server_args"], *flags])


def check_config(expected):
    for file in expected["files"]:
        if "hello_timeout_ms" in Path(file).read_text():  # the changelog has its new name
            assert "unknown" in run(SERVER, "--config", file, "--check-config", code=2)
        else:
            run(SERVER, "--config", file, "--check-config")


def check_export(expected):
    with prepared_node(expected).running() as node:
        check_import(node, expected)


def check_store(expected):
    node = prepared_node(expected)
    with node.running():
        check_contents(node, expected)
    with node.running():
        check_contents(node, expected)
        check_writes(node, expected)
        if "removed" in expected:
            check_removed(node, expected["removed"])


def check_fixture(name):
    checks = {"config": check_config, "export": check_export, "data": check_store,
              "snapshot": check_store, "backup": check_store}
    with unpacked(name) as expected:
        equal(expected["release"], name.split("/")[0])
        equal(expected.get("stopped") == "SIGKILL", name.endswith("-killed"))
        checks[expected["kind"]](expected)
        unchecked = sorted(unread_fields(expected))
        assert not unchecked, f"no check reads these fields of expected.json: {unchecked}"


def test_every_fixture_opens_whole():
    for name in names("*/*"):
        check_fixture(name)


def test_a_salvage_saves_every_key_of_every_fixture():
    for name in names("*/*"):
        with unpacked(name) as expected:
            if expected["kind"] != "data" or any("encryption.key" in one for one in expected["server_args"]):
                continue
            node, before = prepared_node(expected), file_hashes()
            run(*node.command(), "--salvage=saved")
            equal(file_hashes(), before)
            saved = Path("saved").read_bytes()
            equal([key for key in expected["keys"] if base64.b64decode(key["key_base64"]) not in saved], [])
            equal(sorted(path.suffix[1:] for path in Path().glob("saved.*")), sorted(expected.get("keyspaces", {})))


def test_an_old_snapshot_is_restored_with_a_revision_gap():
    with unpacked("790e437/snapshot") as expected:
        run(CLIENT, "snapshot", "restore", "state.snapshot", "--data-dir", "data")
        revision = json.loads(Path("data/restore.json").read_text())["revision"]
        assert revision >= expected.pop("revision") + 1_000_000_000
        del expected["history"]
        with FixtureNode(expected["server_args"]).running() as node:
            check_contents(node, expected)
            equal(json.loads(node.http("PUT", "/api/v1/kv/new", "v")[1])["revision"], revision + 1)


def start_traced(node, *options):
    """Starts the node under strace. Returns false if it was killed before it served."""
    def has_started():
        return "ready api" in node.log()
    node.log_file.unlink(missing_ok=True)
    with open(node.log_file, "w") as log:
        # With -D, the server is the child of this process.
        process = spawn(["strace", "-D", "-o", "trace", *options, *node.command()], stderr=log)
    wait_for("the start or the kill", lambda: process.poll() is not None or has_started())
    process.kill()
    equal(process.wait(TIMEOUT), -9)
    return has_started()


def moments_of(name, *flags):
    """Returns every call by which the main thread changes a file during the first start."""
    with unpacked(name) as expected:
        assert start_traced(prepared_node(expected, *flags), "-e", "trace=" + WRITING_CALLS)
        wait_for("the end of the trace", lambda: "+++ killed" in Path("trace").read_text())
        calls = collections.Counter(re.findall(r"^(\w+)\(", Path("trace").read_text(), re.M))
    return {call: range(1, count + 1) for call, count in calls.items()}


def test_a_killed_migration_loses_nothing():
    seed = random.randrange(1 << 32)
    print("seed", seed)
    choose = random.Random(seed).choice
    moments = {name: moments_of(name) for name in [*names("790e437/log-*"), "790e437/snapshot"]}
    kills = collections.Counter()
    while kills.total() < KILLS:
        name = choose(list(moments))
        call = choose(list(moments[name]))
        inject = f"inject={call}:signal=KILL:when={choose(moments[name][call])}"
        print(inject, end=" ")
        with unpacked(name) as expected:
            node = prepared_node(expected)
            if start_traced(node, "-e", "trace=" + call, "-e", inject):
                continue
            node.log_file.unlink()
            with node.running():
                check_contents(node, expected)
                kills["converted again" if "converting" in node.log() else "finished"] += 1
    print(dict(kills))


def refuses(node, message, *flags):
    before = file_hashes()
    errors = run(*node.command(), *flags, code=1)
    assert message in errors, errors
    equal(file_hashes(), before)


def refuses_with(node, message, file, old, new):
    text = Path(file).read_text()
    assert re.search(old, text), text
    Path(file).write_text(re.sub(old, new, text))
    refuses(node, message)
    Path(file).write_text(text)


def test_a_refused_start_changes_no_file():
    for name in [*names("*/log-*"), "13035e6c/encrypted"]:
        with unpacked(name) as expected:
            node = FixtureNode(expected["server_args"])
            Path("data/ballast").write_text("reserved")
            for store in ("log", "state"):
                marker = f"data/{store}/ENGINE"
                refuses_with(node, "has format 99", marker, r"format \d+", "format 99")
                refuses_with(node, "newer version", marker, "storage 1", "storage 2")
                refuses_with(node, "holds the", marker, "engine .*", "engine other")
            refuses_with(node, "another version", "data/node.json", r'"format": \d', '"format": 9')
            identity = json.loads(Path("data/node.json").read_text()) | {"feature_level": 99}
            refuses_with(node, "has feature level 99", "data/node.json", "(?s).+",
                         json.dumps(identity))
            refuses_with(node, "belongs to node", "data/node.json", "node1", "other")
            for port in (node.http_port, int(node.raft_address.rpartition(":")[2])):
                with socket.create_server(("127.0.0.1", port)):
                    refuses(node, "Address already in use")
            refuses(node, "no file index.html", "--set", "apis.0.options.ui_dir=data")
            apis = [{"name": name, "plugin": "api-http", "listen": f"{host}:{node.http_port}"}
                    for name, host in [("one", "localhost"), ("two", "127.0.0.1")]]
            refuses(node, "Address already in use", "--set", "apis=" + json.dumps(apis))
            Path("data/node.json").rename("node.json")
            refuses(node, "no node.json")
            Path("node.json").rename("data/node.json")
            Path("data/state").rename("state")
            refuses(node, "it was lost")


def test_a_held_level_rises_only_to_that_of_the_previous_release():
    def recorded_level():
        return json.loads(Path("data/node.json").read_text()).get("feature_level")
    with unpacked("790e437/log-leveldb-state-leveldb") as expected:
        node = FixtureNode([*expected["server_args"], "--hold-feature-level"])
        client = [CLIENT, "--server", f"127.0.0.1:{node.http_port}"]
        with node.running():
            check_contents(node, expected)
            check_writes(node, expected)
        with node.running():
            node.wait_ready()
            equal(node.http("PUT", "/api/v1/namespaces/a", {"keys_max": 1})[0], 200)
            equal((node.status()["feature_level"], recorded_level()), (19, 19))
            highest = node.status()["feature_level_max"]
            equal(run(*client, "feature-level", "raise"), f"OK feature level {highest} (was 19)\n")
            wait_for("the level in node.json", lambda: recorded_level() == highest)


def test_a_killed_restore_continues_with_initial_members():
    with unpacked("790e437/snapshot") as expected:
        node = prepared_node(expected)
        # The log exists by then, and the state is still empty.
        assert not start_traced(node, "-P", Path("data/state/ENGINE.tmp").absolute(), "-e",
                                "inject=openat:signal=KILL:when=2")
        node.arguments.remove("--bootstrap")
        node.flags = ["--initial-members", f"{node.name}={node.raft_address}"]
        with node.running():
            check_contents(node, expected)


def test_a_newer_restore_plan_is_refused():
    with unpacked("13035e6c/snapshot") as expected:
        node = prepared_node(expected)
        Path("data/LOCK").touch()
        refuses_with(node, "has format 4", "data/restore.json", '"format":1', '"format":4')


def test_a_directory_that_13035e6c_refused_opens():
    """That release rewrote the files WAL before it refused the directory."""
    with unpacked("790e437/log-leveldb-state-leveldb-killed") as expected:
        for record in Path("data").glob("*/*/WAL"):
            record.write_text(f"{record.read_text()} {0:020}\n")
        with FixtureNode(expected["server_args"]).running() as node:
            check_contents(node, expected)


def test_an_old_sqlite_state_with_many_free_pages_opens():
    """Its database cannot shrink, because it was created without auto_vacuum."""
    with unpacked("790e437/log-sqlite-state-sqlite") as expected:
        with contextlib.closing(sqlite3.connect("data/state/sqlite-000001/state.db")) as database:
            database.executescript("CREATE TABLE t AS SELECT zeroblob(32 << 20); DROP TABLE t")
        with FixtureNode(expected["server_args"]).running() as node:
            check_contents(node, expected)
