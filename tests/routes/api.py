"""Requests to the HTTP API.  Keys and values are bytes."""
import base64
import json
from urllib.parse import urlencode

from harness import OVERHEAD


def call(node, method, path, body=None, headers=None, **query):
    """Returns the status and the decoded body of a request below /api/v1."""
    status, text = node.http(method, f"/api/v1{path}?{urlencode(query)}", body, headers)
    return status, json.loads(text)


def ok(node, *request, **query):
    """Like call(), but expects success and returns only the body."""
    status, document = call(node, *request, **query)
    assert status == 200, (request, query, status, document)
    return document


def encode(data):
    return base64.b64encode(data).decode()


def bytes_of(item, name):
    """Returns the member `name` or `name`_base64, or None."""
    if name in item:
        return item[name].encode()
    return base64.b64decode(item[name + "_base64"]) if name + "_base64" in item else None


def put_all(node, pairs):
    """Stores a dictionary of small values."""
    puts = [{"op": "put", "key_base64": encode(key), "value": encode(value)}
            for key, value in pairs.items()]
    for first in range(0, len(puts), 1000):
        batch = {"operations": puts[first:first + 1000]}
        ok(node, "POST", "/batch", batch, timeout=f"{10 * OVERHEAD}s")
