#!/usr/bin/env python3
"""Goal: the tutorial in docs/develop/write-a-plugin.md works word for word, and installed links resolve.
Method: takes its files and commands from the installed copy, and runs them in an empty folder.
Only the ports are replaced.

Usage: follow_guide.py PREFIX [PAGE]
"""
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

prefix = Path(sys.argv[1])
installed = prefix / "share/doc/kvstore-server" / "docs/develop/write-a-plugin.md"
guide = Path(sys.argv[2] if sys.argv[2:] else installed).read_text()
tutorial = guide.split("\n## ")[1]


def blocks(language):
    return re.findall(rf"```{language}\b[^\n]*\n(.*?)```", tutorial, re.S)


def with_free_ports(commands):
    sockets = {port: socket.create_server(("127.0.0.1", 0)) for port in re.findall(r"\b[78]0\d\d\b", commands)}
    for port, bound in sockets.items():
        commands = re.sub(rf"\b{port}\b", str(bound.getsockname()[1]), commands)
    for bound in sockets.values():
        bound.close()
    return commands


def run(commands, folder):
    """Returns the exit status and the output, and leaves no process behind."""
    environment = dict(os.environ, PATH=f"{prefix}/bin:{os.environ['PATH']}", CXXFLAGS="-Wall -Wextra -Werror")
    with tempfile.TemporaryFile("w+") as output:
        shell = subprocess.Popen(["bash", "-exc", with_free_ports(commands)], cwd=folder, env=environment,
                                 stdout=output, stderr=output, start_new_session=True)
        status = shell.wait()
        try:
            os.killpg(shell.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass
        output.seek(0)
        text = output.read()
    print(text, flush=True)
    return status, text


for document in (prefix / "share/doc/kvstore-server").rglob("*.md"):
    for target in re.findall(r"\]\(([^):#]+)[)#]", document.read_text()):
        assert (document.parent / target).exists(), f"{document} links to {target}"

with tempfile.TemporaryDirectory() as name:
    folder = Path(name)
    (cmake,), (source,), (build, check, cluster) = blocks("cmake"), blocks("cpp"), blocks("bash")
    (folder / "CMakeLists.txt").write_text(cmake)
    (folder / "log_small.cpp").write_text(source)

    status, text = run(build, folder)
    assert status == 0 and "kvstore.log/1" in text, "the plugin does not load"
    assert run(check, folder)[0] == 0, "the plugin fails the check"
    status, text = run(cluster, folder)
    log = (folder / "n1.log").read_text()
    assert status == 0 and '"agree":true' in text and '"complete":true' in text, log
    assert "example.log-small" in log and "PLUGIN_BUG" not in log.upper(), log

    # A status that the table would lose is a compile-time error.
    (folder / "log_small.cpp").write_text(source.replace("void reset(", "kvs_status reset("))
    status, text = run(build, folder)
    assert status != 0 and "must return void" in text

    # The guide suggests this experiment.
    (folder / "log_small.cpp").write_text(re.sub(r".*sync_file.*\n", "", source))
    assert run(build, folder)[0] == 0
    status, text = run(check.strip() + " --include power-cut", folder)
    assert status == 1 and "--seed" in text, "the check accepts a plugin that never syncs"
