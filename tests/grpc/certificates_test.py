"""Goal: kvstore-etcd accepts the certificates and bundles that etcd accepts, and no others.

Method: both programs get each variant for themselves, and etcdctl for the client.
"""
import contextlib
import itertools
import socket
import subprocess

from harness import CLIENT, TIMEOUT, Program, equal, free_port, spawn, wait_for
from harness.pki import Pki
from replacement import PROGRAM

USAGES = [None, "digitalSignature", "keyEncipherment,dataEncipherment", "critical,nonRepudiation"]
EXTENDED = [None, "serverAuth,clientAuth", "anyExtendedKeyUsage", "serverAuth", "clientAuth"]
CA = ["basicConstraints=critical,CA:TRUE", "keyUsage=keyCertSign"]


class Files:
    """Certificates that the command openssl makes, as in people's recipes."""

    def __init__(self):
        self._pki, self._numbers = Pki(), itertools.count()
        self.dir = self._pki.dir
        self.keys = [self.dir / f"{number}.key" for number in range(4)]
        for key in self.keys:
            subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
            subprocess.run(["openssl", "pkey", "-in", key, "-pubout", "-out", key.with_suffix(".pub")], check=True)

    def issue(self, name, key, extensions, issuer=None):
        """Returns the paths of the certificate and its key."""
        path, key = self.dir / f"{next(self._numbers)}.crt", self.keys[key]
        path.with_suffix(".ext").write_text("\n".join(extensions))
        signer = ["-CA", issuer[0], "-CAkey", issuer[1], "-force_pubkey", key.with_suffix(".pub")] if issuer else ["-key", key]
        subprocess.run(["openssl", "x509", "-new", "-subj", f"/CN={name}", "-extfile", path.with_suffix(".ext"),
                        *signer, "-out", path], check=True, capture_output=True)
        return path, key

    def leaf(self, issuer, *extensions, name="leaf"):
        return self.issue(name, 0, ["subjectAltName=IP:127.0.0.1,DNS:localhost", *extensions], issuer)

    def bundle(self, *parts):
        path = self.dir / f"{next(self._numbers)}.pem"
        path.write_text("".join(part if isinstance(part, str) else part[0].read_text() for part in parts))
        return path


def variants(files):
    """Yields the name, the certificate with its key, and the trusted CAs."""
    ca = files.issue("ca", 1, CA)
    for usage, extended in itertools.product(USAGES, EXTENDED):
        if usage == USAGES[2] or extended == EXTENDED[1]:
            lines = [f"{name}={value}" for name, value in (("keyUsage", usage), ("extendedKeyUsage", extended)) if value]
            yield " ".join(lines), files.leaf(ca, *lines), ca[0]
    yield "nsCertType", files.leaf(ca, "nsCertType=server"), ca[0]
    yield "unknown critical extension", files.leaf(ca, "1.2.3.4=critical,ASN1:NULL"), ca[0]
    yield "text around the CA", files.leaf(ca), files.bundle("subject=ca\n", ca, "\n# end\n", ca)
    twin = files.issue("ca", 2, CA)
    yield "two CAs of one name", files.leaf(ca, "authorityKeyIdentifier=none"), files.bundle(twin, ca)
    yield "only the other CA of that name", files.leaf(ca), twin[0]
    yield "renewed CA", files.leaf(ca, "authorityKeyIdentifier=keyid,issuer:always"), files.issue("ca", 1, CA)[0]
    middle = files.issue("middle", 3, CA, ca)
    yield "trusted intermediate", files.leaf(middle), middle[0]
    yield "missing intermediate", files.leaf(middle), ca[0]
    limited = files.issue("limited", 2, [*CA, "nameConstraints=permitted;DNS:localhost"])
    yield "name constraints", files.leaf(limited, name="jane.doe"), limited[0]
    plain = files.issue("plain", 2, ["basicConstraints=CA:FALSE"])
    yield "issuer that is no CA", files.leaf(plain), plain[0]


def works(program, files, pair, trusted):
    """The server and the client both use the certificate."""
    port, peer = free_port(), f"http://127.0.0.1:{free_port()}"
    url, log = f"https://127.0.0.1:{port}", files.dir / f"{port}.log"
    with open(log, "w") as output, contextlib.ExitStack() as cleanup:
        server = cleanup.enter_context(spawn([
            program, f"--data-dir={files.dir}/{port}", f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
            f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}",
            "--heartbeat-interval=10", "--election-timeout=100", f"--cert-file={pair[0]}", f"--key-file={pair[1]}",
            f"--trusted-ca-file={trusted}", "--client-cert-auth"], stderr=output))
        cleanup.callback(server.kill)
        wait_for("the start", lambda: server.poll() is not None or "ready to serve" in log.read_text())
        if server.poll() is not None:
            return False
        # etcdctl repeats a failed handshake until its timeout, but reports it at once in this mode.
        client = cleanup.enter_context(spawn([
            "etcdctl", "--debug", f"--endpoints={url}", f"--cacert={trusted}", f"--cert={pair[0]}", f"--key={pair[1]}",
            f"--dial-timeout={TIMEOUT}s", f"--command-timeout={TIMEOUT}s", "put", "k", "v"],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True))
        cleanup.callback(client.kill)
        return next((line == "OK\n" for line in client.stdout if line == "OK\n" or "TRANSIENT_FAILURE" in line), False)


def test_a_final_dot_does_not_evade_a_constraint():
    files = Files()
    ca = files.issue("ca", 1, [*CA, "nameConstraints=excluded;DNS:localhost"])
    certificate, key = files.issue("leaf", 0, ["subjectAltName=DNS:localhost."], ca)
    port = free_port()
    with Program(["openssl", "s_server", "-accept", f"127.0.0.1:{port}", "-cert", certificate, "-key", key, "-www"]):
        wait_for("the server", lambda: socket.create_connection(("127.0.0.1", port)).close() is None)
        (files.dir / "ca.crt").write_text(ca[0].read_text())
        done = subprocess.run([CLIENT, f"--server=https://localhost:{port}", "--tls", files.dir, "health"],
                              capture_output=True, text=True)
        assert "not valid for 'localhost'" in done.stderr, done


def test_matrix():
    files, results = Files(), {}
    for name, pair, trusted in variants(files):
        results[name] = [works(program, files, pair, trusted) for program in ("etcd", PROGRAM)]
    print(results)
    equal([name for name, (theirs, ours) in results.items() if theirs != ours], [])
    equal({theirs for theirs, _ in results.values()}, {True, False})
