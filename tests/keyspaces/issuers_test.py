"""Goal: exactly the valid tokens of a configured issuer act as its users, in every keyspace.

Method: an issuer on loopback, whose tokens are signed without kvstore's code.
"""
import base64
import contextlib
import hmac
import http.server
import json
import socket
import ssl
import threading
import time

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa, utils
from harness import Cluster, equal, wait_for
from harness.api import ok, refusal, request, turn_auth_on
from harness.keyspaces import create
from harness.pki import Pki
from harness.programs import client, run_server
from harness.protocol import pb

AUDIENCE = "kvstore-test"


def encode(data):
    return base64.urlsafe_b64encode(data if isinstance(data, bytes) else json.dumps(data).encode()).rstrip(b"=").decode()


class Key:
    def __init__(self, name, kind="RSA"):
        self.name, self.algorithm = name, "RS256" if kind == "RSA" else "ES256"
        self.private = rsa.generate_private_key(65537, 2048) if kind == "RSA" else ec.generate_private_key(ec.SECP256R1())

    def jwk(self):
        numbers = self.private.public_key().public_numbers()
        if self.algorithm == "RS256":
            return {"kty": "RSA", "kid": self.name, "n": encode(numbers.n.to_bytes(256)), "e": "AQAB"}
        return {"kty": "EC", "kid": self.name, "crv": "P-256", "x": encode(numbers.x.to_bytes(32)),
                "y": encode(numbers.y.to_bytes(32))}

    def sign(self, text):
        if self.algorithm == "RS256":
            return self.private.sign(text, padding.PKCS1v15(), hashes.SHA256())
        signature = utils.decode_dss_signature(self.private.sign(text, ec.ECDSA(hashes.SHA256())))
        return b"".join(part.to_bytes(32) for part in signature)


class Issuer(http.server.ThreadingHTTPServer):
    def __init__(self, pki, host="127.0.0.1"):
        super().__init__((host, 0), Discovery)
        self.pki = pki  # keeps its files
        folder, context = pki.node("issuer"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(folder / "node.crt", folder / "node.key")
        self.socket = context.wrap_socket(self.socket, server_side=True)
        self.url, self.keys, self.is_down = f"https://{host}:{self.server_port}", [Key("first")], False
        self.keys_url, self.logins = self.url + "/keys", set()
        self.settings = {"url": self.url, "audience": AUDIENCE, "ca_file": str(folder / "ca.crt")}

    def token(self, key=None, header=None, sign=None, **claims):
        key = key or self.keys[-1]
        claims = {"iss": self.url, "aud": [AUDIENCE], "sub": "ada", "groups": ["dev"], "exp": time.time() + 600} | claims
        text = encode({"alg": key.algorithm, "kid": key.name} | (header or {})) + "." + encode(
            {name: value for name, value in claims.items() if value is not None})
        return text + "." + encode((sign or key.sign)(text.encode()))


class Discovery(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        issuer = self.server
        issuer.logins.add(self.headers["Authorization"])
        self.send_response(503 if issuer.is_down else 200)
        self.end_headers()
        self.wfile.write(json.dumps({"keys": [key.jwk() for key in issuer.keys]} if self.path == "/keys" else
                                    {"issuer": issuer.url, "jwks_uri": issuer.keys_url}).encode())

    def log_message(self, *_):
        pass


def holder(node, token):
    return node.using(authorization="Bearer " + token)


def status_of(node, token, keyspace="shop"):
    return request(holder(node, token), "PUT", f"/keyspaces/{keyspace}/kv/k", "v")[0]


@contextlib.contextmanager
def site(size=1):
    with Issuer(Pki()) as issuer:
        threading.Thread(target=issuer.serve_forever, daemon=True).start()
        cluster = Cluster(size, settings={"auth.hash_cost": 1, "auth.issuers": [issuer.settings]})
        for node in cluster.nodes:
            node.settings["audit.file"] = str(cluster.dir / f"{node.name}.audit")
        with cluster:
            client(cluster[0], "user", "add", "devs", "--issuer", issuer.url, "--claim", "groups=dev")
            turn_auth_on(cluster)
            create(cluster[0], "shop")
            ok(cluster[0], "PUT", "/keyspaces/shop/auth/roles/writer", {"permissions": [{"access": ["read", "write"], "all": True}]})
            ok(cluster[0], "PUT", "/keyspaces/shop/auth/users/devs/roles/writer")
            for node in cluster.nodes:
                wait_for("the keys", lambda node=node: status_of(node, issuer.token()) == 200)
            yield cluster, issuer
        issuer.shutdown()


def test_a_token_has_the_roles_of_the_users_that_it_matches():
    with site(3) as (cluster, issuer):
        node, token = cluster[0], issuer.token(tenant={"name": "t1"})
        equal([status_of(node, one, "default") for one in (token, issuer.token(groups=["other"]))], [403, 401])
        ok(node, "PUT", "/auth/roles/all", {"permissions": [{"access": ["write"], "all": True}]})
        ok(node, "PUT", "/auth/users/ada", {"issuer": issuer.url, "claims": {"sub": "ada", "tenant.name": "t1"}, "roles": ["all"]})
        equal([status_of(node, one, "default") for one in (token, issuer.token())], [200, 403])
        holder(node, token).kv.Put(pb.PutRequest(key=b"k", value=b"over gRPC"))
        equal(refusal(holder(node, token), "POST", "/auth/keys", {})[0], 403)
        file = cluster.dir / "token"
        file.touch(0o644)
        file.write_text(issuer.token(groups=["dev", *(f"{number:040}" for number in range(150))]))
        equal(client(node, "--token-file", file, "--keyspace=shop", "get", "k"), "v\n")

        lease = ok(holder(node, token), "POST", "/keyspaces/shop/leases", {"ttl": "1h"})["id"]
        renew = "POST", f"/keyspaces/shop/leases/{lease}/keepalive"
        for other in cluster.nodes:
            equal([request(holder(other, issuer.token(sub=name)), *renew)[0] for name in ("ada", "bob")], [200, 403])
        ok(node, "DELETE", "/auth/users/devs")
        equal({status_of(other, issuer.token()) for other in cluster.nodes}, {401})


def test_forged_and_foreign_tokens_are_refused_and_never_logged():
    with site() as (cluster, issuer):
        node, key = cluster[0], issuer.keys[0]
        public = key.private.public_key().public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
        head, _, signature = issuer.token().split(".")
        cases = [
            (issuer.token(header={"alg": "none"}, sign=lambda _: b""), "no valid signature"),
            (issuer.token(header={"alg": None}), "no valid signature"),
            (issuer.token(header={"alg": "HS256"}, sign=lambda text: hmac.digest(public, text, "sha256")), "no valid signature"),
            (issuer.token(Key("first")), "no valid signature"),
            (f"{head}.{issuer.token(sub='root').split('.')[1]}.{signature}", "no valid signature"),
            (issuer.token(aud="other"), "audience"), (issuer.token(aud=None), "audience"),
            (issuer.token(iss="https://other.invalid"), "not from an issuer"),
            (issuer.token(exp=time.time() - 1), "expired"), (issuer.token(exp=None), "lacks"),
            (issuer.token(nbf=time.time() + 600), "not valid yet"),
            (issuer.token(header={"crit": ["x"]}), "not a JSON Web Token"), ("not.a.token", "not a JSON Web Token")]
        for token, cause in cases:
            status, _, body = request(holder(node, token), "PUT", "/keyspaces/shop/kv/k", "v")
            assert (status, body["error"]["code"]) == (401, "invalid_token") and cause in body["error"]["message"], body
        equal(status_of(node, issuer.token(), "default"), 403)
        audit = cluster.dir / f"{node.name}.audit"
        wait_for("the subject", lambda: f'"issuer":"{issuer.url}","subject":"ada"' in audit.read_text())
        assert "eyJ" not in node.log() + audit.read_text()


def test_keys_rotate_and_outlast_their_issuer():
    with site() as (cluster, issuer):
        node, old = cluster[0], issuer.token()

        def accepts_the_new_key():
            assert (status := status_of(node, issuer.token())) != 401
            return status == 200

        for key in Key("interim"), Key("second", "EC"):
            issuer.keys = [key]
            while not accepts_the_new_key():
                time.sleep(0.05)
            wait_for("the end of the old key", lambda: status_of(node, old) == 401)
        wait_for("the saved keys", lambda: any("second" in file.read_text() for file in node.data_dir.glob("issuer-*.json")))
        issuer.is_down = True
        node.restart()
        wait_for("the keyspace", lambda: status_of(node, issuer.token()) == 200)
        equal(status_of(node, issuer.token(Key("third"))), 503)
        wait_for("the warning", lambda: "HTTP status 503" in node.log())
        equal(node.metric("kvstore_auth_issuers_failing"), 1)
        last, issuer.keys, issuer.is_down = issuer.token(), [], False
        wait_for("the end of the last key", lambda: status_of(node, last) == 401)
        issuer.keys = [Key("fourth")]
        wait_for("a new key", accepts_the_new_key)
        equal(node.metric("kvstore_auth_issuers_failing"), 0)


def test_a_watch_ends_with_its_token():
    with site() as (cluster, issuer):
        status, _, body = request(holder(cluster[0], issuer.token(exp=time.time() + 2)), "GET", "/keyspaces/shop/watch?prefix=k&wait=25s")
        assert status == 401, body


def test_keys_come_only_from_a_trusted_source():
    with Issuer(Pki()) as issuer:
        threading.Thread(target=issuer.serve_forever, daemon=True).start()
        other = Pki()
        foreign = issuer.settings | {"ca_file": str(other.node("other") / "ca.crt")}
        with Cluster(1, settings={"auth.issuers": [foreign]}) as cluster:
            node, file = cluster[0], cluster.dir / "keys.json"
            wait_for("the refusal", lambda: "cannot refresh the keys" in node.log())
            file.write_text('{"keys": [{"kty": "oct", "k": "c2VjcmV0"}]}')
            for change, cause in [({"url": "http://issuer.invalid"}, "https://"), ({"ca_file": "missing"}, "ca_file"),
                                  ({"jwks_file": str(file)}, "no key")]:
                node.settings["auth.issuers"] = [issuer.settings | change]
                assert cause in run_server(node, "--check-config", code=2)
            file.write_text(json.dumps({"keys": [{"kty": "OKP"}, 7, issuer.keys[0].jwk()]}))
            node.restart()
            ok(node, "PUT", "/auth/users/devs", {"issuer": issuer.url, "claims": {"groups": "dev"}})
            equal(ok(holder(node, issuer.token()), "GET", "/auth")["user"], "devs")
        issuer.shutdown()


def test_the_download_checks_names_and_shows_its_token_to_no_other_host():
    pki = Pki()
    with Issuer(pki) as issuer, Issuer(pki) as mirror, Issuer(pki, "127.0.0.77") as misnamed:
        for one in issuer, mirror, misnamed:
            threading.Thread(target=one.serve_forever, daemon=True).start()
        cluster, issuer.keys_url = Cluster(1), mirror.keys_url
        (cluster.dir / "token").write_text("secret\n")
        fields = {"0." + name: value for name, value in (issuer.settings | {"token_file": str(cluster.dir / "token")}).items()}
        cluster[0].settings.update({"auth.issuers." + name: value for name, value in (fields | {"1": misnamed.settings}).items()})
        with cluster:
            wait_for("the keys", lambda: "has the current keys of the issuer " + issuer.url in cluster[0].log())
            wait_for("the refusal", lambda: "cannot refresh the keys of the issuer " + misnamed.url in cluster[0].log())
        equal([one.logins for one in (issuer, mirror, misnamed)], [{"Bearer secret"}, {None}, set()])
        for one in issuer, mirror, misnamed:
            one.shutdown()


def test_a_node_stops_while_its_issuer_trickles():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        settings = {"auth.issuers": [{"url": f"http://127.0.0.1:{listener.getsockname()[1]}", "audience": AUDIENCE}]}
        with Cluster(1, settings=settings) as cluster, listener.accept()[0] as connection:
            cluster[0].process.terminate()
            with contextlib.suppress(OSError):
                while cluster[0].process.poll() is None:
                    connection.send(b" ")
                    time.sleep(0.1)
            equal(cluster[0].process.wait(), 0)
