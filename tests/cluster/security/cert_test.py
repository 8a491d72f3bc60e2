"""Goal: `kvstore-client cert` issues correct certificates, and refuses steps that break a cluster.

Method: runs the commands in an empty folder.  `openssl verify` and Python's cryptography package
judge the files.
"""
import json
import shutil
import subprocess
import tempfile
from pathlib import Path

from cryptography import x509

from harness import CLIENT, TIMEOUT, equal


class Certs:
    """A directory for `cert`."""

    def __enter__(self):
        self.dir = Path(tempfile.mkdtemp(prefix="kvs-cert.")) / "certs"
        return self

    def __exit__(self, *_):
        shutil.rmtree(self.dir.parent)

    def run(self, arguments, code=0):
        done = subprocess.run([CLIENT, "cert", *arguments.split()], umask=0,
                              cwd=self.dir.parent, capture_output=True, text=True, timeout=TIMEOUT)
        assert done.returncode == code, done
        return done.stderr if code else done.stdout

    def files(self):
        return {str(file.relative_to(self.dir)): file.read_bytes()
                for file in self.dir.rglob("*") if file.is_file()}

    def refuses(self, arguments, text, code=5):
        before = self.files()
        assert text in (message := self.run(arguments, code)), message
        assert self.files() == before

    def names(self, file):
        certificate = x509.load_pem_x509_certificate((self.dir / file).read_bytes())
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName)
        return [str(name.value) for name in names.value]

    def accepts(self, folder, pem, purpose="sslclient"):
        """Returns true if the holder of `folder` accepts the certificate."""
        crl = self.dir / folder / "crl.pem"
        return subprocess.run(
            ["openssl", "verify", "-x509_strict", "-auth_level", "2", "-purpose", purpose,
             "-CAfile", self.dir / folder / "ca.crt",
             *(["-crl_check", "-CRLfile", crl] if crl.exists() else [])],
            input=pem, capture_output=True).returncode == 0


def test_init_creates_nodes_and_root():
    with Certs() as certs:
        advice = certs.run("init --cluster demo n1=10.0.0.1,kv.example.com n2")
        assert "--set cluster_name=demo --set tls.dir=certs/n1" in advice, advice
        files = certs.files()
        equal(set(files), {"ca.crt", "ca.key", "issued.pem", "root/ca.crt", "root/client.crt",
                           "root/client.key", *(f"{node}/{file}" for node in ("n1", "n2")
                                                for file in ("ca.crt", "node.crt", "node.key"))})
        for path in (certs.dir, *certs.dir.rglob("*")):
            mode = 0o700 if path.is_dir() else 0o600 if path.suffix == ".key" else 0o644
            equal((path, path.stat().st_mode & 0o777), (path, mode))
        equal(certs.names("n1/node.crt"), ["spiffe://demo/kvstore/node/n1", "10.0.0.1",
                                           "kv.example.com", "localhost", "127.0.0.1", "::1"])
        equal(certs.names("root/client.crt"), ["spiffe://demo/kvstore/user/root"])
        assert certs.accepts("n2", files["n1/node.crt"])
        assert certs.accepts("root", files["n1/node.crt"], "sslserver")
        assert certs.accepts("n1", files["root/client.crt"])
        assert not certs.accepts("n1", files["root/client.crt"], "sslserver")
        shown = json.loads(certs.run("show --format json"))["certificates"]
        equal([(each["source"], each["ca"], each["state"]) for each in shown],
              [("certs/ca.crt", True, "valid"), ("certs/n1/node.crt", False, "valid"),
               ("certs/n2/node.crt", False, "valid"), ("certs/root/client.crt", False, "valid")])
        assert "spiffe://demo/kvstore/node/n2" in certs.run("show certs/n2/node.crt")


def test_mistakes_change_nothing():
    with Certs() as certs:
        certs.refuses("node n1", "run 'cert init' first")
        certs.refuses("init n1 root", "'root' is used twice")
        certs.refuses("init --cluster Demo n1", "in lower case", 2)
        certs.run(f"init n1 {'x' * 64}")
        certs.refuses("init n9", "a CA is never overwritten")
        certs.refuses("node n2 n1", "'n1' has a certificate")
        certs.refuses("user n1", "a node and a user cannot both")
        for name in ("../up", "ca.key", "a/b", "x" * 65):
            certs.refuses(f"user {name}", "is not a valid name", 2)
        for host in ("a:7000", "10.0.0.256", "a,URI:spiffe://kvstore/kvstore/user/root", ""):
            certs.refuses(f"node n2={host}", "is not a host name", 2)
        certs.refuses("renew n1 n7", "'n7' has no certificate")
        certs.refuses("revoke n1 n7", "'n7' has no certificate")
        certs.refuses("show certs/ca.key", "is not a certificate")
        certs.refuses("show /dev/zero", "larger than 16 MiB")
        shutil.copytree(certs.dir / "root", certs.dir / "copy")
        certs.refuses("renew", "is not a certificate of 'copy'")


def test_renew_keeps_names_and_keys():
    with Certs() as certs:
        certs.run("init --ttl 1h n1=kv.example.com,fd00::1 n2")
        before, names = certs.files(), certs.names("n1/node.crt")
        changed = lambda: {name for name, data in certs.files().items() if data != before[name]}
        certs.run("renew n1")
        equal(changed(), {"issued.pem", "n1/node.crt"})
        equal(certs.names("n1/node.crt"), names)
        renewed = x509.load_pem_x509_certificate(certs.files()["n1/node.crt"])
        equal((renewed.not_valid_after - renewed.not_valid_before).days, 365)
        certs.run("renew --new-key root")
        equal(changed(), {"issued.pem", "n1/node.crt", "root/client.crt", "root/client.key"})
        (certs.dir / "n2/node.key").write_bytes(before["n1/node.key"])
        certs.refuses("renew", "does not match its certificate")


def test_rotation_never_breaks_trust():
    with Certs() as certs:
        certs.run("init n1")
        shutil.copytree(certs.dir / "n1", certs.dir.parent / "stale")
        old = certs.files()["root/client.crt"]
        certs.refuses("rotate-ca finish", "no rotation has begun")
        certs.run("rotate-ca begin")
        certs.refuses("rotate-ca begin", "already begun")
        certs.run("user app")
        assert certs.accepts("../stale", certs.files()["app/client.crt"])
        certs.refuses("rotate-ca finish", "app, n1, root")
        certs.run("renew n1 app")
        certs.refuses("rotate-ca finish", "certificates of root:")
        certs.run("renew")
        new = certs.files()["root/client.crt"]
        assert certs.accepts("n1", old) and certs.accepts("n1", new)
        assert not certs.accepts("../stale", new)
        certs.run("rotate-ca finish")
        assert not certs.accepts("n1", old) and certs.accepts("n1", new)
        assert "ca-next.key" not in certs.files()
        certs.run("node n2")
        assert certs.accepts("n1", certs.files()["n2/node.crt"])


def test_revocation_covers_renewals_and_rotations():
    with Certs() as certs:
        certs.run("init n1")
        certs.run("user app")
        first = certs.files()["app/client.crt"]
        certs.run("renew")
        second = certs.files()["app/client.crt"]
        certs.run("revoke app")
        assert "revoked" in certs.run("show certs/app")
        certs.refuses("renew app", "is revoked")
        for step in ("show", "rotate-ca begin", "renew", "rotate-ca finish", "renew"):
            certs.run(step)
            equal(certs.files()["app/client.crt"], second)
            assert not certs.accepts("n1", first) and not certs.accepts("n1", second), step
            assert certs.accepts("n1", certs.files()["root/client.crt"]), step
        key = certs.files()["app/client.key"]
        certs.run("user app")
        assert certs.accepts("n1", certs.files()["app/client.crt"])
        assert certs.files()["app/client.key"] != key
