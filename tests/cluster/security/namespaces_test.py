"""Goal: a quota stops the growth of its namespace on every API and node, and nothing else.

Method: fills a namespace through a follower, then expires keys, restarts and restores the cluster.
"""
import json
import subprocess

from harness import CLIENT, MIB, TIMEOUT, Cluster, equal, fails, wait_for


def client(node, *arguments, code=0):
    done = subprocess.run([CLIENT, f"--server=127.0.0.1:{node.http_port}",
                           f"--timeout={TIMEOUT}s", *arguments], capture_output=True, text=True)
    assert done.returncode == code, done
    return done.stdout if code == 0 else done.stderr


def usage(node):
    space = json.loads(client(node, "namespace", "get", "app/", "--format=json"))
    return space["keys"], space["bytes"]


def refused(response):
    error = json.loads(response[1])["error"]
    equal((response[0], error["code"], error["committed"], error["retryable"]),
          (507, "quota_exceeded", "no", False))


def fill(node):
    """Leaves the keys app/large and app/z."""
    equal(node.http("PUT", "/api/v1/kv/app/a", b"1")[0], 200)
    table = client(node, "namespace", "put", "app/", "--keys-max=2", f"--bytes-max={3 * MIB}")
    equal(table.splitlines()[1].split(), ["app/", "1", "2", "6", str(3 * MIB)])
    assert "overlaps" in client(node, "namespace", "put", "app/x", code=5)
    refused(node.http("PUT", "/api/v1/kv/app/large", bytes(3 * MIB)))
    equal(node.http("PUT", "/api/v1/kv/app/large", bytes(2 * MIB))[0], 200)
    refused(node.http("PUT", "/api/v1/kv/app/b", b"1"))
    assert "quota is 2" in client(node, "put", "app/b", "1", code=5)
    with fails("RESOURCE_EXHAUSTED", "etcdserver: namespace quota exceeded"):
        node.kv.Put(key=b"app/b")
    with fails("RESOURCE_EXHAUSTED"):
        node.stub("kvstore.v1.KvStore").Put(key=b"app/b")
    batch = [{"op": "put", "key": key, "text": "2"} for key in ("app/b", "app/a", "other")]
    results = json.loads(node.http("POST", "/api/v1/batch", {"operations": batch})[1])["results"]
    equal([result["status"] for result in results], [507, 200, 200])
    equal(node.http("PUT", "/api/v1/kv/app/a?ttl=100ms", b"1")[0], 200)
    wait_for("the key to expire", lambda: usage(node) == (1, 2 * MIB + 9))
    node.kv.Put(key=b"app/z")


def test_quota_holds_across_nodes_restart_and_restore():
    with Cluster(3, settings={"raft.election_timeout_ms": 2000}) as cluster:
        node = cluster.followers()[0]
        wait_for("level 6", lambda: node.status()["feature_level"] >= 6)
        fill(node)
        for member in cluster.nodes:  # nothing looks like a full disk
            equal(json.loads(member.http("GET", "/health")[1])["status"], "ok")
        equal(list(node.maintenance.Alarm().alarms), [])
        cluster.leader().restart()
        equal(usage(node), (2, 2 * MIB + 14))
        assert "quota is 2" in client(node, "put", "app/b", "1", code=5)
        equal(json.loads(node.http("GET", "/api/v1/admin/hash")[1])["agree"], True)

        restored = cluster.make_node("--bootstrap")
        client(node, "snapshot", "save", cluster.dir / "backup")
        client(node, "snapshot", "restore", cluster.dir / "backup", "--data-dir", restored.data_dir)
        restored.restart()
        equal(usage(restored), (2, 2 * MIB + 14))
        refused(restored.http("PUT", "/api/v1/kv/app/b", b"1"))
        client(restored, "delete", "--prefix", "app/l")
        equal(client(restored, "namespace", "list").splitlines()[1].split()[:2], ["app/", "1"])
        equal(client(restored, "namespace", "delete", "app/"), "OK namespace app/ deleted\n")
        client(restored, "namespace", "get", "app/", code=1)
        for key in ("app/b", "app/c"):
            client(restored, "put", key, "1")
