"""Goal: a pipe gets the bytes of a value, and a terminal gets none that it would obey.

Method: kvstore-client against a real server, with pipes and on a pseudo-terminal.
"""
import os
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


def test_terminals_get_no_controls():
    with server() as cli:
        cli("put k", input=f"safe\rfake\n\x1b[2J\x9b\t{PHONE} C:\\x".encode())
        shown = "safe\\rfake\n\\x1b[2J\\xc2\\x9b\t\\xe2\\x80\\xaa+1 555 0100\\xe2\\x80\\xac C:\\x"
        equal(cli.on_terminal("get k"), shown + "\n")
        equal(cli.on_terminal("get k --raw"), shown)
        cli("put 'k\x1b' 'safe\rfake'")
        (cli.dir / "audit.log").write_text(
            '{"format":1,"ts":"2026-03-01T12:00:00.000Z","node":"n","seq":1,"do":"\x9b\x7f","status":"ok"}\n')
        for line, code in (("get --prefix k", 0), ("list", 0), ("list --all", 0), ("history --prev", 0),
                           ("watch --from-revision 2 --count 2", 0), ("export", 0),
                           ("undo --all --to 2 --dry-run", 0),
                           ("audit audit.log --format json", 0), ("get k --output /dev/stdout", 5),
                           ("snapshot save -", 5), ("list --limit '\x1b[2J'", 2), ("get k '\x1b[2J'", 2)):
            text = cli.on_terminal(line, code)
            assert text.replace("\n", "").replace("\t", "").isprintable(), (line, text)


def test_a_snapshot_replaces_only_a_file():
    with server() as cli:
        os.mkfifo(cli.dir / "pipe")
        (cli.dir / "link").symlink_to("pipe")
        for name in "pipe", "link":
            cli(f"snapshot save {name} --force", 5)
            assert "is not a regular file" in cli.err and (cli.dir / name).is_fifo()


def test_wide_characters_align():
    columns = {"abcdefgh": 8, "e\u0301": 1, "配置/键": 7, "한글": 4, "🙂": 2}
    with server() as cli:
        cli.fill(dict.fromkeys(columns, "x"))
        equal(cli("list").splitlines()[1:],
              [key + " " * (10 - width) + "2         1        x" for key, width in columns.items()])
