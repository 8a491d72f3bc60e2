"""Goal: import accepts what ordinary tools make of a list, and harms no other key.

Method: kvstore-client against a real server.
"""
import base64
import json

from cli import server
from harness import equal


def etcd_dump(revision, *keys):
    kvs = [{"key": base64.b64encode(key).decode(), "value": "eA=="} for key in keys]
    return json.dumps({"header": {"revision": revision}, "kvs": kvs}).encode()


def test_other_keys_keep_their_history():
    for protocol in "http", "grpc":
        with server(protocol) as cli:
            cli("import - --dry-run", input=etcd_dump(50, b"a"))
            assert "would be raised to 1000050" in cli.err
            cli.each("put own 1", "put own 2")
            for flags, keys in (("--keep-existing", [b"own"]), ("--keep-existing", [b"a"]),
                                ("", [b"a", b"a", b"b"]), ("--skip 1", [b"own", b"a", b"b"])):
                cli(f"import - {flags}", input=etcd_dump(50, *keys))
                assert "other keys" in cli.err and "--revision 1000050" in cli.err, cli.err
                equal(cli("get own --revision 2"), "1\n")
            cli("import -", input=etcd_dump(50, b"own", b"a", b"b"))
            assert cli.revision() > 1_000_050
            cli("import - --revision 5000000", input=etcd_dump(50, b"a"))
            equal(cli.revision(), 5_000_001)


def test_parts_of_a_list():
    with server() as cli:
        cli.fill(dict.fromkeys("abcd", "x"))
        for command in "list --all", "get --prefix ''":
            lines = cli(command + " --format json").encode().splitlines(keepends=True)
            for part in lines[:1], lines[:2], lines[2:], lines[::2]:
                equal(cli("import -", input=b"".join(part)), f"OK {len(part)} keys written\n")
                equal(cli.err, "")
        cli("import -", 5, input=cli("export").encode().splitlines()[0])
        assert "truncated" in cli.err


def test_skip_beyond_the_end():
    with server() as cli:
        dump = etcd_dump(50, b"a", b"b")
        cli("import - --skip 3", 5, input=dump)
        assert "--skip 3 is beyond the last entry, which is number 2" in cli.err
        equal(cli("import - --skip 2", input=dump), "OK 0 keys written\n")
        equal(cli.revision(), 1)


def test_excluded_prefixes_and_flags():
    keys = ["a/1", "b/1", *(f"c/{number}" for number in range(102))]
    export = json.dumps([{"key": key, "flags": 1, "value": "eA=="} for key in keys]).encode()
    with server() as cli:
        cli("import - --exclude-prefix ''", 2, input=export)
        equal(cli("import --exclude-prefix a/ --exclude-prefix b/ -", input=export),
              "OK 102 keys written, 2 excluded\n")
        equal(cli.err.splitlines()[1:], [f"  {key}" for key in keys[2:102]] + ["  and 2 more"])
        equal([item[0] for item in cli.state()], sorted(keys[2:]))
        # The excluded keys are not replaced, so they must keep their history.
        dump = etcd_dump(500, *(key.encode() for key in keys))
        equal(json.loads(cli("import - --exclude-prefix c/ --format json", input=dump))["excluded"], 102)
        assert "other keys" in cli.err, cli.err
