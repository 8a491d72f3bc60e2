"""Goal: import accepts what ordinary tools make of a list, and makes no temporary key permanent.

Method: kvstore-client against a real server.
"""
import base64
import json

from cli import server
from harness import equal


def etcd_dump(revision, *keys):
    kvs = [{"key": base64.b64encode(key).decode(), "value": "eA=="} for key in keys]
    return json.dumps({"header": {"revision": revision}, "kvs": kvs}).encode()


def test_a_store_with_keys_issues_no_revision_of_etcd_again():
    for protocol in "http", "grpc":
        with server(protocol) as cli:
            cli.each("put own 1", "put own 2")
            cli("import - --dry-run", input=etcd_dump(50, b"a"))
            assert "would be raised" in cli.err
            cli("import - --revision 1", input=etcd_dump(50, b"a"))
            equal(cli("get own --revision 2"), "1\n")
            cli("import - --revision 60", input=etcd_dump(50, b"a"))
            equal(cli.revision(), 61)
            cli("import - --keep-existing", input=etcd_dump(50, b"b"))  # etcd may have reached 62 too
            assert cli.revision() > 1_000_050
            equal(cli("get own"), "2\n")
            cli("import -", 5, input=etcd_dump(2**64 - 1, b"a"))


def test_no_key_of_a_session_or_lease_becomes_permanent():
    def encode(*entries):
        return json.dumps(entries).encode()

    with server() as cli:
        export = encode(*({"key": key, "flags": flags, "value": ""} for key, flags in
                          [("a", 0), ("held/leader", 0), ("job/.lock", 0x2ddccbc058a50c18),
                           ("pool/.lock", 0xe0f69a2baa414de0)]))
        cli("import -", 5, input=export)
        assert "?recurse" in cli.err and cli.state() == [], cli.err
        cli("import - --exclude-prefix held/", input=export)
        cli("import -", input=encode({"Key": "b", "Flags": 0, "Value": None},
                                     {"Key": "leader", "Flags": 0, "Value": None, "Session": "4ca8e74b"}))
        cli("import - --revision 1", input=b'{"kvs": [{"key": "Yw==", "value": "eA==", "lease": "7"}]}')
        cli("import -", input=b'{"key": "d", "text": "", "lease": 7} {"key": "e", "text": "", "ttl_ms": 3600000}')
        equal([(item[0], item[4]) for item in cli.state()], [("a", None), ("b", None), ("e", 3_600_000)])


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
        dump = etcd_dump(500, *(key.encode() for key in keys))
        equal(json.loads(cli("import - --exclude-prefix c/ --format json", input=dump))["excluded"], 102)
