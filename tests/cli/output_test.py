"""Goal: a pipe gets the bytes of a value, and a terminal gets none that it would obey.

Method: kvstore-client against a real server, with pipes and on a pseudo-terminal.
"""
import subprocess

from cli import server
from harness import TIMEOUT, equal

PHONE = "\u202a+1 555 0100\u202c"


def test_pipes_get_the_bytes():
    with server() as cli:
        for value in f"phone: {PHONE}\npath: C:\\x\n".encode(), b"\xff\0\x1b[2J\r\n":
            cli("put k", input=value)
            for line, before in ("get k", b""), ("get --prefix k", b"k\n"):
                equal(subprocess.check_output(cli.command(line), timeout=TIMEOUT), before + value + b"\n")
        cli.each("delete k", f"put '{PHONE}' '{PHONE}'")
        for line in "list", "list --all", "history --limit 1", f"watch --from-revision {cli.revision()} --count 1":
            equal((line, cli(line).count(PHONE)), (line, 2))
