"""Goal: the certificate of a removed member opens no connection until its name is added again.

Method: a script makes the handshake of a node that claims to belong to the cluster.
"""
import contextlib
import socket
import struct
import uuid

from accounts import ok
from harness import TIMEOUT, Cluster, Node, equal, tls_context, wait_for
from harness.pki import Pki
from peers_test import UNAUTHENTICATED, crc32c, raft_endpoint, send_hello

UNKNOWN_ID = 7


def text(value: str) -> bytes:
    return bytes([len(value)]) + value.encode()


def greet(node: Node, pki: Pki, name: str, node_id: int = UNKNOWN_ID, knows: str = "") -> int:
    """Returns the status of the handshake.  Its sender lists `knows` as a member with UNKNOWN_ID."""
    members = b"\1" + struct.pack("<Q", UNKNOWN_ID) + text(knows) + text("127.0.0.1:1") if knows else b"\0"
    data = (b"KVSH" + struct.pack("<II", 1, 1000) + uuid.UUID(node.status()["cluster_id"]).bytes +
            struct.pack("<Q", node_id) + text(name) + text("127.0.0.1:1") + bytes(2) + members + bytes(1))
    data += struct.pack("<I", crc32c(data))
    context = tls_context(pki.client(pki.node_certificate(name)))
    with socket.create_connection(raft_endpoint(node), TIMEOUT) as plain, \
         context.wrap_socket(plain, server_hostname="127.0.0.1") as connection:
        send_hello(connection, False, struct.pack(">bhibhibhI", 8, 1, 1, 8, 2, 0, 11, 3, len(data)) + data)
        reply = connection.recv(4096)
    return int(struct.unpack_from(">i", reply, reply.index(b"\x0c\0\0\x08\0\1") + 6)[0])


def remove_follower(cluster: Cluster) -> tuple[Node, Node, Node]:
    """Returns the leader, the remaining follower and the removed one."""
    leader, (follower, removed) = cluster.leader(), cluster.followers()
    removed.kill()
    ok(leader, "DELETE", "/cluster/nodes/" + removed.name)
    return leader, follower, removed


def test_is_refused_until_it_is_added_again() -> None:
    pki = Pki()
    with Cluster(3, pki=pki) as cluster:
        leader, follower, removed = remove_follower(cluster)
        follower.restart()
        for node in leader, follower:
            equal(greet(node, pki, removed.name), UNAUTHENTICATED)
        ok(leader.using(tls=pki.client(pki.node_certificate(follower.name))), "GET", "/kv")
        with contextlib.suppress(OSError):
            status, _ = leader.using(tls=pki.client(pki.node_certificate(removed.name))).http("GET", "/api/v1/kv")
            raise AssertionError(f"a former member got status {status} as a client")
        leader.http("POST", "/api/v1/cluster/nodes?timeout=100ms",
                    {"node_id": removed.name, "address": removed.raft_address})
        wait_for("the admission", lambda: greet(leader, pki, removed.name) == 0)


def test_is_accepted_if_a_member_knows_better() -> None:
    """The script's node stands for a leader that joined while the real node was down."""
    pki = Pki()
    with Cluster(3, pki=pki) as cluster:
        leader, follower, removed = remove_follower(cluster)
        ids = {member["node_id"]: int(member["id"], 16) for member in leader.status()["members"]}
        follower.kill()
        greet(leader, pki, removed.name, knows=removed.name)
        equal(greet(leader, pki, removed.name), UNAUTHENTICATED)
        greet(leader, pki, follower.name, ids[follower.name], knows=removed.name)
        equal(greet(leader, pki, removed.name), 0)
