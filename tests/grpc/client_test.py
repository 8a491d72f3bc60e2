"""Runs kvstore-client over HTTP and over gRPC, and expects the same output and exit codes."""
import json
import random
import re
import shlex
import subprocess

from harness import BUILD, MIB, TIMEOUT, Cluster, Program, equal, free_port, wait_for

PROTOCOLS = "http", "grpc"

DOCUMENTS = {
    "then.json": {
        "compares": [{"key": "a", "target": "exists"}, {"prefix": "no", "target": "exists", "value": False},
                     {"key": "a", "target": "value", "op": "!=", "text": ""},
                     {"key": "a", "target": "version", "op": ">", "value": 0}],
        "then": [{"op": "put", "key_base64": "/wA=", "value": "AP8=", "ttl": 600, "prev": True},
                 {"op": "put", "key": "a", "keep_value": True, "prev": True, "keys_only": True},
                 {"op": "get", "key": "big"}, {"op": "get", "key": "no"},
                 {"op": "range", "limit": 2, "reverse": True, "total": True},
                 {"op": "range", "start": "a", "end": "c", "count_only": True},
                 {"op": "delete", "prefix": "12", "prev": True}, {"op": "delete", "key": "no"}]},
    "else.json": {"compares": [{"key": "a", "target": "mod_revision", "op": "<", "value": 1}],
                  "else": [{"op": "get", "key": "a"}]},
    "typo.json": {"then": [{"op": "delete", "all": True, "limt": 1}]},
    "zero.json": {"then": [{"op": "delete", "all": True, "limit": 0}]},
    "everything.json": {"then": [{"op": "delete", "prefix": ""}]},
    "deep.json": json.loads("[" * 100 + "]" * 100),
}

# An exit code and a command.  With "~", the wording of the error may differ.
SCRIPT = """
0 put a 1
0 put 123 '' --ttl 10m
0 put 'ü/?&=%* +' true
0 put a 2 --if-revision 2 --request-id 'q"\\'
0 put a 2 --if-revision 2 --request-id 'q"\\'
5~ put a 3 --request-id 'q"\\'
1 put a 3 --if-absent
1 put no 3 --if-revision 2
0 put big --file big.bin --no-request-id
0 get a
0 get 123
0 get big
0 get big --output copy.bin
0 get a --revision 2 --consistency stale --max-staleness 1m
0 get a --min-revision 2 --consistency lease
1 get no
5 get a --revision 999
2 get
0 list
0 list --limit 2 --reverse --keys-only
0 list --prefix 12
0 list --all
0 txn then.json --request-id t
0 txn then.json --request-id t
1 txn else.json
5~ txn typo.json
5~ txn zero.json
5~ txn everything.json
5~ txn deep.json
0 watch --prefix '' --from-revision 2 --prev --count 8
0 watch a --from-revision 2 --count 2
0 lease grant 10m --id 7
1 lease grant 10m --id 7
0 put leased x --lease 7
0 lease keepalive 7 --once
0 lease get 7
0 lease list
0 lease revoke 7
1 lease get 7
1 put leased x --lease 7
7 lock job -- sh -c 'echo $KVSTORE_LOCK_REVISION; exit 7'
1 delete a --if-revision 2
0 delete a
0 delete --prefix b
0 compact --revision 6
5 get a --revision 2
5 watch a --from-revision 2
1 member remove nobody
1 member promote nobody
0 transfer-leader node1
0 delete --all
0 import export.ndjson
0 import export.ndjson --keep-existing
"""


def command(protocol, nodes, line):
    servers = ",".join(f"127.0.0.1:{getattr(node, protocol + '_port')}" for node in nodes)
    timeout = [] if "--timeout" in line else ["--timeout", f"{TIMEOUT}s"]
    return [BUILD.resolve() / "bin/kvstore-client", "--protocol", protocol, "--server", servers, *timeout,
            *shlex.split(line)]


def run(protocol, nodes, line, code=0):
    """Returns stdout and stderr."""
    done = subprocess.run(command(protocol, nodes, line), cwd=nodes[0].data_dir.parent,
                          capture_output=True, errors="surrogateescape", timeout=2 * TIMEOUT)
    assert done.returncode == code, f"{done!r:.2000}"
    return done.stdout, done.stderr


def without_times(text):
    """Removes what remains of a lease of ten minutes."""
    return re.sub(r"\b(5\d{5}|600000)", "TIME", text)


def compare_script(output_format):
    big = random.randbytes(3 * MIB + 1)
    export = "".join(json.dumps({"key": f"i{i}", "value": "eHh4" * 900}) + "\n" for i in range(1100))
    with Cluster() as http, Cluster() as grpc:
        for cluster in http, grpc:
            (cluster.dir / "big.bin").write_bytes(big)
            (cluster.dir / "export.ndjson").write_text(export)
            for name, document in DOCUMENTS.items():
                (cluster.dir / name).write_text(json.dumps(document))
        for code, loose, line in re.findall(r"^(\d+)(~?) (.*)", SCRIPT, re.M):
            if output_format == "table" or "--output" not in line:
                line = f"--format {output_format} {line}"
            expected, actual = ([without_times(text) for text in run(protocol, nodes, line, int(code))]
                                for protocol, nodes in zip(PROTOCOLS, (http, grpc)))
            assert loose or actual == expected, f"{line}:\n{actual!r:.2000}\n{expected!r:.2000}"
        equal((grpc.dir / "copy.bin").read_bytes(), big)
        for line in "list --limit 2000", "list --all --reverse":
            equal(*(run(protocol, grpc, f"--format {output_format} {line}") for protocol in PROTOCOLS))


def test_tables():
    compare_script("table")


def test_json():
    compare_script("json")


def test_cluster_commands():
    with Cluster(2) as cluster:
        def agree(line, parse=str):
            # Log indexes and sizes may change between two runs.
            for _ in range(20):
                outputs = [parse(re.sub(r"http://[\d.:]+", "URL", run(protocol, cluster, line)[0]))
                           for protocol in PROTOCOLS]
                if outputs[0] == outputs[1]:
                    break
            equal(*outputs)

        node = cluster.add_node(admit=False)
        for line in f"member add node3 {node.raft_address} --learner", "member promote node3":
            run("grpc", cluster, line)
            for same in line, "cluster-status", "member list", "health":
                agree(same)
                agree(same + " --format json", json.loads)
        agree("metrics", lambda text: re.findall("# TYPE .*", text))
        for protocol in PROTOCOLS:
            run(protocol, cluster, f"snapshot save {protocol}.snapshot")
            run(protocol, cluster, f"snapshot status {protocol}.snapshot")
            run(protocol, cluster, f"snapshot restore {protocol}.snapshot --data-dir {protocol}")
        agree("transfer-leader node2")
        equal(cluster.leader().name, "node2")
        node.stop()
        run("grpc", cluster, "member remove node3")
        equal(len(cluster[1].status()["members"]), 2)


def test_bench():
    with Cluster() as cluster:
        for options in ("--count 400 --mix put=30,get=40,delete=20,list=10 --request-ids --preload",
                        "--count 20 --mix put=100 --batch 10",
                        "--count 6 --mix put=50,get=50 --value-bytes 3000000"):
            run("grpc", cluster, f"bench --connections 2 --warmup 0 --keys 10 --max-errors 0 {options}")


def test_wrong_servers():
    with Cluster() as ours, Cluster() as other:
        pinned = "--cluster " + ours[0].status()["cluster_id"]
        for protocol in PROTOCOLS:
            run(protocol, [other[0], ours[0]], f"{pinned} put k v")
            assert "wrong_cluster" in run(protocol, other, f"{pinned} --format json put k v", 3)[0]
            run(protocol, other, "get k", 1)
        other[0].grpc_port = other[0].http_port
        assert "is this the gRPC port?" in run("grpc", other, "--timeout 300ms put k v", 3)[1]
        other[0].grpc_port = free_port()
        assert "connection refused" in run("grpc", other, "put k v", 3)[1]


def test_a_write_without_an_id_passes_a_suspended_server():
    with Cluster(3) as cluster:
        nodes = [*cluster.followers(), cluster.leader()]
        nodes[0].pause()
        run("grpc", nodes, "put k v --no-request-id")


def test_expired_request_ids():
    with Cluster() as cluster:
        run("grpc", cluster, "put k v --request-id old")
        run("grpc", cluster, "bench --connections 2 --warmup 0 --count 101 --mix put=100 --batch 1000"
                             " --value-bytes 1 --request-ids")
        (cluster.dir / "one.ndjson").write_text('{"key": "i", "value": ""}\n')
        for protocol in PROTOCOLS:
            run(protocol, cluster, "put k v --request-id old --request-revision 1", 4)
            for line in "put k v", "import one.ndjson", "delete --prefix i":
                run(protocol, cluster, line)


def test_killed_leader():
    with Cluster(3) as cluster:
        nodes = [cluster.leader(), *cluster.followers()]
        watches = [Program(command(protocol, nodes, "watch --prefix k --from-revision 2 --count 4"))
                   for protocol in PROTOCOLS]
        locks = [Program(command(protocol, nodes, f"lock {protocol} --ttl 1m -- sh -c 'echo held; read x'"))
                 for protocol in PROTOCOLS]
        equal([lock.receive() for lock in locks], ["held", "held"])
        first = run("grpc", nodes, "put k 1 --request-id first")
        equal(*(watch.receive() for watch in watches))
        # Kill the leader when it has logged writes that it cannot commit.
        last_index = nodes[0].status()["last_index"]
        for node in nodes[1:]:
            node.pause()
        # Without a revision, they would first wait for a read.
        puts = [Program(command(protocol, nodes, f"put k{protocol} v --if-absent --request-id {protocol} --request-revision 2"))
                for protocol in PROTOCOLS]
        wait_for("the writes", lambda: (status := nodes[0].status())["last_index"] >= last_index + 2
                 or not status["leader"])
        nodes[0].kill()
        for node in nodes[1:]:
            node.resume()
        equal([put.process.wait(TIMEOUT) for put in puts], [0, 0])
        for protocol in PROTOCOLS:
            equal(run(protocol, nodes, "put k 1 --request-id first"), first)
        run("grpc", nodes, "put klast v")
        changes = [list(iter(watch.receive, None)) for watch in watches]
        equal(*changes)
        assert len(changes[0]) == 3 and "klast" in changes[0][2], changes
        for lock in locks:
            lock.send("done")
        equal([program.process.wait(TIMEOUT) for program in locks + watches], [0] * 4)

        nodes[1].kill()
        wait_for("the loss of the quorum", lambda: not nodes[2].is_ready())
        for protocol in PROTOCOLS:
            run(protocol, nodes, "health", 1)
            run(protocol, nodes, "--timeout 300ms get k", 3)
            equal(run(protocol, nodes, "get k --consistency stale --raw")[0], "1")


def test_lock_waits_for_a_lock_of_etcd():
    with Cluster() as cluster:
        node = cluster.leader()
        key = node.lock.Lock(name=b"m", lease=node.lease.LeaseGrant(TTL=600, ID=0xabc).ID).key
        for protocol in "http", "grpc":
            run(protocol, [node], "lock m --wait 200ms -- true", code=124)
        node.lock.Unlock(key=key)
        run("http", [node], "lock m -- true")
