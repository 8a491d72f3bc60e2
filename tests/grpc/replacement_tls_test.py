"""Goal: the certificates of an etcd cluster work as they are, and protect what they did.

Method: real clusters with certificates like kubeadm's, which have no URI of kvstore.
"""
import contextlib
import socket
import ssl
import subprocess

from harness import BUILD, TIMEOUT, equal, fails, free_port, tls_context, wait_for
from replacement import get, members, run, start

# isort: split
from harness.pki import CLIENT, SERVER, Pki, write


def with_certificates(nodes, clients, peers):
    for node in nodes:
        node.api_dir = clients.node(node.name, names=["127.0.0.1"], usages=[SERVER])
        for role, folder in [("", node.api_dir), ("peer-", peers.node(node.name, names=["127.0.0.1"]))]:
            node.flags |= {f"{role}cert-file": folder / "node.crt", f"{role}key-file": folder / "node.key",
                           f"{role}trusted-ca-file": folder / "ca.crt"}
        node.tls = clients.user("root", names=[])


def enable_auth(node):
    node.auth.UserAdd(name="root", password="secret")
    node.auth.UserGrantRole(user="root", role="root")
    wait_for("auth", node.auth.AuthEnable)


def handshake(address, context):
    host, port = address.split(":")
    return context.wrap_socket(socket.create_connection((host, port), TIMEOUT), server_hostname=host)


def test_separate_certificates_and_a_plain_port_for_probes():
    clients, peers, port = Pki(), Pki(), free_port()
    with members(3, {"client-cert-auth": "true"}, "https") as nodes:
        with_certificates(nodes, clients, peers)
        node = nodes[0]
        node.flags["listen-metrics-urls"] = f"http://127.0.0.1:{port}"
        nodes[1].flags["client-cert-auth"] = "false"
        start(*nodes)
        enable_auth(node)
        node.kv.Put(key=b"k")
        with fails("INVALID_ARGUMENT", "etcdserver: user name is empty"):
            nodes[1].kv.Range(key=b"k")
        for certificate in (None, peers.user_certificate("root", names=[])):
            with fails("UNAVAILABLE"):
                node.using(tls=clients.client(certificate)).kv.Range(key=b"k")
        equal(get(port, "/readyz"), (200, "ok\n"))
        assert 'not_after_seconds{file="api.crt"}' in get(port, "/metrics")[1]
        equal(get(port, "/v3/kv/range", b"{}")[0], 404)

        for name, days in [("renewed", 9), ("expired", -1)]:
            clients.node_certificate(name, names=["127.0.0.1"], days=days).install(node.api_dir, "node")
            node.reload()
            with handshake(node.address, tls_context(node.tls)) as connection:
                equal(connection.getpeercert()["subject"][0][0][1], "renewed")


def test_a_client_of_the_same_ca_is_not_a_peer():
    pki = Pki()
    with members(scheme="https") as (node,):
        with_certificates([node], pki, pki)
        start(node)
        context = tls_context(pki.user("app", names=[], usages=[CLIENT]))
        context.check_hostname = False
        try:
            with handshake(node.raft_address, context) as connection:
                connection.recv(1)
            raise AssertionError("the certificate was accepted")
        except ssl.SSLError as error:
            assert "CERTIFICATE" in error.reason, error
        assert "peer_names" in run(*node.command()[2:], "--peer-cert-allowed-cn=m*", code=2)[1]


def test_a_peer_must_come_from_an_address_of_its_certificate():
    pki = Pki()
    for skips, names, is_refused in [("false", ["127.0.0.9"], True), ("true", ["127.0.0.9"], False),
                                     ("false", ["127.0.0.9", "localhost"], False), ("false", [], False)]:
        with members(flags={"peer-skip-client-san-verification": skips}, scheme="https") as (node,):
            with_certificates([node], pki, pki)
            start(node)
            context = tls_context(pki.client(pki.node_certificate("other", names=names)))
            with handshake(node.raft_address, context) as connection:
                connection.sendall(b"not a frame")
                with contextlib.suppress(OSError):
                    while connection.recv(4096):
                        pass
            node.stop()
            equal("has no name for 127.0.0.1" in node.log(), is_refused)


def test_a_dialled_peer_needs_a_certificate_for_its_host():
    pki = Pki()
    with members(2, {"peer-skip-client-san-verification": "true"}, "https") as nodes:
        with_certificates(nodes, pki, pki)
        pki.node_certificate("m1", names=["127.0.0.9"]).install(nodes[1].flags["peer-cert-file"].parent, "node")
        assert "other nodes will refuse this one" in run(*nodes[1].command()[2:], "--check-config")[1]
        for node in nodes:
            node.start()
        wait_for("the refusal", lambda: "is not valid for 127.0.0.1" in nodes[0].log())


def test_an_allowed_name_matches_only_its_own_kind():
    pki = Pki()
    by_cn = pki.user("app.test", names=[])
    by_host = pki.user("other", names=["app.test", "dot.test.", "10.0.0.7"])
    for kind, name, allowed, refused in [("cn", "app.test", by_cn, by_host),
                                         ("hostname", "app.test", by_host, by_cn),
                                         ("hostname", "app.test.", by_host, by_cn),
                                         ("hostname", "dot.test.", by_host, by_cn),
                                         ("hostname", "10.0.0.7", by_host, by_cn)]:
        with members(flags={"client-cert-allowed-" + kind: name}, scheme="https") as (node,):
            with_certificates([node], pki, pki)
            start(node)
            node.using(tls=allowed).kv.Put(key=b"k")
            with fails("UNAVAILABLE"):
                node.using(tls=refused).kv.Put(key=b"k")
            wait_for("the log line", lambda node=node: "has no name that matches" in node.log())


def test_each_url_has_its_own_scheme():
    pki, port = Pki(), free_port()
    with members(flags={"cipher-suites": "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305"}) as (node,):
        with_certificates([node], pki, pki)
        node.flags["listen-client-urls"] = f"http://127.0.0.1:{port},https://{node.address}"
        revoked = pki.user("gone", names=[])
        node.flags["client-crl-file"] = pki.dir / "crl.der"
        write(pki.dir / "crl.der", subprocess.check_output(
            ["openssl", "crl", "-outform", "DER"], input=pki.crl(revoked / "client.crt")))
        start(node)
        node.kv.Put(key=b"k")
        with fails("UNAVAILABLE"):
            node.using(tls=revoked).kv.Put(key=b"k")
        assert f"https://{node.address}" in get(port, "/v3/cluster/member/list", b"{}")[1]
        equal(get(node.grpc_port, "/health")[0], 400)
        context = tls_context(node.tls)
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        with handshake(node.address, context) as connection:
            equal(connection.cipher()[0], "ECDHE-ECDSA-CHACHA20-POLY1305")


def test_self_signed_certificates():
    with members(3, {"auto-tls": "true", "peer-auto-tls": "true"}, "https") as nodes:
        start(*nodes)
        insecure = ["--insecure-transport=false", "--insecure-skip-tls-verify"]
        nodes[0].etcdctl(*insecure, "put", "k", "v")
        nodes[1].kill()
        start(nodes[1])
        equal(nodes[1].etcdctl(*insecure, "get", "k"), "k\nv\n")
        equal(get(nodes[1].grpc_port, "/health")[0], 400)


def test_a_readable_key_on_a_read_only_mount_is_a_warning():
    pki = Pki()
    folder = pki.node("n")
    (folder / "node.key").chmod(0o644)
    script = 'mount --bind -o "$1" "$2" "$2" && "$0" --node-id n --check-config --set "tls.dir=$2"'
    for mode, code in [("ro", 0), ("rw", 2)]:
        done = subprocess.run(["unshare", "--map-root-user", "--mount", "sh", "-c", script,
                               BUILD / "bin/kvstore-server", mode, folder], capture_output=True, text=True)
        assert done.returncode == code and "(mode 0644)" in done.stderr, done
