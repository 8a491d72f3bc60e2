"""Goal: only nodes with the right certificate take part in a cluster, and nobody else can read or
join their traffic.  Each misconfiguration is reported with its remedy.

Method: restarts one member of a real cluster with wrong certificates, or replaces it with a script.
Searches a packet capture for planted keys and values.
"""
import contextlib
import json
import os
import socket
import ssl
import struct

from capture import Capture
from harness import MIB, TIMEOUT, Cluster, equal, tls_context, wait_for
from harness.pki import CLIENT, SERVER, Pki, write

FAST = {"transport.options": {"backoff_max_ms": 100}}
REFUSED = 'kvstore_peer_handshakes_refused_total{reason="%s"}'
FAILED_HANDSHAKES = 'kvstore_tls_handshakes_total{result="refused",resumed="false",role="peers"}'
RAW = {"Accept": "application/octet-stream"}
UNTRUSTED = "is not signed by a trusted CA"
TLS_RECORD, INCOMPATIBLE, UNAUTHENTICATED, BUSY = b"\x16", -3, -4, -20


def raft_endpoint(node):
    host, port = node.raft_address.split(":")
    return host, int(port)


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def handshake(name, node_id=7):
    """Returns field 3 of peer_link.thrift for a new node.  See core/wire/handshake.cpp."""
    data = b"KVSH" + struct.pack("<II16xQ", 1, 1000, node_id)
    for text in (name, "127.0.0.1:1"):
        data += bytes([len(text)]) + text.encode()
    data += bytes(4)
    data += struct.pack("<I", crc32c(data))
    return struct.pack(">bhI", 11, 3, len(data)) + data


def send_hello(connection, is_reply, fields):
    head = struct.pack(">HHI5sIbh", 0x8001, 2 if is_reply else 1, 5, b"hello", 0, 12, not is_reply)
    connection.sendall(struct.pack(">I", len(head + fields) + 2) + head + fields + bytes(2))


def hello(connection, name="node2", node_id=7, after_tls=False):
    """Makes the first call of a connection, and returns the status of the response."""
    send_hello(connection, False, struct.pack(">bhibhibh?", 8, 1, 1, 8, 2, 0, 2, 4, after_tls) +
               handshake(name, node_id))
    reply = connection.recv(4096)
    return struct.unpack_from(">i", reply, reply.index(b"\x0c\0\0\x08\0\1") + 6)[0]


def tls_hello(node, folder, *claims):
    with socket.create_connection(raft_endpoint(node), TIMEOUT) as plain:
        with tls_context(folder).wrap_socket(plain, server_hostname="127.0.0.1") as connection:
            return hello(connection, *claims)


def wait_for_problem(cluster, node, text):
    """Waits until the leader's status gives this reason for the node."""
    seen = [None]

    def reported():
        members = cluster.leader().status()["members"]
        seen[0] = next(one for one in members if one["node_id"] == node.name).get("problem", "")
        return text in seen[0]

    try:
        wait_for(f"the problem '{text}'", reported)
    finally:
        print(f"{node.name}: {seen[0]}")


def restart_with(node, settings, **client):
    if node.process:
        node.kill()
    node.settings |= settings
    node.start()
    node.use(**client)


def test_misconfigured_member_is_refused():
    pki, other = Pki(), Pki()
    with Cluster(3, pki=pki, settings=FAST) as cluster:
        witness, victim = cluster.followers()
        cluster.running = lambda: [node for node in cluster.nodes if node is not victim]

        restart_with(victim, {"tls.peers": "off"})
        wait_for_problem(cluster, victim, "if that node runs without TLS, set its tls.dir")
        wait_for("its own report", lambda: "requires TLS" in victim.status().get("problem", ""))
        wait_for("its warning", lambda: "tls.peers is off on this node" in victim.log())
        wait_for("repeated refusals", lambda: witness.metric(REFUSED % "no_certificate") >= 10)
        wait_for("a warning", lambda: "requires TLS" in witness.log())
        equal(witness.log().count("requires TLS"), 1)

        restart_with(victim, {"tls.peers": "required", "tls.dir": str(other.node(victim.name))},
                     tls=other.client())
        wait_for_problem(cluster, victim, UNTRUSTED)
        wait_for("its own report", lambda: UNTRUSTED in victim.status().get("problem", ""))

        restart_with(victim, {"tls.dir": str(victim.tls_dir)}, tls=cluster.tls)
        victim.wait_ready()
        victim.kv.Put(key=b"back", value=b"1")


def test_other_certificates_are_refused_on_the_raft_port():
    pki = Pki()
    with Cluster(pki=pki) as cluster:
        node = cluster[0]
        folders = [pki.user("root"), pki.user("node1", usages=[SERVER, CLIENT]), pki.client(),
                   pki.client(pki.node_certificate("node2", days=-1)),
                   pki.client(Pki().node_certificate("node2"))]
        for count, folder in enumerate(folders, 1):
            try:
                tls_hello(node, folder)
            except ssl.SSLError as error:
                assert "ALERT" in error.reason, error
            else:
                raise AssertionError(f"the certificate in {folder} was accepted")
            wait_for("the count", lambda: node.metric(FAILED_HANDSHAKES) == count)
        with socket.create_connection(raft_endpoint(node), TIMEOUT) as plain:
            equal(hello(plain), UNAUTHENTICATED)
        equal(node.metric(REFUSED % "no_certificate"), 1)


def test_names_and_ids_must_match_the_certificate():
    pki = Pki()
    with Cluster(pki=pki, settings={"membership.admit": ["node*"]}) as cluster:
        node, node2 = cluster[0], pki.client(pki.node_certificate("node2"))
        equal(tls_hello(node, node2, "node3"), UNAUTHENTICATED)
        equal(tls_hello(node, pki.client(pki.node_certificate("guest")), "node2"), UNAUTHENTICATED)
        equal(node.metric(REFUSED % "wrong_name"), 2)
        (member,) = node.status()["members"]
        equal(tls_hello(node, node2, "node2", int(member["id"], 16)), UNAUTHENTICATED)
        equal(node.metric(REFUSED % "wrong_id"), 1)

        equal(tls_hello(node, node2, "node2"), 0)
        wait_for("the admission", lambda: len(node.status()["members"]) > 1)
        equal([one["node_id"] for one in node.status()["members"]], ["node1", "node2"])


def test_stalled_tls_handshake_is_closed():
    settings = {"transport.options": {"handshake_timeout_ms": 200}}
    with Cluster(pki=Pki(), settings=settings) as cluster:
        for sent in (b"", TLS_RECORD, TLS_RECORD + b"\x03\x01\x02\x00\x01"):
            with socket.create_connection(raft_endpoint(cluster[0]), TIMEOUT) as connection:
                connection.sendall(sent)
                while connection.recv(4096):
                    pass


def first_bytes(listener, count, serve):
    """Accepts connections, calls serve() for those that begin with TLS, and closes them."""
    found = []
    while len(found) < count:
        with listener.accept()[0] as connection:
            connection.settimeout(TIMEOUT)
            found.append(connection.recv(1, socket.MSG_PEEK))
            with contextlib.suppress(OSError):
                if found[-1] == TLS_RECORD:
                    serve(connection)
    return found


def tls_server(folder, client_ca=None):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "node.crt", folder / "node.key")
    if client_ca:
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_verify_locations(client_ca)

    def serve(connection):
        with contextlib.suppress(ssl.SSLError):
            with context.wrap_socket(connection.dup(), server_side=True) as secured:
                secured.recv(4096)
                send_hello(secured, True, handshake("node2"))
        while connection.recv(4096):  # closing with unread input could destroy the alert
            pass

    return serve


def test_optional_falls_back_only_if_the_peer_has_no_tls():
    pki, other = Pki(), Pki()
    # Without timeouts, no abandoned connections wait in the listener's queue.
    options = {"backoff_max_ms": 100, "handshake_timeout_ms": 60_000}
    settings = {"tls.peers": "optional", "transport.options": options}
    with Cluster(pki=pki, settings=settings) as cluster:
        node, peer = cluster[0], cluster.make_node()
        with socket.create_server(raft_endpoint(peer)) as listener:
            listener.settimeout(TIMEOUT)
            node.http("POST", "/api/v1/cluster/nodes?timeout=100ms",
                      {"node_id": peer.name, "address": peer.raft_address})
            for serve, problem in (
                    (tls_server(other.node(peer.name)), UNTRUSTED),
                    (tls_server(pki.node(peer.name, days=-1)), "expired"),
                    (tls_server(pki.node("node3")), "'node2' presented the certificate of 'node3'"),
                    (tls_server(peer.tls_dir, other.client() / "ca.crt"), "refused this node")):
                equal(first_bytes(listener, 3, serve), [TLS_RECORD] * 3)
                wait_for_problem(cluster, peer, problem)
            assert b"\0" in first_bytes(listener, 4, lambda connection: connection.recv(4096))
        with socket.create_connection(raft_endpoint(node), TIMEOUT) as plain:
            equal(hello(plain, after_tls=True), BUSY)


def test_refusal_by_the_previous_version_names_the_node():
    """The reply is that of a server with feature level 5."""
    text = b"handshake: the peer has feature levels 6..6, this node has 3..5"
    with Cluster(settings=FAST) as cluster:
        node, peer = cluster[0], cluster.make_node()
        wait_for("level 6", lambda: node.http("PUT", "/api/v1/auth/roles/app", {})[0] < 300)
        with socket.create_server(raft_endpoint(peer)) as listener:
            listener.settimeout(TIMEOUT)
            node.http("POST", "/api/v1/cluster/nodes?timeout=100ms",
                      {"node_id": peer.name, "address": peer.raft_address})

            def is_named():
                with listener.accept()[0] as connection:
                    connection.recv(4096)
                    send_hello(connection, True,
                               struct.pack(">bhibhI", 8, 1, INCOMPATIBLE, 11, 2, len(text)) + text)
                    connection.recv(4096)
                return "at most 5: install a newer version on 'node2'" in str(node.status())

            wait_for("the name", is_named)


def test_revoked_member_is_disconnected():
    pki = Pki()
    with Cluster(3, pki=pki, settings=FAST | {"tls.reload_ms": 100}) as cluster:
        leader, (witness, victim) = cluster.leader(), cluster.followers()
        cluster.running = lambda: [leader, witness]
        for node in cluster.nodes:
            wait_for("all connections", lambda: node.metric("kvstore_peer_connected") == 2)

        # Revoking both peers would leave the node without a quorum.
        write(leader.tls_dir / "crl.pem",
              pki.crl(witness.tls_dir / "node.crt", victim.tls_dir / "node.crt"))
        wait_for("the refusal", lambda: "1 of 3 voters" in leader.log())
        leader.kv.Put(key=b"key", value=b"before")
        equal(victim.kv.Range(key=b"key").kvs[0].value, b"before")
        equal(leader.metric("kvstore_peer_connected"), 2)

        for node in (leader, witness):
            write(node.tls_dir / "crl.pem", pki.crl(victim.tls_dir / "node.crt"))
        wait_for("all connections to end", lambda: victim.metric("kvstore_peer_connected") == 0)
        wait_for_problem(cluster, victim, "revoked")
        wait_for("its own report", lambda: "revoked" in victim.status().get("problem", ""))
        wait_for("a write", lambda: leader.kv.Put(key=b"key", value=b"after"))
        equal(victim.kv.Range(key=b"key", serializable=True).kvs[0].value, b"before")


def test_connections_outlive_a_certificate_that_peers_refuse():
    pki, new = Pki(), Pki()
    with Cluster(2, pki=pki, settings=FAST) as cluster:
        early, late = cluster.nodes
        both, client = pki.ca.pem() + new.ca.pem(), pki.client()
        write(client / "ca.crt", both)
        cluster.use(tls=client)
        write(early.tls_dir / "ca.crt", both)
        new.node_certificate(early.name).install(early.tls_dir, "node")
        early.reload()
        wait_for("a warning", lambda: "stays connected with the old certificates" in early.log())
        for node in cluster.nodes:
            node.kv.Put(key=b"key", value=b"value")
        write(late.tls_dir / "ca.crt", both)
        late.reload()
        for node in cluster.nodes:
            wait_for("new connections", lambda: "has new TLS connections" in node.log())


def test_health_is_degraded_before_a_certificate_expires():
    pki = Pki()
    with Cluster(pki=pki) as cluster:
        node = cluster[0]
        for age, days, expected in ((364, 0.9, "degraded"), (364, 1.1, "ok"), (0.001, 0.999, "ok"),
                                    (0.95, 0.05, "degraded")):
            pki.node_certificate(node.name, age=age, days=days).install(node.tls_dir, "node")
            node.reload()
            status, body = node.http("GET", "/health")
            equal((status, json.loads(body)["status"]), (200, expected))
            equal(b"node.crt" in body, expected == "degraded")


def planted_in_capture(pki):
    """Replicates, forwards and installs planted data.  Returns the parts seen between the nodes."""
    planted = {f"{way} {part}": os.urandom(12).hex().encode()
               for way in ("snapshot", "log") for part in ("key", "value")}
    large = os.urandom(3 * MIB)
    with Cluster(3, pki=pki, settings=FAST | {"raft.trailing_bytes": MIB}) as cluster:
        follower, late = cluster.followers()
        late.stop()
        equal(follower.http("PUT", "/api/v1/kv/large", large)[0], 200)
        follower.kv.Put(key=planted["snapshot key"], value=planted["snapshot value"])
        for node in cluster.running():
            node.kv.Range(key=b"large", count_only=True)  # waits until the node has applied both
            equal(node.http("POST", "/api/v1/admin/snapshot")[0], 200)
        with Capture(raft_endpoint(node)[1] for node in cluster.nodes) as capture:
            late.restart()
            wait_for("the snapshot", lambda: late.metric("kvstore_snapshots_installed_total") > 0)
            follower.kv.Put(key=planted["log key"], value=planted["log value"])
            for way in ("snapshot", "log"):
                (pair,) = late.kv.Range(key=planted[f"{way} key"]).kvs
                equal(pair.value, planted[f"{way} value"])
            assert late.http("GET", "/api/v1/kv/large", headers=RAW) == (200, large)
    found = sorted(name for name, text in planted.items() if capture.contains(text))
    print(f"{'TLS' if pki else 'plain'}: {capture.packets} packets, {capture.bytes} bytes, "
          f"found {len(found)} of {len(planted)} planted strings")
    assert capture.bytes > len(large)
    return found


def test_traffic_and_snapshots_are_unreadable():
    equal(planted_in_capture(None), ["log key", "log value", "snapshot key", "snapshot value"])
    equal(planted_in_capture(Pki()), [])
