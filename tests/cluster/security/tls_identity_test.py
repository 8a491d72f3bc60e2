"""Goal: the engine learns the user of a client certificate, and that a connection is encrypted.

Method: with authentication on, sends the same request with different certificates through the HTTP
API, gRPC and the JSON gateway.
"""
import contextlib
import json
import subprocess

import grpc

from accounts import APP, APP_PERMISSION, FAST_HASH
from harness import Cluster, equal
from harness.pki import Pki
from tls_client import TLS_1_2, TLS_1_3, connect, context_for, probe, read_to_end

STATUSES = {"OK": 200, "PERMISSION_DENIED": 403, "INVALID_ARGUMENT": 401}


def check_put(client, expected):
    """Writes the key app/a in three ways.  `expected` is the status from the HTTP API."""
    txn = {"then": [{"op": "put", "key": "app/a", "value": "MQ=="}]}
    equal(client.http("POST", "/api/v1/txn", txn)[0], expected)
    gateway = client.request("POST", "/v3/kv/put", {"key": "YXBwL2E="})[0]
    equal(gateway, 400 if expected == 401 else expected)  # etcd: "user name is empty"
    try:
        code = client.kv.Put(key=b"app/a") and "OK"
    except grpc.RpcError as error:
        code = error.code().name
    equal(STATUSES[code], expected)


@contextlib.contextmanager
def node_with_users():
    """The CN of the node's own certificate is a user name, as in etcd's CVE-2018-16886."""
    pki = Pki()
    settings = FAST_HASH | {"auth.required": True, "tls.clients": "optional",
                            "tls.dir": str(pki.node("node1", common_name="root"))}
    with Cluster(pki=pki, tls=pki.user("root"), settings=settings) as (node,):
        for path, body in [("roles/app", {"permissions": [APP_PERMISSION]}), ("users/guest", {}),
                           ("users/app", {"roles": ["app"], "password": "app secret"})]:
            assert node.http("PUT", "/api/v1/auth/" + path, body)[0] < 300
        yield node, pki


def test_only_user_certificates_identify_users():
    with node_with_users() as (node, pki):
        for folder, expected in [(None, 401),
                                 (pki.client(), 401),
                                 (pki.user("app"), 200),
                                 (pki.user("app", names=[]), 200),
                                 (pki.user("guest", common_name="root"), 403),
                                 (pki.user("unknown"), 401),
                                 (pki.client(pki.node_certificate("root")), 401)]:
            check_put(node.using(tls=folder), expected)


def test_resumed_sessions_keep_their_user():
    with node_with_users() as (node, pki):
        for version in (TLS_1_2, TLS_1_3):
            context = context_for(pki.user("app"), version)
            with connect(node.http_port, context) as first:
                probe(first)
                second = connect(node.http_port, context, first.session)
            assert second.session_reused
            second.sendall(b"GET /api/v1/auth HTTP/1.0\r\n\r\n")
            equal(json.loads(read_to_end(second).partition(b"\r\n\r\n")[2])["user"], "app")


def test_tls_allows_passwords_from_other_machines():
    address = subprocess.check_output(["hostname", "-I"], text=True).split()[0]
    with node_with_users() as (node, pki):
        for port, path, body in [(node.http_port, "/api/v1/kv/app/a", None),
                                 (node.grpc_port, "/v3/kv/range", '{"key":"YXBwL2E="}')]:
            for folder in (None, pki.client()):
                with contextlib.closing(node.using(tls=folder).connect(port)) as connection:
                    connection.source_address = (address, 0)
                    method = "POST" if body else "GET"
                    connection.request(method, path, body, {"Authorization": APP})
                    response = connection.getresponse()
                    equal(response.status in (200, 404), folder is not None)
                    equal(b"TLS" in response.read(), folder is None)
