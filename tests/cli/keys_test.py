"""Goal: the commands that read and preview keys print the right thing, and change nothing.

Method: kvstore-client against a real server, over both protocols.
"""
import json
import re

from cli import server
from harness import MIB, equal

PROTOCOLS = "http", "grpc"


def test_history():
    for protocol in PROTOCOLS:
        with server() as cli:
            cli("user add ada --no-password")
            (cli.dir / "token").write_text(cli("key create ada"))
            cli.protocol = protocol
            cli.each("put a 1", "put ab x", "put a '\x1b[2J' --token-file token", "del a")
            equal(re.sub(r"(?m)^\d+  [-\d]+T[:.\d]+Z  ", "", cli("history a --prev")),
                  "-  delete  a  (was \\x1b[2J)\nada  put     a  \\x1b[2J  (was 1)\n-  put     a  1\n")
            last = cli.revision()
            (change,) = cli.documents(f"history a --revision {last - 1} --from-revision {last - 1} --keys-only")
            equal((change["user"], "value" in change), ("ada", False))
            equal(cli("history nothing", 1), "")

            keys = [f"many/{i:04}" for i in range(2100)]
            cli.fill(dict.fromkeys(keys, "x"))
            changes = cli.documents("history --prefix many/ --limit 0")
            equal(sorted(change["key"] for change in changes), keys)
            equal(changes, sorted(changes, key=lambda change: -change["revision"]))
            equal(cli.documents("history --limit 1001"), changes[:1001])
            assert "raise --limit" in cli.err

            before = cli("history ab")
            cli("compact")
            equal(cli("history ab"), before)
            assert "compacted" in cli.err
            cli("history a --from-revision 2", 5)


def test_export():
    with server() as cli:
        cli.each("put p/ttl x --ttl 1h", "put p/\udcff ''", "put q y")
        cli("put p/large", input=b"\0\xff" * MIB)
        state, revision = cli.state(), cli.revision()
        equal(cli("export p/ --output dump"), f"OK revision {revision}, 3 keys in dump\n")
        dump = (cli.dir / "dump").read_text()
        equal(list(map(json.loads, dump.splitlines())), cli.documents("list --prefix p/ --all"))
        cli("del p/ --prefix")
        equal(cli(f"export --prefix p/ --revision {revision}"), dump)
        cli("export --output dump", 5)
        cli("export p/ --output dump --force", 1)
        cli("export --output dump --force --revision 999", 5)
        equal([path.name for path in cli.dir.glob("dump*")], ["dump"])
        cli("import dump")
        equal(cli.state(), state)


def test_dry_run():
    dump = json.dumps({"header": {"revision": 50}, "count": 2, "kvs": [
        {"key": "YQ==", "value": "eA=="}, {"key": "eg==", "value": "eHh4" * MIB}]}).encode()
    for protocol in PROTOCOLS:
        with server(protocol) as cli:
            cli.each("put a 1", "put ab 2", "put b 3")
            revision = cli.revision()
            equal(cli("delete --prefix a --dry-run"), "a\nab\nDry run: 2 keys would be deleted\n")
            equal(cli("delete a --dry-run"), "a\nDry run: 1 key would be deleted\n")
            equal(json.loads(cli("delete --all --dry-run --format json")), {"deleted": 3, "dry_run": True})
            cli("delete z --dry-run", 1)
            cli("delete a --if-revision 99 --dry-run", 1)
            equal(cli("import - --dry-run", input=dump),
                  "replace  a\ncreate   z\nDry run: 2 keys would be written\n")
            assert "would be raised" in cli.err
            equal(cli("import - --dry-run --keep-existing", input=dump),
                  "keep     a\ncreate   z\nDry run: 1 key would be written, 1 kept\n")
            cli("import - --dry-run", 5, input=dump[:-1])
            equal(cli.revision(), revision)


def test_forms_of_other_programs():
    for protocol in PROTOCOLS:
        with server(protocol) as cli:
            cli("put c/a", input=b"one")
            cli.each("put c/b two", "put d x")
            cli("put c/a", 2)
            equal(cli("get --prefix c/"), "c/a\none\nc/b\ntwo\n")
            equal(cli("get c/ --prefix --keys-only"), "c/a\nc/b\n")
            equal(cli("list c/"), cli("list --prefix c/"))
            equal([cli("list c/ --count"), cli("get '' --prefix --count"), cli("list z --count")],
                  ["2\n", "3\n", "0\n"])
            equal(cli(f"list --count --revision {cli.revision() - 2}"), "1\n")


def test_terminal():
    with server() as cli:
        equal(cli("lease grant 3548s --id 7"), "OK lease 7 ttl 3548000ms\n")
        assert "3548000ms" in cli("lease list")
        assert "59m 8s" in cli.on_terminal("lease list")
        cli.each("put a 1", "export --output dump")
        equal(cli("import dump"), "OK 1 keys written\n")
        equal(cli.on_terminal("import dump"), "OK 1 key written\n")
        assert "VALUE" in cli.on_terminal("put a", 2)
        for line, code in ("get c/", 1), ("history c/", 1), ("undo c/ --to 1", 0):
            assert "add --prefix" in cli.on_terminal(line, code, term="xterm")
            cli(line, code)
            assert "--prefix" not in cli.err


def test_transaction_in_the_help():
    with server() as cli:
        cli("put port 8080")
        cli("txn -", input=re.search(r'\{"compares".*\}', cli("txn --help"), re.S)[0].encode())
        equal(cli("get owner"), "me\n")
