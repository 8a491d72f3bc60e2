"""Goal: only clients with acceptable certificates connect, also after the node's files change.

Method: connects with good and bad certificates to both API ports, and replaces the files of a
running node.
"""
import re
import ssl
import subprocess
import warnings

import grpc

from harness import TIMEOUT, Stream, equal, wait_for
from harness.pki import Certificate, Pki, read_certificate, write
from tls_client import (TLS_1_2, TLS_1_3, alert, connect, context_for, ports, probe, read_to_end,
                        tls_node)


def check_alert(node, folder, expected):
    for port in ports(node):
        for version in (TLS_1_2, TLS_1_3):
            equal(alert(port, context_for(folder, version)), expected)


def open_connection(node, folder):
    connection = connect(node.http_port, context_for(folder))
    probe(connection)
    return connection


def ticket(node, context):
    with connect(node.http_port, context) as connection:
        probe(connection)
        return connection.session


def served_serial(node):
    with connect(node.http_port, context_for(node.tls)) as connection:
        return int(connection.getpeercert()["serialNumber"], 16)


def test_bad_certificates_are_refused():
    with tls_node({"tls.client_names": ["app*"]}) as (node, pki):
        revoked = pki.user("app2")
        write(node.tls_dir / "crl.pem", pki.crl(revoked / "client.crt", days=-1))
        node.reload()
        assert "revocation list is overdue" in node.log()
        not_a_ca = pki.user_certificate("app")
        for folder, expected in [
                (pki.client(), None),
                (pki.user("app"), None),
                (pki.client(Pki().user_certificate("app")), "UNKNOWN_CA"),
                (pki.user("app", issuer=None), "UNKNOWN_CA"),
                (pki.user("app3", issuer=not_a_ca), "UNKNOWN_CA"),
                (pki.user("app", days=-1), "CERTIFICATE_EXPIRED"),
                (revoked, "CERTIFICATE_REVOKED"),
                (pki.user("other"), "BAD_CERTIFICATE"),
                (pki.user("app", names=["spiffe://other/kvstore/user/app"]), "BAD_CERTIFICATE")]:
            check_alert(node, folder, expected)
        equal(node.metric('kvstore_tls_handshakes_total{result="refused"'), 7 * 4)
        large = pki.user("app", names=[f"host{i}.example.com" for i in range(1300)])
        check_alert(node, large, "ILLEGAL_PARAMETER")


def explicit_curve_certificate(folder):
    """Returns a certificate whose key contains the parameters of its curve instead of a name."""
    return subprocess.run(
        ["openssl", "req", "-x509", "-subj", "/CN=explicit", "-noenc", "-keyout", folder / "unused",
         "-newkey", "ec", "-pkeyopt", "group:P-256", "-pkeyopt", "ec_param_enc:explicit"],
        capture_output=True, check=True).stdout


def test_chains_that_are_slow_to_parse_are_refused():
    """The additional certificates are not needed for the verification, but must not be parsed."""
    with tls_node({"tls.peers": "required"}) as (node, pki):
        raft_port, unrelated = int(node.raft_address.split(":")[1]), Pki().ca.pem()
        for extra, expected in ((unrelated * 9, None), (unrelated * 10, "DECODE_ERROR"),
                                (explicit_curve_certificate(pki.dir), "DECODE_ERROR")):
            folder = pki.client(pki.node_certificate("node2"))
            write(folder / "client.crt", (folder / "client.crt").read_bytes() + extra)
            check_alert(node, folder, expected)
            if expected:
                equal(alert(raft_port, context_for(folder)), expected)
        wait_for("the count", lambda: node.metric(
            'kvstore_tls_handshakes_total{result="refused"') == 2 * 5)

        own = node.tls_dir / "node.crt"
        write(own, own.read_bytes() + unrelated * 10)
        wait_for("the refusal", lambda: "node.crt: the chain has more than 10" in node.log())


def test_certificate_is_required_or_ignored():
    pki = Pki()
    settings = {"tls.client_certificate": "required"}
    with tls_node(settings, pki=pki, tls=pki.user("app")) as (node, _):
        for port in ports(node):
            equal(alert(port, context_for(pki.client())), "CERTIFICATE_REQUIRED")
            equal(alert(port, context_for(pki.client(), TLS_1_2)), "HANDSHAKE_FAILURE")
        node.settings["tls.client_certificate"] = "off"
        node.restart()
        check_alert(node, pki.user("app", days=-1), None)


def test_old_versions_and_ciphers_are_refused():
    with tls_node() as (node, pki):
        with warnings.catch_warnings(action="ignore"):
            old = context_for(node.tls, ssl.TLSVersion.TLSv1_1)
        old.set_ciphers("ALL:@SECLEVEL=0")
        cbc = context_for(node.tls, TLS_1_2)
        cbc.set_ciphers("ALL:!AESGCM:!CHACHA20")
        for port in ports(node):
            equal(alert(port, old), "PROTOCOL_VERSION")
            equal(alert(port, cbc), "HANDSHAKE_FAILURE")
        node.settings["tls.min_version"] = "1.3"
        node.restart()
        equal(alert(node.http_port, context_for(node.tls, TLS_1_2)), "PROTOCOL_VERSION")


def test_client_ca_replaces_the_ca():
    with tls_node() as (node, pki):
        users = Pki()
        write(node.tls_dir / "client-ca.crt", users.ca.pem())
        node.reload()
        check_alert(node, pki.client(users.user_certificate("app")), None)
        check_alert(node, pki.user("app"), "UNKNOWN_CA")
        assert node.metric('kvstore_tls_certificate_not_after_seconds{file="client-ca.crt"') > 0


def test_removing_a_ca_ends_its_tickets_and_connections():
    with tls_node() as (node, pki):
        other = Pki()
        write(node.tls_dir / "ca.crt", pki.ca.pem() + other.ca.pem())
        node.reload()
        intermediate = Certificate("intermediate", pki.ca)
        folders = {"removed": pki.client(other.user_certificate("app")),
                   "kept": pki.user("app", issuer=intermediate)}
        clients = {}
        for name, folder in folders.items():
            for version in (TLS_1_2, TLS_1_3):
                context = context_for(folder, version)
                session = ticket(node, context)
                resumed = connect(node.http_port, context, session)
                probe(resumed)
                assert resumed.session_reused
                clients[name, version] = context, session, resumed
        equal(node.metric('kvstore_tls_handshakes_total{result="ok",resumed="true"'), 4)

        write(node.tls_dir / "ca.crt", pki.ca.pem())  # found by the timer
        for version in (TLS_1_2, TLS_1_3):
            context, session, connection = clients["removed", version]
            equal(read_to_end(connection), b"")
            equal(alert(node.http_port, context, session), "UNKNOWN_CA")
            context, session, connection = clients["kept", version]
            probe(connection)
            assert not connect(node.http_port, context, session).session_reused


def test_revocation_ends_watches():
    with tls_node() as (node, pki):
        revoked, kept = pki.user("a"), open_connection(node, pki.user("b"))
        events = connect(node.http_port, context_for(revoked))
        events.sendall(b"GET /api/v1/watch HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert events.recv(12) == b"HTTP/1.1 200"
        with Stream(node.using(tls=revoked).watch.Watch) as stream:
            stream.send(create_request={"key": b"k"})
            assert stream.receive().created
            write(node.tls_dir / "crl.pem", pki.crl(revoked / "client.crt"))
            wait_for("the log", lambda: re.search("closing 2 connections: .*CN=a.* is revoked",
                                                  node.log()))
            node.kv.Put(key=b"k", value=b"secret")
            assert b"secret" not in read_to_end(events)
            try:
                raise AssertionError(f"the watch delivered {stream.receive()}")
            except grpc.RpcError as error:
                equal(error.code().name, "UNAVAILABLE")
        probe(kept)


def test_expiry_ends_connections_and_tickets():
    with tls_node() as (node, pki):
        for seconds in (2, 8, 32):  # a busy machine may need more time to connect
            context = context_for(pki.user("app", days=seconds / 86400))
            try:
                connection = connect(node.http_port, context)
                probe(connection)
                break
            except (ssl.SSLError, ConnectionError):
                assert seconds != 32
        assert "expired at" in wait_for("the log", lambda: node.log().partition("closing 1")[2], 32 + TIMEOUT)
        # Python 3.13 no longer offers a session once it has read the abrupt end of its connection.
        resumed = connect(node.http_port, context, connection.session)
        assert resumed.session_reused
        equal(read_to_end(connection), b"")
        resumed.sendall(b"GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n")
        equal(read_to_end(resumed), b"")


def test_bad_files_keep_the_old_certificate():
    with tls_node({"tls.reload_ms": 3_600_000}) as (node, pki):
        folder, old_serial = node.tls_dir, served_serial(node)
        connection = open_connection(node, pki.user("app"))
        new = pki.node_certificate("node1", days=9, age=356)
        cases = [("node.key", new.key_pem()[:100], "node.key contains no complete private key"),
                 ("node.crt", new.pem(), "node.key is not the key of"),
                 ("ca.crt", pki.ca.pem() + pki.ca.pem()[:200], "certificate number 2 is damaged"),
                 ("ca.crt", b"", "ca.crt contains no certificate"),
                 ("ca.crt", Pki().ca.pem(), "is not signed by a trusted CA")]
        for count, (name, content, message) in enumerate(cases, 1):
            good = (folder / name).read_bytes()
            write(folder / name, content, 0o600)
            node.reload()
            assert message in node.log().rpartition("keeping the current certificates")[2], message
            equal(node.metric('kvstore_tls_reloads_total{result="failed"'), count)
            equal(served_serial(node), old_serial)
            write(folder / name, good, 0o600)
        assert "renew it" not in node.log()

        new.install(folder, "node")
        node.reload()
        equal(served_serial(node), read_certificate(folder / "node.crt").serial_number)
        equal(node.metric('kvstore_tls_reloads_total{result="ok"'), 1)
        equal(node.metric('kvstore_tls_certificate_not_after_seconds{file="node.crt"'),
              ssl.cert_time_to_seconds(f"{new.x509.not_valid_after:%b %d %H:%M:%S %Y} GMT"))
        assert "node.crt expires at" in node.log()
        probe(connection)
