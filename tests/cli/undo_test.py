"""Goal: `undo` restores exactly the earlier state, or says why it does not.

Method: changes keys on a real server, undoes that, and compares all keys.
"""
import datetime
import random
import time

from cli import server
from harness import MIB, equal, wait_for


def test_preview_and_confirmation():
    with server() as cli:
        cli.each("put p/changed old", "put p/deleted '\x1b'", "put p/same x", "put q old")
        to = cli.revision()
        cli.each("put p/changed new", "del p/deleted", "put p/new n", "put p/same x", "put q new")
        undo, newest = f"undo --prefix p/ --to {to}", cli.revision()
        preview = "replace  p/changed  old  (now new)\ncreate   p/deleted  \\x1b\ndelete   p/new  (now n)\n"
        equal(cli(f"{undo} --dry-run --yes"), f"{preview}Dry run: 3 keys would return to revision {to}\n")
        equal(cli(undo, 5, input=b"y\n"), preview)
        assert cli.on_terminal(undo, 5, lambda: b"").startswith(preview)
        cli(f"undo --all --to {newest + 1} --yes", 5)
        equal(cli.revision(), newest)
        assert f"--to {newest} (a revision) reverses" in cli.on_terminal(undo, 0, lambda: b"y")
        equal(cli.revision(), newest + 1)
        equal(cli("get --prefix ''").split(), "p/changed old p/deleted \x1b p/same x q new".split())
        equal(cli(undo), f"Nothing to undo since revision {to}\n")
        cli(f"undo q --to {to} --yes")
        equal(cli("get q"), "old\n")


def test_many_and_large_values():
    draw = random.Random(1)
    for protocol in "http", "grpc":
        with server(protocol) as cli:
            same, states = draw.randbytes(2 * MIB), []
            for number in range(2):
                cli("del --all")
                cli.fill({f"k{i}": draw.choice(["", "x", "y"]) for i in draw.sample(range(2500), 1500)})
                cli(f"put \udcff{number}", input=draw.randbytes(MIB))
                cli("put same", input=same)
                cli("put large", input=same + bytes([number]))
                states.append((cli.revision(), cli.state()))
            for revision, state in states:
                *steps, summary = cli.documents(f"undo --all --to {revision} --yes")
                equal(cli.state(), state)
                equal(summary["changed"], len(steps))
                assert "same" not in [step.get("key") for step in steps]


def test_lower_transaction_limit():
    with server(settings={"limits.txn_operations_max": 2}) as cli:
        cli.each("put a 1", "put b 1", "put c 1", "undo --all --to 1 --yes")
        equal(cli.state(), [])


def test_changes_after_the_preview():
    with server() as cli:
        cli.each("put a old", "put b old", "put d old", "lease grant 1h --id 7", "put e old --lease 7")
        cli("put large", input=b"x" * 2 * MIB)
        to = cli.revision()
        cli.each("del --all", "put a new", "put c new")

        def interfere():
            cli.each("put a later", "put b later", "put c later", "lease revoke 7", "compact")
            return b"y"

        equal(cli.on_terminal(f"undo --all --to {to}", 1, interfere).count("after the preview"), 4)
        equal(cli("get --prefix ''").split(), [*"a later b later c later d old large".split(), "x" * 2 * MIB])


def test_leases_and_ttls():
    with server() as cli:
        cli.each("lease grant 1h --id 7", "lease grant 1h --id 8", "put alive x --lease 7",
                 "put ended x --lease 8", "put ttl x --ttl 1h", "put permanent x",
                 "put released/7 x --lease 7", "put taken x --ttl 3s")
        to = cli("put expired x --ttl 100ms").split()[-1]
        wait_for("the expiry", lambda: cli("list expired --count") == "0\n")
        wait_for("the second expiry", lambda: cli("list taken --count") == "0\n")
        cli.each("lease revoke 8", "del --all", "put lock/7 x --lease 7", "put permanent x --ttl 1h",
                 "put taken y")
        steps = cli.documents(f"undo --all --to {to} --yes")[:-1]
        equal([step["key"] for step in steps if step["action"] == "skip"],
              ["ended", "expired", "lock/7", "released/7", "taken"])
        equal({key: (lease, ttl) for key, _, _, lease, ttl in cli.state()},
              {"alive": (7, None), "lock/7": (7, None), "permanent": (None, None), "ttl": (None, 3600000),
               "taken": (None, None)})


def test_a_ttl_key_of_another_holder():
    with server() as cli:
        cli.each("put passed A --ttl 1h", "put changed A --ttl 1h")
        to = cli.revision()
        cli.each("del passed", "put passed B --ttl 1h", "put changed B --ttl 1h", f"undo --all --to {to} --yes")
        equal([cli("get passed"), cli("get changed")], ["B\n", "A\n"])


def put_and_tell_time(cli, line):
    """Returns the time of the change.  Later changes get a later time."""
    cli("put " + line)
    ms = cli.documents("history --limit 1")[0]["time_ms"]
    wait_for("the next millisecond", lambda: time.time() * 1000 > ms + 2)
    return (datetime.datetime(1970, 1, 1) + datetime.timedelta(milliseconds=ms)).isoformat()


def test_times_and_compaction():
    with server() as cli:
        def preview(keys, to, code=0):
            return cli(f"undo {keys} --to {to} --dry-run", code).split("\n")[0]

        first, second = put_and_tell_time(cli, "p/a 1"), put_and_tell_time(cli, "p/a 2")
        equal(preview("--prefix p/", first), "replace  p/a  1  (now 2)")
        equal(preview("--prefix p/", "2001-01-01"), "delete   p/a  (now 2)")
        assert preview("--prefix p/", second).startswith("Nothing")

        cli.each("put other 1", "compact")
        retained = put_and_tell_time(cli, "other 2")
        cli("put p/a 3")
        for keys, to in ("--prefix p/", first), ("p/a", first), ("--prefix p/", second), ("p/a", 2):
            equal(preview(keys, to, 5), "")
        # The proof is the key's own oldest version, or a retained change of another key.
        equal(preview("p/a", second), "replace  p/a  2  (now 3)")
        equal(preview("--prefix p/", retained), "replace  p/a  2  (now 3)")


def test_with_access_to_one_prefix():
    with server() as cli:
        cli.each("role add root", "role add app --read-write p/", "put other x", "compact",
                 "lease grant 1h --id 7", "put other x --lease 7", "put p/a x --lease 7")
        for name in "root", "app":
            cli(f"user add {name} --no-password --role {name}")
            (cli.dir / name).write_text(cli(f"key create {name}"))
        cli.each("lease grant 1h --id 8 --token-file root", "put p/c x --lease 8 --token-file root")
        to = put_and_tell_time(cli, "p/b y")
        cli.each("del p/ --prefix", "auth on --force --token-file root")
        cli("undo --prefix p/ --to 2001-01-01 --yes --token-file app", 5)
        equal(cli(f"undo --prefix p/ --to {to} --yes --token-file app").count("may not use its lease"), 2)
        equal(cli("get --prefix p/ --token-file app"), "p/b\ny\n")
