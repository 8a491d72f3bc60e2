"""Runs the commands of a page in one shell, in its own network.  README.md has the conventions."""
import os
import select
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from harness.blocks import ROOT, blocks_of, missing_line

BUILD = Path(os.environ.get("KVS_BUILD", ROOT / "build")).resolve()
TIMEOUT = 600 if os.environ.get("KVS_SANITIZE") else 120  # seconds, for one block

# A busy test machine must not cause elections or timeouts that a reader would not see.
SETTINGS = "raft.election_timeout_ms=2000;raft.disk_stall_ms=60000;limits.request_timeout_ms=60000"


def isolation():
    """Returns the command that creates the namespaces.  When it ends, all processes in them end."""
    command = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--pid", "--mount-proc",
               "--kill-child", *([] if os.geteuid() == 0 else ["--map-root-user"])]
    probe = subprocess.run([*command, "true"], capture_output=True, text=True)
    if probe.returncode != 0:
        print(f"skipped: needs root or unprivileged user namespaces: {probe.stderr}")
        sys.exit(77)
    return command


class Shell:
    """A shell in the empty directory `folder`/work.  Its other files are in `folder`."""

    def __init__(self, name, folder):
        self._name, self._folder = name, folder
        (folder / "work").mkdir()
        environment = {key: value for key, value in os.environ.items()
                       if not key.startswith(("KVSTORE_", "ETCD")) and "proxy" not in key.lower()}
        environment |= {"PATH": f"{ROOT}/tests/docs/bin:{BUILD}/bin:{os.environ['PATH']}:/usr/sbin",
                        "HOME": str(folder), "KVS_BUILD": str(BUILD), "KVS_SOURCE": str(ROOT),
                        "KVSTORE_SET": SETTINGS, "KVS_PATIENCE": str(TIMEOUT // 2)}
        self._process = subprocess.Popen([*isolation(), "bash"], cwd=folder / "work",
                                         env=environment, stdin=subprocess.PIPE,
                                         stdout=subprocess.PIPE, bufsize=0, start_new_session=True)
        assert self._execute(f"source '{ROOT}/tests/docs/shell.sh'"), "the shell did not start"

    def _execute(self, command):
        """Returns false if the shell has exited or does not respond."""
        self._process.stdin.write(f"{command}\necho\n".encode())
        output = self._process.stdout
        return bool(select.select([output], [], [], TIMEOUT)[0] and output.read(1))

    def output(self, block):
        return (self._folder / f"{block.line}.out").read_text(errors="replace")

    def run(self, block, shown):
        where = f"{self._name}:{block.line}"
        mode = "_".join(block.words[1:])
        assert mode in ("run", "run_fails", "run_background"), f"{where}: unknown fence {block.words}"
        assert shown or mode == "run", f"{where}: this kind of block needs an output"
        stem = self._folder / str(block.line)
        # Empty lines give the commands the line numbers that they have in the page.
        stem.with_suffix(".sh").write_text("\n" * (block.line - 1) + block.text)
        succeeded = self._execute(f"_{mode} '{stem}.sh' </dev/null >'{stem}.out' 2>&1")
        deadline = time.monotonic() + (TIMEOUT if succeeded and mode == "run_background" else 0)
        while True:
            output = self.output(block)
            missing = next(filter(None, (missing_line(each, output) for each in shown)), None)
            if not missing or time.monotonic() >= deadline:
                break
            time.sleep(0.05)
        print(f"--- {where}\n{block.text.strip()}\n--- output\n{output[-5000:]}", flush=True)
        assert succeeded, f"{where}: the block failed, or did not end within {TIMEOUT} s"
        assert not missing, f"{where}: the output does not have the line: {missing}"

    def show_logs(self):
        for log in sorted([*self._folder.glob("*.out"), *self._folder.rglob("*.log")]):
            text = log.read_bytes()[-1500:]
            if text and b"\0" not in text:  # LevelDB's files have the same suffix
                print(f"--- end of {log.relative_to(self._folder)}\n{text.decode(errors='replace')}")

    def close(self):
        """Ends all processes.  A shell that is stuck is killed."""
        self._process.stdin.close()
        try:
            self._process.wait(1)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()


def run_text(name, text):
    """Runs the blocks of a Markdown text, and returns their output.  Fails at the first error."""
    steps = []
    for block in blocks_of(text):
        if block.words[:1] == ["bash"]:
            steps.append((block, []))
        elif block.is_output:
            assert steps, f"{name}:{block.line}: an output must follow a command"
            steps[-1][1].append(block)
    steps = [step for step in steps if step[0].is_run]
    assert steps, f"{name} has no block to run"
    with tempfile.TemporaryDirectory(prefix="kvs-docs.", ignore_cleanup_errors=True) as folder:
        shell = Shell(name, Path(folder))
        try:
            for block, shown in steps:
                shell.run(block, shown)
            return "".join(shell.output(block) for block, _ in steps)
        except AssertionError:
            shell.show_logs()
            raise
        finally:
            shell.close()


def run_page(name):
    run_text(name, (ROOT / name).read_text())
