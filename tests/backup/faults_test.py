"""Goal: no fault of the agent, the cluster or the destination makes a backup wrong or stops it.

Method: causes the fault, lets the agent continue, and compares the files with the history of the
cluster.  A script named rclone stands in for a destination that hangs, fails or damages data.
"""
import base64
import contextlib
import json
import os
import random
import shutil
import signal
import threading
import time
from pathlib import Path

from agent import CALM, Agent, call, client, put, read_change_file
from harness.disks import with_small_disks
from checks import check_complete, recorded, status
from harness import MIB, Cluster, equal
from harness.relay import Relay

# The operations of the agent on a local folder.  Each one first runs the file "hook" and $HOOK.
RCLONE = """#!/bin/bash
operation=$1
while [ "$1" != -- ]; do shift; done
[ $operation != copyto ] || shift
path=${2#remote:}
[ $operation != backend ] || exec echo '{"Features": {"BucketBased": false, "Move": true}}'
. "$(dirname "$0")/hook"
eval "$HOOK"
case $operation in
  lsf) [ -e "$path" ] || exit 3; [ -d "$path" ] && name=%P || name=%f
       find "$path" -ignore_readdir_race -type f -printf "%s;$name\\n" ;;
  copyto) mkdir -p "${path%/*}"; cat > "$path" ;;
  cat) cat "$path" ;;
  moveto) mv "$path" "${3#remote:}" ;;
  delete) cd "$path" && xargs rm -f ;;
esac
"""


class ScriptedAgent(Agent):
    """An agent that reaches its directory through RCLONE."""

    def __init__(self, cluster, *flags):
        self.bin = cluster.dir / "bin"
        self.bin.mkdir()
        (self.bin / "rclone").write_text(RCLONE)
        (self.bin / "rclone").chmod(0o700)
        self.hook("")
        super().__init__(cluster, f"rclone:remote:{cluster.dir}/to", *flags,
                         env={"PATH": f"{self.bin}:{os.environ['PATH']}"})
        self.destination = cluster.dir / "to"

    def hook(self, text):
        (self.bin / "new").write_text(text)
        (self.bin / "new").rename(self.bin / "hook")

    @contextlib.contextmanager
    def blocking(self, suffix):
        """Uploads of such files hang.  Yields a function that waits for the first of them."""
        gate, reached = self.bin / "gate", self.bin / "reached"
        gate.touch()
        self.hook(f'[[ $operation$path == copyto*{suffix}.* ]] && touch {reached} && '
                  f'while [ -e {gate} ]; do sleep 0.05; done')
        try:
            yield lambda: self.wait_until("the upload", reached.exists)
        finally:
            gate.unlink()


@contextlib.contextmanager
def writing(node):
    """Writes transactions of several keys in the background."""
    stopped = threading.Event()

    def write():
        while not stopped.wait(0.02):
            node.http("POST", "/api/v1/txn",
                      {"then": [{"op": "put", "key": f"k{n}", "text": "v"} for n in range(3)]})
    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()


@contextlib.contextmanager
def slow_link(node, bytes_per_second):
    """Yields an address of the node's HTTP API at which each response is throttled."""
    def throttle(pieces):
        for piece in pieces:
            yield piece
            time.sleep(len(piece) / bytes_per_second)

    with Relay(node.http_port, lambda link: link.forward(responses=throttle)) as relay:
        yield relay.address


def release_key(node):
    """Saves the time until the lease of a dead agent expires."""
    call(node, "DELETE", "/kv/_kvstore/backup/default")


def test_kill_at_each_step():
    steps = [("copyto", ""), ("copyto", 'mkdir -p "${path%/*}"; head -c 20 > "$path";'), ("cat", ""),
             ("moveto", ""), ("moveto", 'mv "$path" "${3#remote:}";')]
    with Cluster(settings=CALM) as cluster:
        node, agent = cluster[0], ScriptedAgent(cluster)
        with writing(node):
            for suffix, (operation, effect) in ((s, step) for s in ("snapshot", "changes") for step in steps):
                # Other renames fail.  One that outlived the agent would cause an overlap.
                agent.env["HOOK"] = f"""
                    if [[ $operation$path == {operation}*.{suffix}.* ]]; then {effect} kill -9 $PPID; exit 1; fi
                    [ $operation != moveto ] || exit 1"""
                equal(agent.start().wait_exit(), -signal.SIGKILL)
                release_key(node)
            del agent.env["HOOK"]
            bases = agent.log().count("stored a base")
            with agent:
                agent.wait_log("stored a base", bases + 1)
                agent.wait_saved(put(node, "last", "v"))
        assert list(agent.destination.glob("*/*.part"))
        for base in agent.catalog()["bases"]:
            client("snapshot", "status", agent.destination / base["path"])
        check_complete(agent)


def test_leader_killed_and_server_paused():
    with Cluster(3, settings={"raft.election_timeout_ms": 500}) as cluster, \
         Agent(cluster, cluster.dir / "to", "--timeout", "1s") as agent:
        agent.wait_saved(put(cluster[0], "k", "1"))
        # The watch is on the first server.  It stays open, and delivers nothing.
        cluster[0].pause()
        agent.wait_saved(put(cluster.leader(), "k", "2"))
        cluster[0].resume()
        cluster.leader().kill()
        agent.wait_saved(put(cluster.leader(), "k", "3"))
        agent.kill()
        equal(recorded(agent)[-1].value, b"3")
        check_complete(agent)


def test_gap_after_compaction():
    with Cluster(settings=CALM) as cluster:
        node, agent = cluster[0], Agent(cluster, cluster.dir / "to")
        with agent:
            agent.wait_saved()
        revisions = [put(node, "k", "not recorded") for _ in range(3)]
        call(node, "POST", "/admin/compact", {"revision": revisions[-1]})
        with agent:
            agent.wait_log("gap: revision")
            agent.wait_saved(put(node, "k", "after the compaction"))
            call(node, "POST", "/admin/bump-revision", {"revision": 1_000_000})
            agent.wait_saved(put(node, "k", "after the bump"))
            put(node, "k", "last")
        equal(recorded(agent)[-1].value, b"last")
        check_complete(agent, has_gaps=True)


def test_large_value_whose_key_fits_no_request():
    with Cluster(settings=CALM | {"limits.key_bytes_max": 65536}) as cluster:
        node = cluster[0]
        with Agent(cluster, cluster.dir / "to") as agent:
            agent.wait_saved()
            revision = node.kv.Put(key=b"\xff" * 20_000, value=bytes(MIB + 1)).header.revision
            agent.wait_log(f"gap: a value of revision {revision} cannot be read")
            agent.wait_saved(revision)
            put(node, "k", "later")
        [item] = [json.loads(line) for line in
                  client("backup", "export", "--from", agent.destination).splitlines()
                  if "key_base64" in line]
        assert base64.b64decode(item["value"]) == bytes(MIB + 1)
        check_complete(agent, has_gaps=True)


def test_large_value_that_takes_longer_than_the_timeout():
    with Cluster(settings=CALM) as cluster, slow_link(cluster[0], MIB) as address:
        agent = Agent(cluster, cluster.dir / "to", "--timeout", "1s")
        agent.command[agent.command.index("--server") + 1] = address
        value = random.randbytes(2 * MIB)
        with agent:
            agent.wait_saved()
            agent.wait_saved(put(cluster[0], "k", value))
        assert recorded(agent)[-1].value == value


def test_cluster_that_returns_to_an_earlier_state():
    """The changes of the second history must not continue those of the first one."""
    for overtakes in (False, True):
        with Cluster(settings=CALM | {"limits.disk_reserve_bytes": 0}) as cluster:
            node, image = cluster[0], cluster.dir / "image"
            if overtakes:  # only the age of the status key can then reveal it
                put(node, "_kvstore/backup/default", "{}")
            node.stop()
            shutil.copytree(node.data_dir, image)
            node.restart()
            for _ in range(10):
                put(node, "k", "v")
            with Agent(cluster, cluster.dir / "to") as agent:
                agent.wait_saved()
                agent.process.send_signal(signal.SIGSTOP)
                node.stop()
                shutil.rmtree(node.data_dir)
                image.rename(node.data_dir)
                node.restart()
                if overtakes:
                    call(node, "POST", "/admin/bump-revision", {"revision": 1_000_000})
                agent.process.send_signal(signal.SIGCONT)
                equal(agent.wait_exit(), 5)
                assert "has returned to an earlier state" in agent.log(), agent.log()


def test_earlier_state_whose_revision_has_passed_the_backup():
    for case in ("stopped", "running", "only a base", "compacted"):
        with Cluster(settings=CALM | {"limits.disk_reserve_bytes": 0}) as cluster:
            node, image = cluster[0], cluster.dir / "image"
            node.stop()
            shutil.copytree(node.data_dir, image)
            node.restart()
            put(node, "lost", "v")
            with Agent(cluster, cluster.dir / "to", changes="1h" if case == "only a base" else "100ms") as agent:
                agent.wait_log("stored a base")
                if case == "only a base":
                    agent.kill()
                else:
                    agent.wait_saved(put(node, "lost", "again"))
                    agent.process.send_signal(signal.SIGSTOP) if case == "running" else agent.stop()
                last = put(node, "unsaved", "v")
                node.stop()
                shutil.rmtree(node.data_dir)
                image.rename(node.data_dir)
                node.restart()
                while (revision := put(node, "new", "v")) < last + 2:
                    continue
                if case == "compacted":
                    call(node, "POST", "/admin/compact", {"revision": revision})
                agent.process.send_signal(signal.SIGCONT) if case == "running" else agent.start()
                if case in ("stopped", "running"):
                    equal(agent.wait_exit(), 5)
                    assert "has returned to an earlier state" in agent.log(), agent.log()
                else:
                    agent.wait_log("gap: revision")
                    agent.wait_saved(revision)
            for period in agent.catalog()["periods"]:
                lines = client("backup", "export", "--from", agent.destination, "--revision", period["last_revision"])
                assert ('"lost"' in lines) != ('"new"' in lines), (case, lines)
            assert not [change for change in recorded(agent) if change.key == b"new"], case


def test_standby_replaces_an_agent_that_cannot_store():
    for hook in ("[ $operation = copyto ] && exit 1", "[[ $path == *.changes.* ]] && exec sleep 1000",
                 "[[ $path == *.snapshot.* ]] && exit 1", "[[ $path == *.snapshot.* ]] && exec sleep 1000"):
        with Cluster(settings=CALM) as cluster, ScriptedAgent(cluster, "--base", "1s") as first:
            first.wait_until("a change file", lambda: list(first.destination.glob("*/*.changes")))
            first.wait_saved()
            first.hook(hook)
            revision = put(cluster[0], "k", "v")
            with Agent(cluster, first.destination) as second:
                second.wait_log("stored a base")
                first.wait_log("standing by")
                second.wait_saved(revision)
                first.hook("exit 1")  # a standby that cannot take over keeps trying
            first.wait_log("cannot read the backups")
            first.hook("")
            first.wait_saved(put(cluster[0], "k", "again"))
            first.stop()
            check_complete(first, may_overlap=True)


def test_new_agent_survives_one_failed_upload():
    with Cluster(settings=CALM) as cluster:
        agent = ScriptedAgent(cluster)
        agent.hook(f"[ $operation = copyto ] && mkdir {cluster.dir}/failed && exit 1")
        with agent:
            agent.wait_saved()
        assert (cluster.dir / "failed").exists()


def test_slow_uploads_do_not_keep_handing_over():
    with Cluster(settings=CALM) as cluster, ScriptedAgent(cluster) as agent:
        agent.wait_saved()
        agent.hook("[[ $operation$path == copyto*.changes.* ]] && sleep 3.5")
        for value in ("first", "second"):
            agent.wait_saved(put(cluster[0], "k", value))
        agent.hook("")
        assert agent.log().count("may take over") <= 1


def test_stall_ends_with_its_cause():
    with Cluster(settings=CALM) as cluster:
        node, tmp = cluster[0], cluster.dir / "tmp"
        tmp.mkdir()
        with Agent(cluster, cluster.dir / "to", env={"TMPDIR": str(tmp)}) as agent:
            agent.wait_saved()
            tmp.rmdir()
            put(node, "k", "lost")
            agent.wait_log("may take over")
            call(node, "POST", "/admin/compact", {"revision": put(node, "k", "last")})
            agent.wait_log("gap:")
            tmp.mkdir()
            agent.wait_until("the status key", lambda: status(node))


def test_stop_does_not_wait_for_a_scheduled_base():
    with Cluster(settings=CALM) as cluster, ScriptedAgent(cluster, "--base", "1s") as agent:
        agent.wait_log("stored a base")
        with agent.blocking("snapshot") as wait_for_upload:
            wait_for_upload()
            put(cluster[0], "k", "v")
            agent.stop()
        equal(recorded(agent)[-1].key, b"k")


def test_standby_and_paused_holder():
    with Cluster(settings=CALM) as cluster:
        node, to = cluster[0], cluster.dir / "to"
        with Agent(cluster, to) as first, writing(node):
            first.wait_saved()
            with Agent(cluster, to) as second:
                # Either one may hold the key, because a busy machine can delay a renewal.
                second.wait_until("a standby", lambda: "standing by" in first.log() + second.log())
                first.process.send_signal(signal.SIGSTOP)
                second.wait_log("stored a base")
                second.wait_saved(put(node, "paused", "v"))
                first.process.send_signal(signal.SIGCONT)
                first.wait_log("standing by")
            first.wait_log("stored a base", 2)
            first.wait_saved(put(node, "resumed", "v"))
        check_complete(first, may_overlap=True)


def test_slow_base_does_not_delay_changes():
    with Cluster(settings=CALM) as cluster:
        agent = ScriptedAgent(cluster)
        with contextlib.ExitStack() as running:
            with agent.blocking("snapshot") as wait_for_upload:
                running.enter_context(agent)
                wait_for_upload()
                put(cluster[0], "k", "v")
                agent.wait_until("the change", lambda: any(
                    read_change_file(path) for path in agent.destination.glob("*/*.changes")))
            agent.wait_saved()
        check_complete(agent)


def test_changes_wait_for_a_slow_destination():
    with Cluster(settings=CALM) as cluster, ScriptedAgent(cluster) as agent:
        agent.wait_saved()
        with agent.blocking("changes") as wait_for_upload:
            put(cluster[0], "k", "first")
            wait_for_upload()
            revisions = [put(cluster[0], "k", str(number)) for number in range(20)]
        agent.wait_saved(revisions[-1])
        agent.stop()
        check_complete(agent)


def test_destination_that_damages_files():
    with Cluster(settings=CALM) as cluster, ScriptedAgent(cluster) as agent:
        agent.wait_saved()
        for number, damage in enumerate(["truncate -s -1", "echo >>", "sed -i 1s/K/X/"]):
            failures = agent.log().count("differs from the data")
            agent.hook(f'[ $operation = cat ] && {damage} "$path"')
            revision = put(cluster[0], "k", str(number))
            agent.wait_log("differs from the data", failures + 2)
            agent.hook("")
            agent.wait_saved(revision)
        agent.stop()
        equal(list(agent.destination.glob("*/*.part")), [])
        check_complete(agent)


def test_full_disks():
    """The destination and TMPDIR are small file systems in the agent's own mount namespace."""
    with Cluster(settings=CALM) as cluster:
        node, to, tmp = cluster[0], cluster.dir / "to", cluster.dir / "tmp"
        wrapper = with_small_disks("1m", to, tmp)
        with Agent(cluster, to, wrapper=wrapper, env={"TMPDIR": str(tmp)}) as agent:
            agent.wait_log("stored a base")
            inside = lambda path: Path(f"/proc/{agent.process.pid}/root{path}")
            agent.destination = inside(to)
            # ThreadSanitizer keeps a file of its own in TMPDIR.
            free = {folder: shutil.disk_usage(inside(folder)).free for folder in (to, tmp)}
            for folder, message in ((to, "cannot store the changes"), (tmp, "cannot record the changes")):
                filler = inside(folder) / "filler"
                agent.wait_until("space for the filler", lambda: filler.write_bytes(bytes(free[folder] - (200 << 10))))
                revision = put(node, folder.name, random.randbytes(300 << 10))
                agent.wait_log(message)
                filler.unlink()
                agent.wait_saved(revision)
            assert "No space left on device" in agent.log()
            agent.process.send_signal(signal.SIGSTOP)
            os.waitid(os.P_PID, agent.process.pid, os.WSTOPPED)
            equal([change.key for change in recorded(agent)], [b"to", b"tmp"])
            check_complete(agent)
            agent.process.send_signal(signal.SIGCONT)


def test_cluster_that_refuses_writes():
    with Cluster(settings=CALM) as cluster:
        node = cluster[0]
        revision = put(node, "k", "v")
        call(node, "PUT", "/namespaces/_kvstore%2F", {"bytes_max": 1})
        with Agent(cluster, cluster.dir / "to") as agent:
            agent.wait_saved(revision)
            agent.wait_saved(call(node, "DELETE", "/kv/k")["revision"])
            assert "cannot write _kvstore/backup/default" in agent.log() and status(node) is None
        check_complete(agent)


def test_missing_and_impossible_files():
    with Cluster(settings=CALM) as cluster:
        node = cluster[0]
        with Agent(cluster, cluster.dir / "to", changes="50ms") as agent:
            agent.wait_saved()
            catalog = agent.wait_saved(put(node, "k", "1"))
            (agent.destination / catalog["changes"][-1]["path"]).unlink()
            agent.wait_log("have disappeared")
            agent.wait_log("stored a base (gap)")
            put(node, "k", "2")
        equal(recorded(agent, agent.catalog()["periods"][-1]["first_revision"])[-1].value, b"2")

        (agent.destination / catalog["cluster_id"] / "000099999999-20260301T000000.000Z.snapshot").touch()
        equal(agent.start().wait_exit(), 5)
        assert "move that folder away" in agent.log()
