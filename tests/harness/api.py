"""Requests to the HTTP API."""
import contextlib
import json
import socket

from .servers import basic


def request(node, method, path, body=None, headers=None, port=None):
    """Returns the status, the headers and the decoded body of a request below /api/v1."""
    headers = dict(headers or {})
    if isinstance(body, dict):
        body, headers["Content-Type"] = json.dumps(body), "application/json"
    if node.authorization:
        headers["Authorization"] = node.authorization
    with contextlib.closing(node.connect(port or node.http_port)) as connection:
        connection.request(method, "/api/v1" + path, body, headers)
        response = connection.getresponse()
        text = response.read()
    is_json = response.headers["Content-Type"] == "application/json"
    return response.status, response.headers, json.loads(text) if is_json else text


def ok(node, *arguments, **named):
    status, _, body = request(node, *arguments, **named)
    assert status < 300, (arguments, status, body)
    return body


def refusal(node, *arguments, **named):
    """Returns the status and the code of an error."""
    status, _, body = request(node, *arguments, **named)
    assert status >= 400, (arguments, status, body)
    return status, body["error"]["code"]


@contextlib.contextmanager
def stalled(node, count, path, accept="*/*"):
    """Sends requests, and never reads the responses."""
    with contextlib.ExitStack() as sockets:
        for _ in range(count):
            connection = sockets.enter_context(socket.socket())
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            connection.connect(("127.0.0.1", node.http_port))
            connection.sendall(f"GET /api/v1{path} HTTP/1.1\r\nHost: localhost\r\nAccept: {accept}\r\n\r\n".encode())
        yield


def turn_auth_on(cluster):
    ok(cluster[0], "PUT", "/auth/roles/root", {})
    ok(cluster[0], "PUT", "/auth/users/root", {"roles": ["root"], "password": "secret"})
    cluster.use(authorization=basic("root", "secret"))
    ok(cluster[0], "PUT", "/auth", {"state": "on", "force": True})
