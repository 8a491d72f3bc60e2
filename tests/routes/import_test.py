"""Goal: import writes nothing of a truncated export, and reuses no revision of etcd.

Method: pipes the output of the real client, whole or changed, into an import.
"""
import json
import subprocess

from api import ok, put_all
from harness import CLIENT, TIMEOUT, Cluster, equal


def client(node, *arguments, input="", code=0):
    server = [] if "grpc" in arguments else ["--server", f"127.0.0.1:{node.http_port}"]
    done = subprocess.run([CLIENT, f"--timeout={TIMEOUT}s", *server, *arguments],
                          input=input, capture_output=True, text=True, timeout=2 * TIMEOUT)
    assert done.returncode == code, done
    return done


def test_a_truncated_export_writes_nothing():
    with Cluster() as cluster:
        node = cluster[0]
        put_all(node, {b"%04d" % i: b"x" for i in range(1200)})
        lines = client(node, "export").stdout.splitlines(keepends=True)
        equal([json.loads(line)["key"] for line in lines], [f"{i:04}" for i in range(1200)])
        client(node, "delete", "--all")
        assert "truncated" in client(node, "import", "-", input="".join(lines[:-1]), code=5).stderr
        equal(ok(node, "GET", "/kv")["items"], [])
        rewritten = [json.dumps(json.loads(line)) + "\n" for line in lines[:37]]  # as by jq
        for part, flags, has_note in ((lines, [], False), (rewritten, [], False),
                                      (lines[:37], ["--allow-partial"], False),
                                      (lines[:5] + lines[9:], [], True)):
            done = client(node, "import", "-", *flags, input="".join(part))
            equal((done.stdout, bool(done.stderr)), (f"OK {len(part)} keys written\n", has_note))


def test_an_etcd_dump_raises_the_revision_first():
    def dump(revision):
        return json.dumps({"header": {"revision": revision}, "count": 1,
                           "kvs": [{"key": "YQ==", "mod_revision": 2, "value": "MQ=="}]})

    with Cluster() as cluster:
        node = cluster[0]
        grpc = ["--protocol", "grpc", "--server", node.address]

        def imported(revision, *flags):
            client(node, *flags, input=dump(revision))
            return ok(node, "GET", "/kv/a")["mod_revision"]

        first = imported(40, "import", "-")
        assert first > 10**9
        equal(imported(40, "import", "-"), first + 1)
        second = imported(first, *grpc, "import", "-")
        assert second > first + 10**9
        equal(imported(second + 9, "import", "-", "--revision=1"), second + 1)
