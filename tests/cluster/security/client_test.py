"""Goal: kvstore-client works with TLS and credentials, explains mistakes, and leaks no secret.

Method: runs the program against real nodes over both protocols.  A TCP relay counts and cuts
connections.  Small fake servers send the responses that a real node does not send.
"""
import contextlib
import http.server
import json
import os
import pty
import select
import shutil
import socket
import ssl
import subprocess
import termios
import threading

from accounts import FAST_HASH
from harness import CLIENT, MIB, TIMEOUT, Cluster, Program, equal, wait_for
from harness.pki import Certificate, Pki, write
from harness.relay import Relay

PROTOCOLS = ("http", "grpc")
CLEAN = {name: value for name, value in os.environ.items() if not name.startswith("KVSTORE_")}


class Client:
    """Runs kvstore-client with fixed global options, and without a terminal."""

    def __init__(self, server, *flags, **environment):
        self.command = [CLIENT, "--server", server, *map(str, flags)]
        if "--timeout" not in flags:
            self.command += ["--timeout", f"{TIMEOUT}s"]
        self.environment = CLEAN | environment

    def __call__(self, arguments, code=0, input=""):
        """Returns stdout, or stderr if a failure is expected."""
        done = subprocess.run([*self.command, *arguments.split()], input=input, text=True,
                              capture_output=True, env=self.environment, start_new_session=True,
                              timeout=3 * TIMEOUT)
        assert done.returncode == code, repr(done)[-2000:]
        return done.stderr if code else done.stdout

    def json(self, arguments):
        return json.loads(self("--format json " + arguments))

    def fails(self, arguments, code, text):
        assert text in (message := self(arguments, code)), message

    def watch(self, key):
        return Program([*self.command, "watch", key, "--from-revision", 1], env=self.environment)


def port_of(node, protocol):
    return node.http_port if protocol == "http" else node.grpc_port


def client_of(node, protocol, *flags, port=None, **environment):
    return Client(f"127.0.0.1:{port or port_of(node, protocol)}", "--protocol", protocol, *flags,
                  **environment)


def fake_server(respond, tls_dir=None):
    """Returns the port of an HTTP server.  `respond(request)` returns a status and a document."""

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version, wbufsize = "HTTP/1.1", -1

        def do_GET(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, document = respond(self)
            self.send_response(status)
            self.send_header("X-Kvstore-Node", "fake")
            self.send_header("Content-Length", len(body := json.dumps(document).encode()))
            self.end_headers()
            self.wfile.write(body)

        do_PUT = do_POST = do_GET

        def log_message(self, *_):
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    server.handle_error = lambda *_: None
    if tls_dir:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(tls_dir / "node.crt", tls_dir / "node.key")
        server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_port


def check_bench(client, extra=""):
    client(f"bench --mix put=50,get=50 --count 40 --warmup 0 --connections 4 --max-errors 0 {extra}")


def test_commands_work_over_tls():
    pki = Pki()
    with Cluster(pki=pki) as cluster:
        value = os.urandom(3 * MIB).hex()
        for protocol in PROTOCOLS:
            client = client_of(cluster[0], protocol, KVSTORE_TLS=str(pki.client()))
            client("put large -", input=value)
            assert client("get large --raw") == value
            client(f"snapshot save {cluster.dir}/{protocol}.snapshot")
            check_bench(client)
            check_bench(client, "--value-bytes 10000..300000 --keys 4")
            url = f"https://localhost:{port_of(cluster[0], protocol)}"
            Client(url, "--protocol", protocol, "--tls", pki.client())("health")
            shown = client.json(f"cert show {url}")["certificates"][0]
            equal(shown["uri"], pki.uri("node", "node1"))


def test_new_connections_are_resumed():
    pki, count = Pki(), 40
    with Cluster(pki=pki) as cluster:
        node = cluster[0]
        # Requests of the test would count as handshakes too, so they share one connection.
        connection = node.connect(node.http_port)

        def request(method, path, body=None):
            connection.request(method, path, body, {"Content-Type": "text/plain"})
            return connection.getresponse().read().decode()

        def handshakes(*labels):
            return sum(float(line.split()[-1]) for line in request("GET", "/metrics").splitlines()
                       if line.startswith("kvstore_tls_handshakes_total")
                       and all(label in line for label in labels))

        for protocol in PROTOCOLS:
            relay = Relay(port_of(node, protocol))
            client = client_of(node, protocol, "--tls", pki.client(), port=relay.port)
            total, resumed = handshakes(), handshakes('resumed="true"')
            with client.watch(protocol) as watch:
                for i in range(count):
                    if i != 0:
                        relay.cut()
                    request("PUT", f"/api/v1/kv/{protocol}", f"value{i}.")
                    assert f"value{i}." in watch.receive()
                    wait_for("a new connection", lambda: handshakes() - total > i)
            total, resumed = handshakes() - total, handshakes('resumed="true"') - resumed
            assert total >= count and resumed >= 0.95 * total, (resumed, total)


def test_tls_mistakes_are_explained():
    pki, other = Pki(), Pki()
    strict = {"tls.client_certificate": "required"}
    with Cluster(pki=pki, tls=pki.user("app"), settings=strict) as cluster, Cluster() as plain:
        node, good = cluster[0], cluster.tls
        foreign = pki.client(other.user_certificate("app"))
        revoking = pki.user("app")
        (revoking / "crl.pem").write_bytes(pki.crl(node.tls_dir / "node.crt"))
        for protocol in PROTOCOLS:
            # Exit code 3 for a write without a request id shows that its outcome is known.
            for folder, text in ((other.client(), "unknown CA"),
                                 (revoking, "certificate revoked"),
                                 (pki.client(), "requires a client certificate"),
                                 (foreign, "refused the client certificate")):
                client = client_of(node, protocol, "--tls", folder)
                client.fails("put k v --no-request-id", 3, text)
            client_of(plain[0], protocol, "--tls", good).fails("get k", 3, "use http://")
        client_of(node, "http").fails("get k", 5, "--server https://")
        client_of(node, "grpc", "--timeout", "1s").fails("get k", 3, "use https://")
        client_of(node, "http").fails("bench --count 1 --warmup 0", 5, "--server https://")
        Client(f"https://127.0.0.1:{node.http_port}").fails("get k", 3, "unknown CA")
        client_of(node, "http", "--tls", node.data_dir).fails("get k", 2, "ca.crt: No such file")
        shutil.copy(good / "client.key", foreign)
        client_of(node, "http", "--tls", foreign).fails("get k", 2, "client.key: not the")


def test_the_host_name_is_verified():
    pki = Pki()
    # The common name does not count.
    port = fake_server(lambda _: (200, {}), pki.node("localhost", names=["kv.example.com"]))
    for host in ("127.0.0.1", "localhost"):
        client = Client(f"{host}:{port}", "--tls", pki.client())
        client.fails("put k v", 3, f"not valid for '{host}'")
    with socket.create_server(("127.0.0.1", 0)) as silent:
        client = Client(f"https://127.0.0.1:{silent.getsockname()[1]}", "--timeout", "300ms")
        client.fails("put k v", 3, "no server reachable")


def test_credentials_never_travel_in_clear_text():
    pki, seen = Pki(), []

    def record(request):
        seen.append(request.headers["Authorization"])
        return 200, {}

    def redirect_to(port):
        return fake_server(lambda _: (421, {"error": {
            "code": "not_leader", "message": "not the leader", "retryable": True, "committed": "no",
            "leader": {"api_address": f"http://127.0.0.1:{port}"}}}), pki.node("node1"))

    flags, token = ("--tls", pki.client()), {"KVSTORE_TOKEN": "secret"}
    Client(f"127.0.0.1:{redirect_to(fake_server(record))}", *flags, "--timeout", "1s",
           **token)("put k v", 3)
    equal(seen, [])
    Client(f"127.0.0.1:{redirect_to(fake_server(record, pki.node('node2')))}", *flags,
           **token)("put k v")
    equal(set(seen), {"Bearer secret"})
    for protocol in PROTOCOLS:
        for credential in (token, {"KVSTORE_USER": "app", "KVSTORE_PASSWORD": "secret"}):
            client = Client("192.0.2.1:8081", "--protocol", protocol, **credential)
            for command in ("get k", "bench"):
                client.fails(command, 3, "in clear text")
    assert "secret" not in Client("a:1", "--user", "app:secret")("get k", 2)


def test_new_passwords_and_keys_never_travel_in_clear_text():
    seen = []
    port = fake_server(lambda request: seen.append(request.path) or (200, {}))
    # This address reaches the local server, but is not a loopback address.
    remote, local = Client(f"0.0.0.0:{port}"), Client(f"127.0.0.1:{port}")
    commands = ("user add app --new-password-file -", "user passwd app --new-password-file -",
                "user add app --password-hash-file -", "key create app")
    for command in commands:
        assert "in clear text" in remote(command, 3, input="secret\n")
    equal(seen, [])
    remote("user add app --no-password")
    for command in commands:
        local(command, input="secret\n")
    equal(len(seen), 1 + len(commands))


def test_an_intermediate_ca_can_be_trusted():
    pki = Pki()
    trusted, sibling = (Certificate(name, pki.ca) for name in ("trusted", "sibling"))
    write((folder := pki.client()) / "ca.crt", trusted.pem())
    for issuer, code in ((trusted, 0), (sibling, 3)):
        port = fake_server(lambda _: (200, {}), pki.node("node1", issuer=issuer))
        Client(f"127.0.0.1:{port}", "--tls", folder)("put k v", code)


def test_a_running_client_follows_the_first_revocation():
    pki, tokens = Pki(), []
    stolen, folder = pki.node("node1"), pki.client()

    def respond(request):
        tokens.append(request.headers["Authorization"])
        write(folder / "crl.pem", pki.crl(stolen / "node.crt"))
        request.close_connection = True
        return 503, {"error": {"code": "busy", "message": "", "retryable": True, "committed": "no"}}

    client = Client(f"127.0.0.1:{fake_server(respond, stolen)}", "--tls", folder,
                    KVSTORE_TOKEN="secret")
    client.fails("get k", 3, "certificate revoked")
    equal(tokens, ["Bearer secret"])


def test_bench_renews_its_session():
    logins, used = [], set()

    def respond(request):
        if "/auth/login" not in request.path:
            used.add(request.headers["Authorization"])
            return 200, {}
        logins.append(f"t{len(logins)}")
        return 200, {"token": logins[-1], "ttl_ms": 100}

    client = Client(f"127.0.0.1:{fake_server(respond)}", "--user", "app", KVSTORE_PASSWORD="pw")
    with Program([*client.command, "bench", "--rate", 50, "--duration", "1h"],
                 env=client.environment):
        wait_for("three sessions", lambda: len(used) >= 3)
    assert used <= {f"Bearer {token}" for token in logins}, used


def test_a_running_client_follows_a_ca_rotation():
    pki = Pki()  # only for its temporary directory
    certs = pki.dir / "certs"
    cert = Client("unused:1", KVSTORE_CERT_DIR=str(certs), KVSTORE_TLS=str(certs / "root"))
    cert("cert init node1")
    settings = {"tls.dir": str(certs / "node1"), "tls.client_certificate": "required"}
    with Cluster(tls=certs / "root", settings=settings) as cluster:
        relay = Relay(cluster[0].http_port)
        client = client_of(cluster[0], "http", "--tls", certs / "root")
        relayed = client_of(cluster[0], "http", "--tls", certs / "root", port=relay.port)
        steps = ("show", "rotate-ca begin", "renew --new-key", "rotate-ca finish")
        with relayed.watch("k") as watch:
            for i, step in enumerate(steps):
                cert("cert " + step)
                cluster[0].reload()
                if i != 0:
                    relay.cut()
                client(f"put k value{i}")
                assert f"value{i}" in watch.receive()
        cert("cert revoke root")
        cluster[0].reload()
        client.fails("get k", 3, "refused the client certificate")


@contextlib.contextmanager
def secured():
    """Yields a node with auth on, the administrator's client, and flags without a certificate."""
    pki = Pki()
    with Cluster(pki=pki, tls=pki.user("root"), settings=FAST_HASH) as cluster:
        root = client_of(cluster[0], "http", "--tls", cluster.tls)
        root("role add root")
        root("user add root --role root --no-password")
        equal(root("auth observe"), "OK auth observe\n")
        root("auth on")
        equal(root("role add app --read-write app/"), "OK role app\n  read,write prefix app/\n")
        root("user add app --role app --new-password-file -", input="pass word\n")
        yield cluster[0], root, ("--tls", pki.client())


def test_credentials_work_over_both_protocols():
    with secured() as (node, root, tls):
        key_file, password_file = node.tls / "key", node.tls / "password"
        key_file.write_text(root("key create app"))
        password_file.write_text("pass word\r\n")
        login = ("--user", "app", "--password-file", password_file)
        for protocol in PROTOCOLS:
            client_of(node, protocol, *tls).fails("get app/k", 6, "Pass --user")
            client_of(node, protocol, *tls, KVSTORE_TOKEN="kvk1_x").fails("get k", 6, "auth login")
            client_of(node, protocol, *tls, "--user", "app", KVSTORE_PASSWORD="x")("get app/k", 6)
            # The flag overrides the variable.  The login and the request share a connection.
            relay = Relay(port_of(node, protocol))
            user = client_of(node, protocol, *tls, *login, port=relay.port, KVSTORE_TOKEN="x")
            user("put app/k v")
            equal(len(relay.accepted), 1)
            session = client_of(node, protocol, *tls, KVSTORE_TOKEN=user("auth login").strip())
            for client in (user, session, client_of(node, protocol, *tls, "--token-file", key_file)):
                equal(client("get app/k"), "v\n")
                client.fails("put other v", 7, "app")
                check_bench(client, "--prefix app/bench/")
            session("watch other", 7)
            # The watch must log in again, because its session has ended.
            with user.watch(f"app/{protocol}") as watch:
                root(f"put app/{protocol} first")
                assert "first" in watch.receive()
                client_of(node, "http", *tls, *login)("auth logout")
                relay.cut()
                root(f"put app/{protocol} second")
                assert "second" in watch.receive()
            session("get app/k", 6)
        client_of(node, "http", *tls, "--user", "app").fails("get k", 2, "--password-file")
        client_of(node, "http", *tls, "--token-file", "/dev/zero").fails("get k", 2, "16384 bytes")
        client_of(node, "http", "--tls", node.tls, "--token-file", "").fails("get k", 2, "is empty")
        client_of(node, "grpc", *tls, *login).fails("user list", 5, "--protocol http")


def test_users_roles_and_keys_are_managed():
    with secured() as (node, root, tls):
        rows = lambda arguments: [line.split() for line in root(arguments).splitlines()[1:]]
        equal(root("auth status").splitlines()[1], "user root, roles root")
        root("role add ops/1 --read a/ --write a/ --access read,grant --start m --end n "
             "--capability maintain,backup")
        root("role grant ops/1 --access read --all")
        root("role grant ops/1 --access write --key k&1")
        equal(sorted(rows("role get ops/1")),
              [["read", "all"], ["read,grant", "start", "m", "end", "n"],
               ["read,write", "prefix", "a/"], ["write", "key", "k&1"]])
        for selection in ("--all", "--key k&1", "--start m --end n"):
            root(f"role revoke ops/1 {selection}")
        root("role revoke ops/1 --all", 1)
        root("role grant ops/1 --read a --write b", 2)
        root("role capabilities ops/1 members")
        equal(rows("role list"), [["app", "1", "-"], ["ops/1", "1", "members"], ["root", "0", "-"]])
        root("role add app", 1)
        root("user add app --no-password", 1)
        root.fails("user add bob", 2, "--new-password-file")
        equal(root("user grant app ops/1"), "OK user app, roles app,ops/1\n")
        root("user revoke app app")
        equal(rows("user list"), [["app", "yes", "ops/1"], ["root", "no", "root"]])
        root("user passwd app --no-password")
        equal(root.json("user get app"), {"name": "app", "roles": ["ops/1"], "has_password": False})
        created = root.json("key create app --label deploy --ttl 1h")
        (listed,) = rows("key list app")
        equal([listed[0], listed[1], listed[3]], [str(created["id"]), "app", "deploy"])
        app = client_of(node, "http", *tls, KVSTORE_TOKEN=created["key"])
        app("put a/k v")
        app("user list", 7)
        root(f"key delete {created['id']}")
        app("put a/k v", 6)
        root("user delete app")
        root("role delete ops/1")
        root("user get app", 1)
        root("auth off")
        equal(client_of(node, "http", *tls)("get a/k"), "v\n")


def test_a_password_hash_is_imported():
    hashed = "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"  # of "U*U"
    with secured() as (node, root, tls):
        def user(name, password):
            return client_of(node, "http", *tls, "--user", name, KVSTORE_PASSWORD=password)

        (file := node.tls / "hash").write_text(hashed + "\n")
        root(f"user add bob --role app --password-hash-file {file}")
        user("bob", "U*U")("put app/k v")
        user("bob", hashed)("get app/k", 6)
        root("user passwd app --password-hash-file -", input=hashed)
        equal(user("app", "U*U")("get app/k"), "v\n")
        user("app", "pass word")("get app/k", 6)
        message = root("user passwd app --password-hash-file -", 5, input="not-a-hash")
        assert "bcrypt" in message and "not-a-hash" not in message, message
        root.fails(f"user passwd app --password-hash-file {file}.none", 2, "hash.none")
        for other in ("--no-password", f"--new-password-file {file}"):
            root.fails(f"user passwd app --password-hash-file {file} {other}", 2, "excludes")
        user("app", "U*U")("get app/k")


def test_auth_on_needs_force_without_tls_between_nodes():
    with Cluster(2, settings=FAST_HASH) as cluster:
        anonymous = client_of(cluster.leader(), "http")
        root = client_of(cluster.leader(), "http", "--user", "root", KVSTORE_PASSWORD="secret")
        anonymous("role add root")
        anonymous("user add root --role root --new-password-file -", input="secret")
        root.fails("auth on", 5, "tls.peers")
        anonymous("put k v")
        equal(root("auth on --force"), "OK auth on\n")
        anonymous("get k", 6)
        equal(root("get k"), "v\n")


def test_the_password_prompt_has_no_echo():
    requests = []

    def respond(request):
        requests.append(request.path)
        return 200, {}

    client = Client(f"127.0.0.1:{fake_server(respond)}")
    for answers, code in ((["secret\n"] * 2, 0), (["secret\n", "other\n"], 2), (["sec\x03"], -2)):
        terminal, device = pty.openpty()
        process = subprocess.Popen(["setsid", "--ctty", *client.command, "user", "add", "app"],
                                   stdin=device, stdout=device, stderr=device, env=CLEAN)
        output = b""
        for prompt, answer in zip((b"New password of app: ", b"Repeat it: "), answers):
            while prompt not in output:
                assert select.select([terminal], [], [], TIMEOUT)[0], output
                output += os.read(terminal, 1000)
            os.write(terminal, answer.encode())
        equal(process.wait(TIMEOUT), code)
        assert b"sec" not in output + os.read(terminal, 1000)
        assert termios.tcgetattr(terminal)[3] & termios.ECHO
        os.close(terminal)
        os.close(device)
    equal(len(requests), 1)
