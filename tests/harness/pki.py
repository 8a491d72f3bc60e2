"""Certificates for the tests, made without kvstore's code.

    pki = Pki()
    with Cluster(3, pki=pki) as cluster:      # every node gets pki.node(NAME) as tls.dir
        cluster[0].using(tls=pki.user("app")).http("GET", "/api/v1/kv/a")
"""
import datetime
import ipaddress
import itertools
import os
import tempfile
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

SERVER, CLIENT = ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH
_PEM = serialization.Encoding.PEM
_CA_USAGE = x509.KeyUsage(
    key_cert_sign=True, crl_sign=True, digital_signature=True, content_commitment=False,
    key_encipherment=False, data_encipherment=False, key_agreement=False, encipher_only=False,
    decipher_only=False)
_numbers = itertools.count(1)


def write(path, content, mode=0o644):
    """Replaces a file atomically."""
    temporary = path.with_name(path.name + ".new")
    temporary.write_bytes(content)
    temporary.chmod(mode)
    os.replace(temporary, path)


def _in_days(days):
    return datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=days)


def _alternative_name(text):
    if "://" in text:
        return x509.UniformResourceIdentifier(text)
    try:
        return x509.IPAddress(ipaddress.ip_address(text))
    except ValueError:
        return x509.DNSName(text)


class Certificate:
    """A certificate with its key.  Without an issuer, it is self-signed.

    `names` are URIs, IP addresses and host names.  Without `usages`, it is a CA.  With negative
    `days`, it has expired.  It has been valid for `age` days.
    """

    def __init__(self, common_name, issuer=None, *, names=(), usages=(), days=365, age=1,
                 key=None):
        self.key, self.issuer = key or ec.generate_private_key(ec.SECP256R1()), issuer
        self.subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])
        signer = issuer or self
        builder = x509.CertificateBuilder(
            signer.subject, self.subject, self.key.public_key(), x509.random_serial_number(),
            _in_days(min(days, 0) - age), _in_days(days))
        builder = builder.add_extension(x509.BasicConstraints(not usages, None), True)
        # Python 3.13 verifies strictly: it requires the key identifiers, and the key usage of a CA.
        builder = builder.add_extension(
            x509.SubjectKeyIdentifier.from_public_key(self.key.public_key()), False)
        builder = builder.add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.key.public_key()), False)
        if usages:
            builder = builder.add_extension(x509.ExtendedKeyUsage(list(usages)), False)
        else:
            builder = builder.add_extension(_CA_USAGE, True)
        if names:
            builder = builder.add_extension(
                x509.SubjectAlternativeName([*map(_alternative_name, names)]), False)
        self.x509 = builder.sign(signer.key, hashes.SHA256())

    def pem(self):
        """Returns the certificate, followed by its issuers other than the root."""
        intermediate = self.issuer and self.issuer.issuer
        return self.x509.public_bytes(_PEM) + (self.issuer.pem() if intermediate else b"")

    def key_pem(self):
        return self.key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8,
                                      serialization.NoEncryption())

    def install(self, folder, stem):
        """Writes STEM.crt and STEM.key."""
        write(folder / f"{stem}.key", self.key_pem(), 0o600)
        write(folder / f"{stem}.crt", self.pem())


def read_certificate(path):
    return x509.load_pem_x509_certificate(path.read_bytes())


class Pki:
    """A CA and the directories that it issues.  They are deleted with this object."""

    def __init__(self, cluster="kvstore"):
        self._temporary = tempfile.TemporaryDirectory(prefix="kvs-pki.")
        self.dir, self.cluster = Path(self._temporary.name), cluster
        self.ca = Certificate(f"test CA {next(_numbers)}", days=3650)

    def _folder(self, name):
        folder = self.dir / f"{name}.{next(_numbers)}"
        folder.mkdir()
        write(folder / "ca.crt", self.ca.pem())
        return folder

    def uri(self, kind, name):
        return f"spiffe://{self.cluster}/kvstore/{kind}/{name}"

    def node_certificate(self, name, **changes):
        """`changes` are arguments of Certificate."""
        names = [self.uri("node", name), "127.0.0.1", "localhost"]
        return Certificate(**{"common_name": name, "issuer": self.ca, "usages": [SERVER, CLIENT],
                              "names": names} | changes)

    def user_certificate(self, name, **changes):
        return Certificate(**{"common_name": name, "issuer": self.ca, "usages": [CLIENT],
                              "names": [self.uri("user", name)]} | changes)

    def node(self, name, **changes):
        """Returns a new directory with ca.crt, node.crt and node.key."""
        folder = self._folder(name)
        self.node_certificate(name, **changes).install(folder, "node")
        return folder

    def user(self, name, **changes):
        """Returns a new directory with ca.crt, client.crt and client.key."""
        return self.client(self.user_certificate(name, **changes))

    def client(self, certificate=None):
        """Returns a new directory for a client that has this certificate, or none."""
        folder = self._folder("client")
        if certificate:
            certificate.install(folder, "client")
        return folder

    def crl(self, *revoked_files, days=30, issuer=None):
        """Returns the content of a crl.pem that revokes the certificates in these files."""
        issuer = issuer or self.ca
        builder = x509.CertificateRevocationListBuilder(
            issuer.subject, _in_days(min(days, 0) - 1), _in_days(days))
        for file in revoked_files:
            builder = builder.add_revoked_certificate(x509.RevokedCertificateBuilder(
                read_certificate(file).serial_number, _in_days(-1)).build())
        return builder.sign(issuer.key, hashes.SHA256()).public_bytes(_PEM)
