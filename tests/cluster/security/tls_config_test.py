"""Goal: a node with wrong TLS settings or files does not start, and says what to do.

Method: runs the server with --check-config, or starts it, and reads its message.
"""
import json
import os
import subprocess

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from harness import BUILD, TIMEOUT, equal, free_port
from harness.pki import SERVER, Pki, write


def run(settings, *flags, **environment):
    flags += tuple(f"--set={key}={json.dumps(value, default=str)}"
                   for key, value in settings.items())
    return subprocess.run([BUILD / "bin/kvstore-server", "--node-id=node1", *flags], text=True,
                          capture_output=True, timeout=TIMEOUT, env=os.environ | environment)


def check(settings, message, **environment):
    """Expects an error that contains `message`, or success if it is None."""
    done = run(settings, "--check-config", **environment)
    equal((done.returncode, done.stderr.count("\n")), (2, 1) if message else (0, 0))
    assert (message or "") in done.stderr, done.stderr


def test_settings_without_effect_are_refused():
    folder = Pki().dir / "missing"
    for key, value in [("peers", "required"), ("clients", "optional"), ("crl_file", "a"),
                       ("client_names", ["a"])]:
        check({f"tls.{key}": value}, f"/tls/{key}: needs this node's certificate; set tls.dir")
    check({"tls.cert_file": "a"}, "/tls/key_file: is needed with tls.cert_file")
    check({"tls.dir": folder, "tls.clients": "optional", "tls.client_certificate": "required"},
          "has no effect on clients that connect without TLS")
    check({"tls.dir": folder, "tls.min_version": "1.1"}, "/tls/min_version: must be one of")
    check({"tls.dir": folder, "tls.clients": "off", "tls.peers": "off"}, None)


def test_wrong_files_are_refused():
    pki = Pki()
    folder = pki.node("node1")
    good = {"tls.dir": folder}
    check(good, None)
    check({"tls.dir": pki.dir}, "ca.crt cannot be read: No such file or directory; check tls.dir")
    check(good | {"tls.crl_file": folder / "none"}, "check tls.crl_file")
    check(good | {"tls.crl_file": folder / "ca.crt"}, "contains no revocation list")
    check(good | {"tls.ca_file": "/dev/zero"}, "has more than 16777216 bytes")
    check(good | {"tls.key_file": folder / "node.crt"}, "is accessible to other users")
    check({"tls.ca_file": folder / "ca.crt", "tls.cert_file": "credential:node.crt",
           "tls.key_file": "credential:node.key"}, None, CREDENTIALS_DIRECTORY=str(folder))
    write(folder / "locked.key", pki.ca.key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8,
        serialization.BestAvailableEncryption(b"password")), 0o600)
    check(good | {"tls.key_file": folder / "locked.key"}, "without a password")
    write(folder / "crl.pem", pki.crl(folder / "node.crt"))
    check(good, '"CN=node1" is revoked')


def test_wrong_certificates_are_refused():
    pki = Pki()
    for changes, message in [
            ({"days": -1}, "expired at"),
            ({"issuer": Pki().ca}, "is not signed by a trusted CA"),
            ({"usages": [SERVER]}, "lacks an extended key usage"),
            ({"key": rsa.generate_private_key(65537, 1024)}, "RSA with 2048 bits or more"),
            ({"names": [pki.uri("node", "node2")]}, 'the node "node2", but node_id is "node1"'),
            ({"names": [pki.uri("user", "node1")]}, "identifies a user, not a node"),
            ({"names": ["spiffe://b/kvstore/node/node1"]}, 'cluster "b", but cluster_name is'),
            ({"names": ["a.example"]}, "has no URI spiffe://kvstore/kvstore/node/NAME")]:
        check({"tls.dir": pki.node("node1", **changes)}, message)
    check({"tls.dir": pki.node("node1", names=["a.example"]), "tls.peer_names": ["*.example"]},
          None)
    check({"tls.dir": pki.node("node1", names=[], usages=[SERVER]), "tls.peers": "off"}, None)


def test_plugin_without_tls_is_refused():
    pki = Pki()
    transport = next(BUILD.glob("tests/**/transport-loopback.so"))
    api = {"plugin": BUILD / "tests/plugins/plain-api.so", "name": "plain", "listen": "127.0.0.1:1"}
    for role, settings in (("peers", {"transport.plugin": transport}), ("clients", {"apis": [api]})):
        done = run({"tls.dir": pki.node("node1")} | settings, "--data-dir", pki.dir / role,
                   f"--bind-address=127.0.0.1:{free_port()}")
        equal(done.returncode, 1)
        assert f'does not support TLS, but tls.{role} is "required"' in done.stderr, done.stderr
