"""Goal: the server tells systemd its state, and SIGHUP applies the keys that need no restart.

Method: the test plays systemd.  It owns the notification socket of real servers.
"""
import contextlib
import ctypes
import json
import os
import signal
import socket
import subprocess
import tempfile
import uuid
from pathlib import Path

from harness import BUILD, TIMEOUT, Cluster, equal, spawn, wait_for


class Supervised:
    """A server with a notification socket.  It waits for a second member that never starts."""

    def __init__(self, folder, wrapper=(), abstract=False, **environment):
        address = f"@kvs-{uuid.uuid4()}" if abstract else f"{folder}/notify"
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(address.replace("@", "\0"))
        self.process = spawn([*wrapper, BUILD / "bin/kvstore-server", "--node-id=n", "--http-port=0",
                              "--bind-address=127.0.0.1:0", f"--data-dir={folder}/data",
                              "--initial-members=absent=127.0.0.1:1,n=127.0.0.1:2"],
                             env=os.environ | environment | {"NOTIFY_SOCKET": address})

    def until(self, text):
        """Returns the messages up to the first one that contains the text."""
        self.socket.settimeout(TIMEOUT)
        messages = [""]
        while text not in messages[-1]:
            assert len(messages) < 1000, f"no {text} in {set(messages)}"
            messages.append(self.socket.recv(4096).decode())
        return messages[1:]

    def falls_silent(self, seconds):
        """Returns true if there is a pause of this length within the next 20 messages."""
        self.socket.settimeout(seconds)
        try:
            for _ in range(20):
                self.socket.recv(4096)
        except TimeoutError:
            return True
        return False

    def close(self):
        self.process.kill()
        self.process.wait()


@contextlib.contextmanager
def supervised(prepare=lambda folder: None, **options):
    with tempfile.TemporaryDirectory(prefix="kvs-notify.", ignore_cleanup_errors=True) as folder:
        prepare(Path(folder))
        with contextlib.closing(Supervised(folder, **options)) as server:
            yield server


def test_reports_each_state_without_a_leader():
    with supervised(abstract=True) as server:
        server.until("READY=1")
        status = server.until("absent")[-1]
        assert "STATUS=unavailable, follower; bootstrap: " in status, status
        server.process.send_signal(signal.SIGHUP)
        server.until("RELOADING=1")
        equal(server.until("=")[0], "READY=1")
        server.process.terminate()
        server.until("STOPPING=1")
        equal(server.process.wait(TIMEOUT), 0)


def test_the_watchdog_needs_the_raft_thread():
    seize, interrupt, detach, all_threads = 0x4206, 0x4207, 17, 0x40000000
    ptrace = ctypes.CDLL(None).ptrace
    with supervised(WATCHDOG_USEC="400000") as server:
        server.until("READY=1")
        server.until("WATCHDOG=1")
        thread, = [int(task.name) for task in Path(f"/proc/{server.process.pid}/task").iterdir()
                   if (task / "comm").read_text() == "kvs-raft\n"]
        # Unlike SIGSTOP, this stops only one thread.
        equal((ptrace(seize, thread, None, None), ptrace(interrupt, thread, None, None)), (0, 0))
        os.waitpid(thread, all_threads)
        try:
            assert server.falls_silent(1)
        finally:
            ptrace(detach, thread, None, None)
        server.until("WATCHDOG=1")


def test_the_watchdog_of_another_process_is_left_alone():
    own_pid = ["sh", "-c", 'WATCHDOG_PID=$$ exec "$@"', "sh"]
    for wrapper, resets in (own_pid, True), ((), False):
        with supervised(wrapper=wrapper, WATCHDOG_USEC="400000", WATCHDOG_PID=str(os.getpid())) as server:
            messages = server.until("READY=1") + server.until("STATUS=")
            equal(any("WATCHDOG=1" in message for message in messages), resets)


def test_only_a_start_that_progresses_gets_more_time():
    slow_disk = ["strace", "-DD", "-o/dev/null", "-etrace=fsync", "-einject=fsync:delay_exit=2s"]
    with supervised(wrapper=slow_disk) as server:
        for _ in range(2):
            assert "READY=1" not in server.until("EXTEND_TIMEOUT_USEC=")

    def hang(folder):  # opening a FIFO blocks until it has a writer
        (folder / "data").mkdir()
        os.mkfifo(folder / "data/acknowledged.json")

    with supervised(hang) as server:
        assert "READY=1" not in server.until("EXTEND_TIMEOUT_USEC=")
        assert server.falls_silent(2)


def test_an_error_at_the_start_has_a_priority_only_in_the_journal():
    with tempfile.TemporaryFile() as journal:
        status = os.fstat(journal.fileno())
        for inode in (status.st_ino, status.st_ino + 1):
            subprocess.run([BUILD / "bin/kvstore-server"], stderr=journal,
                           env=os.environ | {"JOURNAL_STREAM": f"{status.st_dev}:{inode}"})
        journal.seek(0)
        equal([line.split(b":")[0] for line in journal], [b"<3>kvstore-server", b"kvstore-server"])


def test_reload_applies_history_and_membership():
    with tempfile.NamedTemporaryFile("w") as file:
        config = Path(file.name)
        config.write_text("{}")
        cluster = Cluster(settings={"raft.disk_stall_ms": 60_000,
                                    "limits.request_timeout_ms": 60_000})
        node = cluster[0]
        node.flags += ["--config", config]
        with cluster:
            revision = [node.kv.Put(key=b"k", value=b"v").header.revision for _ in range(3)][0]
            old = lambda: node.http("GET", f"/api/v1/kv/k?revision={revision}")[0]
            joiner = cluster.add_node(admit=False)
            wait_for("the refusal", lambda: b"not admitted" in joiner.http("GET", "/readyz")[1])
            equal(old(), 200)

            config.write_text(json.dumps({"history": {"keep_revisions": 0, "keep_ms": 0},
                                          "membership": {"admit": ["node*"]},
                                          "limits": {"reads_max": 500}}))
            node.reload()
            assert 'changes that need a restart: limits.reads_max"' in node.log()
            wait_for("the compaction", lambda: old() == 410)
            joiner.wait_ready()
