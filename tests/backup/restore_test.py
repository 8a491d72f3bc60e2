"""Goal: a wrong delete is undone without loss.  A restore survives kills, creates a cluster only
when none survives, and refuses every moment that the files do not cover.

Method: real agents write backups of small clusters.  The tests then kill programs and damage files.
"""
import base64
import contextlib
import itertools
import json
import os
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from agent import CALM, CLIENT, Agent, call, client, new_key, put, servers
from harness.disks import with_small_disks
from harness import MIB, TIMEOUT, Cluster, equal, wait_for
from restoring import LIGHT, digest, keys_at, put_many, restore, revision_of, running, same_keys


def values(items):
    return {key: item["value"] for key, item in items.items()}


def run_traced(command, system_call, fault, path=None):
    """Runs a program, and injects a fault into the system calls of its main thread."""
    strace = ["strace", "-D", "-o", os.devnull, *(["-P", path] if path else []),
              "-e", f"trace={system_call}", "-e", f"inject={system_call}:{fault}"]
    # The leak checker does not work under a tracer.
    env = os.environ | {"ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":detect_leaks=0"}
    return subprocess.run([*strace, *map(str, command)], capture_output=True, timeout=TIMEOUT, env=env)


def run_doomed(command, system_call, number, path=None):
    """Runs a program that gets SIGKILL when it makes a system call the nth time."""
    return run_traced(command, system_call, f"signal=KILL:when={number}", path)


def kill_before_it_serves(node, system_call, number, file):
    done = run_doomed(node.command(), system_call, number, node.data_dir / file)
    assert done.returncode == -9 and b"ready api" not in done.stderr, done


def fails_to_start(node, message, *flags):
    done = subprocess.run([*map(str, node.command()), *flags], capture_output=True, text=True, timeout=TIMEOUT)
    assert done.returncode == 1 and message in done.stderr, done


def test_undo_a_wrong_delete():
    with Cluster(3, settings=CALM) as cluster, Agent(cluster, cluster.dir / "backups") as agent:
        node, source = cluster[0], ["--from", agent.destination, "--prefix", "app/"]
        agent.wait_saved()
        put_many(node, [f"app/{n:05}" for n in range(10_500)])  # more than one revision deletes
        put(node, "app/large", os.urandom(MIB + 1))
        written, is_writing = {}, True

        def find_deletions(*flags):
            return json.loads(client("backup", "deletions", *source, "--format=json", *flags))["deletions"]

        def write():
            for n in itertools.takewhile(lambda _: is_writing, itertools.count()):
                key = f"other/{n}" if n % 2 else f"app/{n * 7919 % 10_500:05}"
                put(node, key, str(n).encode())
                written[key] = str(n).encode()

        with ThreadPoolExecutor() as pool:
            writer = pool.submit(write)
            try:
                wait_for("writes", lambda: len(written) >= 10)
                before = keys_at(node, revision_of(node), "app/")
                deleted = call(node, "DELETE", "/kv?prefix=app/")["revision"]
                started, count = time.monotonic(), len(written)
                agent.wait_saved(deleted)
                deletions = find_deletions()
                for deletion in reversed(deletions):
                    lines = client("backup", "export", *source, "--revision", deletion["revision"] - 1)
                    subprocess.run([CLIENT, *servers(cluster), f"--timeout={TIMEOUT}s", "import",
                                    "--keep-existing", "-"], input=lines, text=True, check=True)
                seconds = time.monotonic() - started
                wait_for("later writes", lambda: len(written) >= count + 10)
            finally:
                is_writing = False
            writer.result()

        expected = values(before) | {key: digest(base64.b64encode(value).decode())
                                     for key, value in written.items()}
        actual = values(keys_at(node, revision_of(node)))
        lost = [key for key in expected if actual.get(key) != expected[key]]
        print(f"{sum(d['keys'] for d in deletions)} keys deleted in {len(deletions)} revisions, "
              f"{len(written) - count} keys written afterwards, {len(lost)} keys lost, "
              f"undone in {seconds:.1f} s")
        same_keys(actual, expected)
        equal([(d["key"], d["keys"]) for d in find_deletions("--at-least=9000")], [("app/00000", 10_000)])
        equal(find_deletions("--since", deletions[0]["time"]), deletions)
        equal(find_deletions("--since", "2h"), deletions)
        equal(find_deletions("--since", "2999-01-01T00:00Z"), [])
        for _ in range(21):
            put(node, "app/x", b"")
            deleted = call(node, "DELETE", "/kv/app/x")["revision"]
        agent.wait_saved(deleted)
        equal([d["key"] for d in find_deletions()], ["app/x"] * 20)


@contextlib.contextmanager
def small_backup():
    """Yields a cluster, its stopped agent, and the keys after each of three change files."""
    with Cluster(1, settings=LIGHT) as cluster:
        node, states = cluster[0], {}
        with Agent(cluster, cluster.dir / "backups") as agent:
            agent.wait_saved()
            for key in ("a", "b", "c"):
                revision = put(node, key, b"1")
                states[revision] = keys_at(node, revision)
                agent.wait_saved(revision)
        yield cluster, agent, states


def test_uncovered_moments_are_refused():
    with small_backup() as (cluster, agent, states):
        (first, second, third), folder = states, agent.destination
        node = cluster.make_node("--bootstrap")
        catalog = agent.catalog()
        [period] = catalog["periods"]
        files = [folder / next(file["path"] for file in catalog["changes"]
                               if file["last_revision"] >= revision) for revision in states]

        def refused(*flags, code=5):
            error = client("backup", "restore", "--from", folder, "--data-dir", node.data_dir, *flags,
                           code=code)
            assert not node.data_dir.exists() or not list(node.data_dir.iterdir())
            return error

        assert f"(revision {period['last_revision']})" in refused("--revision", third + 1000)
        assert f"(revision {period['last_revision']})" in refused("--until", "2999-01-01T00:00Z")
        assert f"(revision {period['first_revision']})" in refused("--until", "2001-01-01T00:00Z")
        for text in ("2001-03-01", "2001-03-01T01:00:00+0100", "2001-03-01 00:00:00 UTC", "2001-03-01 00:00:00"):
            assert "does not contain 2001-03-01T00:00:00.000Z" in refused("--until", text)
        assert "--until" in refused("--until", "2026-02-30", code=2)
        assert "not encrypted" in refused("--key-file", new_key(cluster.dir / "key"))
        assert "typo" in client("backup", "restore", "--if-new", "--from", cluster.dir / "typo",
                                "--data-dir", node.data_dir, code=5)

        intact = files[2].read_bytes()
        files[2].write_bytes(intact[:-1])
        assert files[2].name in refused()  # and not the state before it
        assert files[2].name in client("backup", "verify", "--from", folder, code=5)
        export = [CLIENT, "backup", "export", "--from", folder]
        failed = subprocess.run(export, capture_output=True, timeout=TIMEOUT).stdout
        for lines, message in ((b"", b"is empty"), (b'{"key":"a","value":""}\n' + failed, b"export failed")):
            done = subprocess.run([CLIENT, *servers(cluster), f"--timeout={TIMEOUT}s", "import", "-"],
                                  input=lines, capture_output=True)
            assert done.returncode == 5 and message in done.stderr, done
        files[2].write_bytes(intact)
        files[1].unlink()
        for flags in ([], ["--revision", second], ["--revision", third]):
            assert "the nearest is" in refused(*flags)
        assert "the nearest is" in client("backup", "verify", "--from", folder, code=5)
        equal(agent.catalog()["bases"][0]["verified_revision"], 0)

        report = restore(folder, node, "--revision", first, "--revision-gap", 5)
        equal(report["new_revision"], period["last_revision"] + 5)
        with running(node):
            same_keys(keys_at(node, report["new_revision"]), states[first])


def test_a_damaged_base_is_replaced_by_an_older_one():
    with small_backup() as (cluster, agent, states):
        with agent:  # it takes a base at each start
            agent.wait_until("a second base", lambda: len(agent.catalog()["bases"]) >= 2)
            revision = put(cluster[0], "d", b"1")
            agent.wait_saved(revision)
        client("backup", "verify", "--from", agent.destination)
        oldest, *newer = agent.catalog()["bases"]
        assert newer[-1]["verified_revision"] >= revision
        for base in newer:
            os.truncate(agent.destination / base["path"], base["bytes"] - 1)
        node = cluster.make_node("--bootstrap")
        report = restore(agent.destination, node)
        equal(report["base_revision"], oldest["revision"])
        with running(node):
            same_keys(keys_at(node, report["new_revision"]), keys_at(cluster[0], revision))
        os.truncate(agent.destination / oldest["path"], 10)
        assert newer[-1]["path"] in client("backup", "export", "--from", agent.destination, code=5)


def test_a_read_error_selects_no_older_file():
    with small_backup() as (cluster, agent, _):
        with agent:
            agent.wait_until("a second base", lambda: len(agent.catalog()["bases"]) >= 2)
            agent.wait_saved(put(cluster[0], "d", b"1"))
        catalog = agent.catalog()
        for files, system_calls in (("bases", "pread64"), ("changes", "%%stat")):
            path = agent.destination / catalog[files][-1]["path"]
            done = run_traced([CLIENT, "backup", "export", "--from", agent.destination],
                              system_calls, "error=EIO", path)
            assert done.returncode == 5 and f"{path.name}: Input/output".encode() in done.stderr, done


def test_initial_members_wait_if_only_a_later_node_has_the_backup():
    with small_backup() as (_, agent, states):
        cluster = Cluster(2, settings=CALM | LIGHT)
        first, second = cluster.nodes
        restore(agent.destination, second)
        first.start()
        second.start()
        wait_for("the refusal", lambda: b"has a backup" in first.http("GET", "/readyz")[1])
        first.stop()
        second.stop()
        report = restore(agent.destination, first)
        with cluster:
            same_keys(keys_at(second, report["new_revision"]), states[max(states)])


def test_older_files_with_another_key_are_skipped():
    with small_backup() as (cluster, plain, _):
        key = ["--key-file", new_key(cluster.dir / "key")]
        verify = ["backup", "verify", "--from", plain.destination, "--restore", "--format=json"]
        equal(json.loads(client(*verify))["keys"], 3)
        with Agent(cluster, plain.destination, *key) as agent:
            agent.wait_until("a second base", lambda: len(agent.catalog()["bases"]) >= 2)
            put(cluster[0], "e", b"1")
            call(cluster[0], "DELETE", "/kv/e")
            agent.wait_saved(put(cluster[0], "d", b"1"))
        assert "--key-file" in client(*verify, code=5)
        deletions = ["backup", "deletions", "--from", plain.destination, "--format=json"]
        equal([found["key"] for found in json.loads(client(*deletions, *key))["deletions"]], ["e"])
        assert "--key-file" in client(*deletions, code=5)
        # The temporary server ignores the settings of a real one, and leaves no files.
        temporary = cluster.dir / "tmp"
        temporary.mkdir()
        env = {"TMPDIR": str(temporary), "KVSTORE_CONFIG": "/nonexistent"}
        equal(json.loads(client(*verify, *key, env=env))["keys"], 4)
        equal(list(temporary.iterdir()), [])
        for system_call in ("fsync", "pipe2"):  # while it writes the files, and when it starts the server
            done = run_traced(["env", f"TMPDIR={temporary}", CLIENT, *verify, *key], system_call, "signal=TERM:when=1")
            equal((done.returncode, list(temporary.iterdir())), (-15, []))

        first = cluster.make_node()
        members = f"--initial-members={first.name}={first.raft_address},missing=127.0.0.1:1"
        restore(plain.destination, first, *key)
        fails_to_start(first, "encryption.restore_key", members)  # although its peer is missing


def test_initial_members_use_a_backup_only_without_a_cluster():
    with small_backup() as (_, agent, states):
        cluster = Cluster(3, settings=CALM | LIGHT)

        def restore_if_new(node):
            return json.loads(client("backup", "restore", "--if-new", "--from", agent.destination,
                                     "--data-dir", node.data_dir, "--format=json"))

        def has_backup(node):
            return list(node.data_dir.glob("restore.*"))

        reports = [restore_if_new(node) for node in cluster.nodes]
        first = cluster[0]
        first.start()  # the others are missing
        wait_for("the check", lambda: b"does not respond" in first.http("GET", "/readyz")[1])
        first.stop()
        equal(restore_if_new(first), {"restored": False})
        for node in cluster.nodes[1:]:
            node.start()
        killed = run_doomed(first.command(), "read", 1, first.data_dir / "restore.changes")
        equal(killed.returncode, -9)
        for node in cluster.nodes[1:]:
            assert not node.is_ready()
            node.stop()
        with cluster:
            for node in cluster.nodes:
                same_keys(keys_at(node, reports[0]["new_revision"]), states[max(states)])
                wait_for("the removal of the backup", lambda: not has_backup(node))
                equal(restore_if_new(node), {"restored": False})
            assert call(first, "GET", "/admin/hash")["agree"]
            cluster_id, revision = first.status()["cluster_id"], put(first, "later", b"1")

            first.kill()  # it loses its disk, and must not start a second cluster
            shutil.rmtree(first.data_dir)
            assert restore_if_new(first)["restored"]
            wait_for("the removal", lambda: cluster.leader().http(
                "DELETE", f"/api/v1/cluster/nodes/{first.name}")[0] in (200, 404))
            first.start()
            call(cluster.leader(), "POST", "/cluster/nodes",
                 {"node_id": first.name, "address": first.raft_address})
            first.wait_ready()
            assert "later" in keys_at(first, revision)
            equal(first.status()["cluster_id"], cluster_id)
            wait_for("the removal of the backup", lambda: not has_backup(first))


def test_initial_members_use_the_newest_automatic_restore():
    with small_backup() as (_, agent, states):
        old, _, new = states
        stale = agent.destination.with_name("stale")
        shutil.copytree(agent.destination, stale)
        for path in stale.glob("*/*.changes"):
            if int(path.name.split("-")[1]) >= list(states)[1]:
                path.unlink()
        # An old moment that the operator restores by hand or names is what they want.
        for source, flags, expected in ((stale, ["--if-new"], new), (stale, [], old),
                                        (agent.destination, ["--if-new", "--revision", old], old)):
            cluster = Cluster(3, settings=CALM | LIGHT)
            restore(source, cluster[0], *flags)
            for node in cluster.nodes[1:]:
                restore(agent.destination, node, "--if-new")
            with cluster:
                for node in cluster.nodes:
                    same_keys(keys_at(node, revision_of(node)), states[expected])
                    wait_for("the removal of the backup", lambda: not list(node.data_dir.glob("restore.*")))


def test_initial_members_compare_the_plans_of_earlier_releases():
    """Such a plan has no moment.  Without changes, only the base tells the revision."""
    with small_backup() as (source, stale, _):
        put(source[0], "newest", "v")
        key = new_key(source.dir / "key")
        with Agent(source, source.dir / "newest", "--key-file", key, changes="1h") as newest:
            newest.wait_log("stored a base")
        for position, has_key in ((0, True), (1, True), (1, False)):
            cluster = Cluster(2, settings=CALM | LIGHT)
            restore(stale.destination, cluster[1 - position], "--if-new")
            restore(newest.destination, cluster[position], "--if-new", "--key-file", key)
            if has_key:
                cluster[position].settings["encryption.restore_key"] = f"file:{key}"
            for path in (node.data_dir / "restore.json" for node in cluster.nodes):
                plan = json.loads(path.read_text())
                del plan["moment"]
                path.write_text(json.dumps(plan))
            with cluster:
                equal("newest" in keys_at(cluster[0], revision_of(cluster[0])), has_key)
                equal("cannot be compared" in cluster[position].log(), not has_key)


def test_initial_members_wait_if_their_backups_contradict_each_other():
    with small_backup() as (_, longer, _), Cluster(settings=LIGHT) as other:
        with Agent(other, other.dir / "backups", changes="1h") as later:
            later.wait_saved()
        cluster = Cluster(2, settings=CALM | LIGHT)
        for node, agent in zip(cluster.nodes, (longer, later)):
            restore(agent.destination, node, "--if-new")
            node.start()
        wait_for("the refusal", lambda: b"but a later time" in cluster[0].http("GET", "/readyz")[1])
        for node in cluster.nodes:
            node.stop()
        shutil.rmtree(cluster.dir)


def test_reused_lease_id_and_revoked_key():
    with Cluster(settings=CALM | LIGHT) as cluster:
        node = cluster[0]
        call(node, "PUT", "/auth/users/app", {})
        key = call(node, "POST", "/auth/keys", {"user": "app"})["id"]
        with Agent(cluster, cluster.dir / "backups", changes="1h") as agent:
            agent.wait_log("stored a base")
            call(node, "DELETE", f"/auth/keys/{key}")
        with Agent(cluster, cluster.dir / "leases", changes="600ms") as leases:
            leases.wait_saved()
            call(node, "POST", "/leases", {"id": 7, "ttl": "100s"})
            leases.wait_saved(put(node, "k", "v", "?lease=7"))
            call(node, "DELETE", "/leases/7")
            call(node, "POST", "/leases", {"id": 7, "ttl": "1h"})
            put(node, "k", "v", "?lease=7")
        restored = cluster.make_node("--bootstrap")
        restore(leases.destination, restored)
        with running(restored):
            restored.wait_ready()
            equal(call(restored, "GET", "/leases/7")["ttl_ms"], 3_600_000)
        restore(agent.destination, restored)
        with running(restored):
            equal(call(restored, "GET", "/auth/keys")["keys"], [])


def test_an_export_has_a_start_and_an_end():
    with small_backup() as (_, agent, _):
        lines = client("backup", "export", "--from", agent.destination).splitlines()
        equal([line[len(line[:-1].rstrip()):-1] for line in lines], [" \t ", "", " \t \t\t"])


def test_verify_fails_in_a_full_tmpdir():
    with small_backup() as (cluster, agent, _):
        tmp = cluster.dir / "tmp"
        tmp.mkdir()
        for kib in (24, 32, 40, 48, 512):  # each size fills at another step of the server's start
            command = [*with_small_disks(f"{kib}k", tmp), CLIENT, "backup", "verify", "--restore",
                       "--from", agent.destination]
            done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT,
                                  env=os.environ | {"TMPDIR": str(tmp)})
            assert done.returncode == 5 and "No space left" in done.stderr, done


def test_a_restore_is_not_discarded_for_the_old_cluster():
    with Cluster(3, settings=CALM | LIGHT | {"membership.replace_ms": 500}) as cluster:
        first, _, third = cluster.nodes
        with Agent(cluster, cluster.dir / "backups") as agent:
            agent.wait_saved(put(first, "a", b"1"))
        old = first.status()["cluster_id"]

        def refuses_to_join(node):
            node.stop()
            report = restore(agent.destination, node)
            fails_to_start(node, "other nodes still run cluster " + old)
            return report

        refuses_to_join(third)
        shutil.rmtree(third.data_dir)
        third.start()
        third.wait_ready()
        wait_for("three voters", lambda: [m["role"] for m in cluster.leader().status()["members"]] == ["voter"] * 3)
        put(first, "later", b"1")  # this commits the promotion
        report = refuses_to_join(first)
        for node in cluster.running():
            node.stop()
            shutil.rmtree(node.data_dir)
        for node in cluster.nodes:
            node.start()
        equal(list(keys_at(third, report["new_revision"])), ["a"])
        assert third.status()["cluster_id"] != old


def test_a_killed_client_leaves_nothing_that_starts():
    with small_backup() as (cluster, agent, states):
        node = cluster.make_node("--bootstrap")
        command = ["backup", "restore", "--if-new", "--from", agent.destination, "--data-dir", node.data_dir]
        for number in itertools.count(1):
            shutil.rmtree(node.data_dir, ignore_errors=True)
            node.data_dir.mkdir()
            status = run_doomed([CLIENT, *command], "fsync", number).returncode
            if not (node.data_dir / "restore.snapshot").exists():
                fails_to_start(node, "did not finish")
            client(*command)
            with running(node):
                same_keys(keys_at(node, revision_of(node)), states[max(states)])
            if status == 0:
                break
            equal(status, -9)
        assert number > 6, number  # three files and their directory entries


def test_a_killed_server_repeats_the_replay():
    with small_backup() as (cluster, agent, states):
        with agent:
            agent.wait_until("a second base", lambda: len(agent.catalog()["bases"]) >= 2)
            for number in range(3):  # more than one batch of the replay
                put(cluster[0], f"large/{number % 2}", bytes([number]) * (3 * MIB))
            last = put(cluster[0], "a", b"2")
            agent.wait_saved(last)
        node = cluster.make_node("--bootstrap")
        expected = keys_at(cluster[0], last)
        # A read has 256 KiB.  Each group of kills ends one start after the other.
        for kills in ([("read", 2, "restore.changes")],
                      [("read", 30, "restore.changes"), ("read", 20, "restore.changes")],
                      [("/^rename", 1, "node.json.tmp"), ("read", 30, "restore.changes")],
                      [("/^unlink", 1, name) for name in ("restore.snapshot", "restore.changes")]):
            report = restore(agent.destination, node)
            for kill in kills:
                kill_before_it_serves(node, *kill)
            with running(node):
                same_keys(keys_at(node, report["new_revision"]), expected)
                assert not list(node.data_dir.glob("restore.*"))
        assert "replaying changes: at revision" in node.log()

        restore(agent.destination, node)
        with open(node.data_dir / "restore.changes", "r+b") as file:
            file.seek(MIB // 2)
            file.write(b"x")
        fails_to_start(node, "wrong checksum")
