"""Goal: the example plugin api-redis, which has no TLS library, shares the TLS, users and rules.

Method: runs redis-cli against a real node.  Raw sockets cover what redis-cli cannot send or show.
"""
import contextlib
import os
import socket
import subprocess

from accounts import add_app, ok, secured, service_key
from harness import BUILD, MIB, TIMEOUT, Cluster, Program, equal, free_port, tls_context
from harness.pki import Pki

PLUGIN = BUILD / "tests/plugins/api-redis.so"
WRONGPASS = "WRONGPASS invalid username-password pair or user is disabled."


def add_redis(node, **options):
    """Restarts the node with the plugin, and returns its port."""
    port = free_port()
    node.options = True  # no flags for ports
    node.settings["apis"] = [
        {"name": "http", "plugin": "api-http", "listen": f"127.0.0.1:{node.http_port}"},
        {"name": "grpc", "plugin": "api-grpc", "listen": node.address},
        {"name": "redis", "plugin": str(PLUGIN), "listen": f"127.0.0.1:{port}", "options": options}]
    node.restart()
    return port


def command(port, tls):
    flags = ["--tls", "--cacert", tls / "ca.crt"] if tls else []
    if tls and (tls / "client.crt").exists():
        flags += ["--cert", tls / "client.crt", "--key", tls / "client.key"]
    return ["redis-cli", "-h", "127.0.0.1", "-p", str(port), *flags]


def cli(port, tls, *lines):
    """Sends the lines on one connection, and returns the lines of the replies."""
    done = subprocess.run(command(port, tls), input="\n".join(lines) + "\n", text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=TIMEOUT)
    return [line for line in done.stdout.splitlines() if line]


def kinds(*arguments):
    """Like cli(), but returns only the first word of each line."""
    return [line.split()[0] for line in cli(*arguments)]


def connect(port, tls=None, source="127.0.0.1"):
    plain = socket.create_connection(("127.0.0.1", port), TIMEOUT, (source, 0))
    return tls_context(tls).wrap_socket(plain, server_hostname="127.0.0.1") if tls else plain


def ask(connection, line):
    connection.sendall(line.encode() + b"\r\n")
    return connection.recv(4096).decode()


def read_to_end(connection):
    parts = []
    with connection, contextlib.suppress(ConnectionResetError):
        while part := connection.recv(MIB):
            parts.append(part)
    return b"".join(parts)


def test_users_are_identified_and_checked():
    pki = Pki()
    with secured(pki=pki) as cluster:
        node, anonymous = cluster[0], pki.client()
        port, key = add_redis(node), service_key(node).split()[1]
        session = ok(node, "POST", "/auth/login", {"user": "app", "password": "app secret"})["token"]
        ok(node, "PUT", "/kv/other", b"1")
        commands = ["GET {}", "MGET app/k {}", "EXISTS {}", "SET {} 2", "INCR {}", "DEL app/k {}",
                    "SCAN 0 MATCH {}*"]
        for tls in (anonymous, pki.user("nobody")):
            equal(kinds(port, tls, *(c.format("app/k") for c in commands)), ["NOAUTH"] * 7)
        for tls, auth in ((pki.user("app"), []), (anonymous, ['AUTH app "app secret"']),
                          (anonymous, [f"AUTH {key}"]), (anonymous, [f"AUTH {session}"]),
                          (pki.user("root"), [f"AUTH {key}"])):
            equal(kinds(port, tls, *auth, "SET app/k 1", "INCR app/k", "GET app/k",
                        "SCAN 0 MATCH app/*", *(c.format("other") for c in commands)),
                  ["OK"] * len(auth) + ["OK", "2", "2", "0", "app/k"] + ["NOPERM"] * 7)
        equal(cli(port, pki.user("root"), "GET other"), ["1"])
        for wrong in ("AUTH app wrong", "AUTH nobody wrong", f"AUTH {key[:-4]}", 'AUTH ""'):
            equal(kinds(port, anonymous, wrong, "GET app/k"), ["WRONGPASS", "NOAUTH"])
        # As in Redis, a failed AUTH keeps the user.
        equal(cli(port, anonymous, f"AUTH {key}", "AUTH root wrong", "GET app/k"),
              ["OK", WRONGPASS, "2"])
        equal(cli(port, pki.user("root"), "AUTH wrong"), [WRONGPASS])
        (reply,) = cli(port, anonymous, "HELLO 2 AUTH app hidden")
        assert reply.startswith("ERR unknown command") and "hidden" not in reply, reply
        assert key not in node.log() and "app secret" not in node.log()


def test_a_cursor_belongs_to_its_user():
    pki = Pki()
    with secured(pki=pki) as cluster:
        port, root = add_redis(cluster[0]), pki.user("root")
        cursor, first = cli(port, root, "SET app/a 1", "SET app/b 1", "SCAN 0 COUNT 1")[2:]
        equal(first, "app/a")
        resume = f"SCAN {cursor} MATCH app/*"
        for tls, auth in ((pki.client(), []), (pki.user("app"), []),
                          (root, ['AUTH app "app secret"'])):
            assert cli(port, tls, *auth, resume)[-1].startswith("ERR invalid cursor")
        equal(cli(port, pki.client(), 'AUTH root "root secret"', resume), ["OK", "0", "app/b"])
        # The range of a prefix that ends with the highest byte.
        equal(cli(port, root, r'SET "a\xff" 1', r'SET "a\xff\xff" 1', r'SCAN 0 MATCH "\xff*"'),
              ["OK", "OK", "0"])
        with connect(port, root) as connection:
            connection.sendall(b"SCAN 0 MATCH a\xff*\r\nQUIT\r\n")
            assert b"*2\r\n$2\r\na\xff\r\n$3\r\na\xff\xff\r\n" in read_to_end(connection)


def test_a_revocation_ends_access():
    pki = Pki()
    with secured(pki=pki) as cluster:
        node, app = cluster[0], pki.user("app")
        port = add_redis(node)

        @contextlib.contextmanager
        def subscriber(tls, *flags):
            with Program(["stdbuf", "-oL", *command(port, tls), *flags, "SUBSCRIBE", "app/k"],
                         stderr=subprocess.STDOUT) as program:
                equal([program.receive() for _ in range(3)], ["subscribe", "app/k", "1"])
                ok(node, "PUT", "/kv/app/k", b"before")
                equal([program.receive() for _ in range(3)], ["message", "app/k", "before"])
                rest = []
                yield rest
                ok(node, "PUT", "/kv/app/k", b"after")
                rest += iter(program.receive, None)
                assert "after" not in rest, rest

        for tls, error in ((pki.client(), b"-NOAUTH "), (app, b"-NOPERM ")):
            with connect(port, tls) as connection, connection.makefile("rb") as lines:
                connection.sendall(b"PSUBSCRIBE *\r\n")
                assert next(line for line in lines if line.startswith(b"-")).startswith(error)
        key = ok(node, "POST", "/auth/keys", {"user": "app"})
        with connect(port, pki.client()) as connection:
            equal(ask(connection, "AUTH " + key["key"]), "+OK\r\n")
            with subscriber(pki.client(), "--no-auth-warning", "-a", key["key"]) as rest:
                ok(node, "DELETE", f"/auth/keys/{key['id']}")
            assert rest[0].startswith("NOAUTH the subscription has ended"), rest
            assert ask(connection, "GET app/k").startswith("-NOAUTH ")
        with subscriber(app) as rest:
            ok(node, "DELETE", "/auth/users/app/roles/app")
        assert rest[0].startswith("NOPERM the subscription has ended"), rest
        ok(node, "PUT", "/auth/users/app/roles/app")
        with subscriber(app):
            (node.tls_dir / "crl.pem").write_bytes(pki.crl(app / "client.crt"))
            node.reload()
        assert "after" not in cli(port, app, "GET app/k")


def test_required_tls():
    pki = Pki()
    with Cluster(pki=pki) as cluster:
        node = cluster[0]
        port = add_redis(node)
        plain = connect(port)
        plain.sendall(b"SET plain 1\r\n")
        assert b"OK" not in read_to_end(plain)
        assert "OK" not in cli(port, pki.client(Pki().user_certificate("app")), "SET plain 1")
        equal(cli(port, cluster.tls, "EXISTS plain"), ["0"])
        # The replies exceed the socket's buffers, and the request exceeds a TLS record.
        value, connection = os.urandom(MIB), connect(port, cluster.tls)
        connection.sendall(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%s\r\n" % (MIB, value) +
                           b"GET k\r\n" * 16 + b"QUIT\r\n")
        equal(cli(port, cluster.tls, *["EXISTS none"] * 50), ["0"] * 50)
        expected = b"+OK\r\n" + b"$%d\r\n%s\r\n" % (MIB, value) * 16 + b"+OK\r\n"
        assert read_to_end(connection) == expected
        # A handshake in progress does not delay a stop.
        port = add_redis(node, tls_timeout_ms=600_000)
        with connect(port), connect(port, cluster.tls):
            port = add_redis(node, tls_timeout_ms=100)
        equal(read_to_end(connect(port)), b"")


def test_a_standby_refuses_writes():
    with Cluster() as cluster:
        port = add_redis(cluster[0])
        equal(cli(port, None, "SET k 1"), ["OK"])
        ok(cluster[0], "POST", "/mirror/demote", {"peer": {"cluster_id": "east", "address": "east:8081"}})
        refusal = "ERR this cluster is no longer the primary: send writes to the primary at east:8081"
        equal(cli(port, None, "SET k 2", "DEL k", "INCR k", "GET k"), [refusal] * 3 + ["1"])


def test_optional_tls():
    pki = Pki()
    remote = subprocess.check_output(["hostname", "-I"], text=True).split()[0]
    with Cluster(pki=pki, settings={"tls.clients": "optional", "auth.hash_cost": 1}) as cluster:
        node = cluster[0]
        add_app(node)
        ok(node, "PUT", "/auth/users/app", {"password": "secret"})
        port = add_redis(node, tls_timeout_ms=1000)
        idle, stalled = connect(port, source=remote), connect(port)
        encrypted = connect(port, cluster.tls, remote)
        stalled.sendall(b"\x16\x03\x01")
        equal(read_to_end(stalled), b"")
        # The timeout has passed for these connections too.
        equal(ask(idle, "SET k v"), "+OK\r\n")
        assert "use TLS" in ask(idle, "AUTH app secret")
        equal(ask(encrypted, "AUTH app secret"), "+OK\r\n")
        # Auth is off, but AUTH still reports a wrong password.
        equal(cli(port, None, "AUTH app wrong", "AUTH app secret", "GET k"), [WRONGPASS, "OK", "v"])
