"""Goal: calls and flags that work in etcd work the same way here.

Method: real servers, with etcdctl and the gateway.
"""
import base64
import json
import socket
import sys

from harness import Cluster, equal, fails, pb
from replacement import members, start

DEPTH_MAX = 128


def test_localhost_listens_on_ipv4():
    with members() as [node]:
        url = node.peer_url.replace("127.0.0.1", "localhost")
        node.flags |= {"listen-peer-urls": url, "initial-cluster": f"{node.name}={url}"}
        hosts, command = node.data_dir.with_name("hosts"), node.command()
        hosts.write_text("::1 localhost\n127.0.0.1 localhost\n")
        node.command = lambda: ["unshare", "--map-root-user", "--mount", "sh", "-ec",
                                f'mount --bind {hosts} /etc/hosts; exec "$@"', "-", *command]
        start(node)
        socket.create_connection(("127.0.0.1", int(url.rpartition(":")[2]))).close()


def test_no_snapshot_without_a_quorum():
    with Cluster(3) as cluster:
        for node in cluster.nodes[1:]:
            node.kill()
        cluster[0].etcdctl("snapshot", "save", cluster.dir / "old.db", ok=False)
        assert not (cluster.dir / "old.db").exists()


def field(number, message):
    size = len(message)
    return bytes([number << 3 | 2, size & 127 | 128, size >> 7]) + message


def test_nested_transactions():
    sys.setrecursionlimit(10_000)
    with Cluster() as cluster:
        node = cluster[0]
        for depth in 33, 51, DEPTH_MAX, DEPTH_MAX + 1:
            is_allowed, key = depth <= DEPTH_MAX, b"%d" % depth
            # Python's protobuf has a limit of its own, so the messages stay bytes.
            message = field(2, field(2, pb.PutRequest(key=key).SerializeToString()))
            document = {"success": [{"request_put": {"key": base64.b64encode(key).decode()}}]}
            for _ in range(depth - 1):
                message, document = field(2, field(4, message)), {"success": [{"request_txn": document}]}
            status, body = node.request("POST", "/v3/kv/txn", document)
            equal(status, 200 if is_allowed else 400)
            call = node.channel.unary_unary("/etcdserverpb.KV/Txn")
            if is_allowed:
                assert json.loads(body)["succeeded"]
                call(message)
            else:
                with fails("INVALID_ARGUMENT"):
                    call(message)
            equal([kv.version for kv in node.kv.Range(key=key).kvs], [2] * is_allowed)
