"""Goal: the steps in docs/security.md work as written.

Method: runs the page's bash blocks in an empty folder.  Only the ports are replaced.
"""
import functools
import os
import re
import signal
import subprocess
import tempfile
from pathlib import Path

from harness import BUILD, TIMEOUT, free_port
from protocol import ROOT


def test_sets_up_a_secured_cluster():
    blocks = re.findall(r"^```bash\n(.*?)^```", (ROOT / "docs/security.md").read_text(), re.M | re.S)
    port = functools.cache(lambda documented: str(free_port()))
    script = re.sub(r"\b(700|808)[1-3]\b", lambda found: port(found[0]), "".join(blocks))
    with tempfile.TemporaryDirectory(prefix="kvs-guide.") as folder:
        shell = subprocess.Popen(["bash", "-e", "-c", script], cwd=folder, start_new_session=True,
                                 env=os.environ | {"PATH": f"{BUILD}/bin:{os.environ['PATH']}"},
                                 stdout=open(f"{folder}/output", "w"), stderr=subprocess.STDOUT)
        try:
            shell.wait(3 * TIMEOUT)
        finally:
            if shell.returncode != 0:
                os.killpg(shell.pid, signal.SIGKILL)
            output = Path(folder, "output").read_text()
            print(output)
        assert shell.returncode == 0
        for expected in (r"aGVsbG8=", r"no write permission.*\n(.*\n)?exit code 7", r"exit code 6",
                         r" app .* txn ok .*app/greeting", r" root .* auth\.key\.create ",
                         r" app .* denied .*other/key"):
            assert re.search(expected, output), expected
