"""Goal: the programs read secrets, numbers, sizes, durations, times and addresses as people write
them, and print no character that controls a terminal.

Method: runs the client against real nodes.  tests/unit/sdk/text_test.cpp has the full tables.
"""
import base64
import json
import subprocess
import tempfile
from pathlib import Path

from accounts import FAST_HASH, ok
from client_test import Client, client_of
from harness import TIMEOUT, Cluster, basic, equal
from harness.pki import write

BOM = "\ufeff"


def test_secret_files():
    with tempfile.TemporaryDirectory() as folder:
        file, key = Path(folder) / "secret", Path(folder) / "key"
        write(file, f"{BOM}example\r\n\r\n".encode(), 0o600)
        write(key, BOM.encode() + base64.b64encode(bytes(32)) + b"\r\n", 0o600)
        settings = {"auth.required": True, "auth.root_password_file": str(file),
                    "encryption.key": f"file:{key}"}
        with Cluster(settings=settings | FAST_HASH, authorization=basic("root", "example")) as (node,):
            root = client_of(node, "http", "--user", "root", "--password-file", file)
            root(f"user add ann --new-password-file {file}")
            client_of(node, "http", "--user", "ann", KVSTORE_PASSWORD="example")("auth login")
            piped = client_of(node, "http", "--user", "root", "--password-file", "-")
            piped("put k -", input=f"{BOM}example\n\nvalue")
            equal(root("get k --raw"), "\nvalue")

            token = root("key create").strip()
            file.write_text(f"\n{token} \n")
            client_of(node, "http", "--token-file", file)("get k")
            client_of(node, "http", KVSTORE_TOKEN=token + "\r")("get k")
            file.write_text("example\n", encoding="utf-16")
            root.fails("get k", 2, "is UTF-16")


def test_quantities_and_addresses():
    with Cluster() as (node,):
        client = Client(f"127.0.0.1:{node.http_port}/api/v1/, http://127.0.0.1:{node.http_port}/api/v1")
        Client(f"http://127.0.0.1:{node.http_port}/kv").fails("get k", 2, "remove the path")
        for text, size in ("010", 10), ("1GiB", 1 << 30), ("1GB", 10**9):
            quota = client.json(f"namespace put a/ --keys-max 010 --bytes-max {text}")
            equal((quota["keys_max"], quota["bytes_max"]), (10, size))
            equal(ok(node, "PUT", "/namespaces/b", {"bytes_max": text})["bytes_max"], size)
        client.fails("namespace put a/ --bytes-max 1G", 2, "is not a size")
        client.fails(f"namespace put a/ --keys-max {2**64}", 2, "is too large")
        for text, minutes in ("7d", 7 * 24 * 60), ("1h30m", 90), ("5min", 5):
            equal(client.json(f"lease grant {text}")["ttl_ms"], minutes * 60_000)
            ok(node, "PUT", f"/kv/k?ttl={text}", {"value": ""})
            equal(client.json("get k")["ttl_ms"], minutes * 60_000)
        equal(client.json("lease grant 1h --id 010")["id"], 10)
        client("lease revoke 0010")


def test_times():
    with tempfile.NamedTemporaryFile("w") as file:
        for seq, time in enumerate(["11:59:59.999", "12:00:00.000"]):
            print(json.dumps({"format": 1, "ts": f"2026-03-01T{time}Z", "node": "n", "seq": seq + 1,
                              "do": "get", "status": "ok"}), file=file, flush=True)
        client = Client("127.0.0.1:1", TZ="XXX-9")
        for noon in "2026-03-01T13:00:00+01:00", "2026-03-01T07:00-0500", "2026-03-01T12:00":
            equal([client.json(f"audit {file.name} {flag} {noon}")["seq"] for flag in ("--until", "--since")],
                  [1, 2])


def test_control_characters_are_escaped():
    with Cluster() as (node,):
        client, odd = client_of(node, "http"), "\u009b\u202e\u2066\u2028"
        output = client(f"put k{odd[:-1]} -", input=odd)
        equal(client(f"get k{odd[:-1]}"), odd + "\n")
        for command in "list", "list --keys-only", "watch --from-revision 1 --count 1":
            text = client(command)
            assert odd[0] not in text and r"k\xc2\x9b" + odd[1:-1] in text, ascii(text)
        output += client("--format json watch --from-revision 1 --count 1")
        output += client(f"get x{odd[:-1]}", 1)
        assert not set(odd) & set(output), ascii(output)
        assert r"x\xc2\x9b\xe2\x80\xae" in output and r"k\u009b\u202e" in output, output


def test_key_commands():
    with Cluster() as (node,):
        client = client_of(node, "http")
        for number in range(2, 13):
            node.kv.Put(key="k\u202e".encode(), value=b"%d" % number)
        equal(client("get k\u202e --revision 010"), "10\n")
        assert r'"k\u202e"' in client("--format json list")
        for value, hints in (f"@{__file__}", True), ("@nobody", False):
            done = subprocess.run([*client.command, "put", "k", value], env=client.environment, text=True,
                                  capture_output=True, timeout=3 * TIMEOUT)
            equal((client("get k --raw"), "--file" in done.stderr), (value, hints))
