"""Ordinary clients of the HTTP API and of etcd's.  They check promises 1 and 2 in every response."""
import base64
import contextlib
import http.client
import json
import random
import select
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode

import grpc
from harness import prefix
from ledger import PREFIX, Ledger

NEWS_SECONDS = 10  # for a node to learn of a new keyspace
PAGE_KEYS = 1000
REQUESTS = ["write", "linearizable", "stale"]
PAUSE_SECONDS_MIN, PAUSE_SECONDS_MAX = 0.005, 1
_thread = threading.local()


def _connection(node):
    """Each thread keeps its connections, because a TLS handshake costs more than a request."""
    connections = vars(_thread).setdefault("connections", {})
    if node not in connections:
        connections[node] = node.connect(node.http_port)
    connection = connections[node]
    if connection.sock and select.select([connection.sock], [], [], 0)[0]:
        connection.close()  # as the server has; the next request opens it again
    return connection


def send(node, method, name, path, body=None, token=None, **query):
    """Returns the code of the error or None, and the document."""
    route = "" if name == "default" else f"/keyspaces/{name}"
    connection, headers = _connection(node), {"Authorization": f"Bearer {token}"} if token else {}
    if isinstance(body, dict):
        body, headers["Content-Type"] = json.dumps(body), "application/json"
    try:
        connection.request(method, f"/api/v1{route}{path}?{urlencode({'timeout': '2s'} | query)}", body, headers)
        response = connection.getresponse()
        document = json.load(response)
    except (OSError, http.client.HTTPException):
        connection.close()
        return "no_response", None
    return None if response.status == 200 else document["error"]["code"], document


def fetch(node, name, **query):
    """Returns the code of the error or None, and the keys of all ledgers with their values."""
    items = {}
    while True:
        error, page = send(node, "GET", name, "/kv", prefix=PREFIX, limit=PAGE_KEYS, **query)
        if error:
            return error, {}
        items |= {item["key"]: base64.b64decode(item["value"]).decode(errors="replace")
                  for item in page["items"]}
        if not page["more"]:
            return None, items
        query["cursor"] = page["cursor"]


def _fetch_over_grpc(node, _name, consistency):
    try:
        response = node.kv.Range(**prefix(PREFIX.encode()), serializable=consistency == "stale", timeout=2)
    except grpc.RpcError as error:
        return error.code().name, {}
    return None, {item.key.decode(): item.value.decode(errors="replace") for item in response.kvs}


def _put(node, name, key):
    """Returns the revision, or None."""
    error, document = send(node, "PUT", name, "/kv/" + key, key)
    return None if error else document["revision"]


def _put_over_grpc(node, _name, key):
    try:
        return node.kv.Put(key=key.encode(), value=key.encode(), timeout=2).header.revision
    except grpc.RpcError:
        return None


def write(node, ledger, put=_put):
    """Returns true if the node has acknowledged the next key."""
    number = ledger.count
    if revision := put(node, ledger.name, ledger.key(number)):
        ledger.acknowledge(number, revision)
    return bool(revision)


def read(cluster, node, ledger, consistency="linearizable", get=fetch):
    """Returns true if the node has served the read."""
    count, is_known = ledger.count, time.monotonic() > ledger.created + NEWS_SECONDS
    error, items = get(node, ledger.name, consistency=consistency)
    if cluster.ledgers.get(ledger.name) is not ledger or ledger.is_destroyed:
        return not error
    what = f"a {consistency} read of {ledger.name} on {node.name}"
    if error == "keyspace_not_found" and is_known:
        cluster.report(2, f"{what} says that the keyspace does not exist")
    if error:
        return False
    if consistency == "linearizable" and (problem := ledger.loss(items, count)):
        cluster.report(1, f"{what} {problem}")
    elif problem := ledger.impossibility(items):
        cluster.report(2, f"{what} {problem}")
    return True


def is_readable(cluster, ledger):
    return any(read(cluster, node, ledger) for node in cluster.running())


def is_writable(cluster, ledger):
    return any(write(node, ledger) for node in cluster.running())


def adopt(cluster, name, wanted=None):
    """Gives a new keyspace its first key, and then to the clients.  Returns false if it fails."""
    ledger = Ledger(name)
    ledger.wanted = wanted or ledger.wanted
    if not is_writable(cluster, ledger):
        return False
    # No replica may have a reason to be empty.  A crash can undo what a replica has applied in
    # the last heartbeat interval, so another write follows.
    for _ in range(2):
        cluster.expect(5, f"the replicas of {name} to catch up", lambda: not any(
            not error and ledger.loss(items, ledger.count) for error, items in
            (fetch(node, name, consistency="stale") for node in cluster.running())))
        time.sleep(0.1)
        is_writable(cluster, ledger)
    cluster.ledgers[name] = ledger
    return True


def _run_client(cluster, node, kind, done):
    pause = PAUSE_SECONDS_MAX
    while not done.wait(PAUSE_SECONDS_MIN):
        # Requests are most frequent while the node starts.
        pause = PAUSE_SECONDS_MIN if node.starting.wait(pause) else min(2 * pause, PAUSE_SECONDS_MAX)
        if node.process and (ledgers := list(cluster.ledgers.values())):
            ledger = random.choice([random.choice(ledgers), ledgers[-1]])  # favours the newest
            uses_grpc = cluster.features.grpc and ledger.name == "default" and node.channel
            if kind == "write":
                write(node, ledger, _put_over_grpc if uses_grpc else _put)
            else:
                read(cluster, node, ledger, kind, _fetch_over_grpc if uses_grpc else fetch)


@contextlib.contextmanager
def in_threads(function, calls):
    """Runs `function(*arguments, done)` for each of `calls`.  Sets the event `done` at the end."""
    done = threading.Event()
    with ThreadPoolExecutor(len(calls) or 1) as pool:
        runs = [pool.submit(function, *arguments, done) for arguments in calls]
        try:
            yield
        finally:
            done.set()
    for run in runs:
        run.result()


def clients(cluster):
    """Runs a client for each node and kind of request, so that one that waits delays no other."""
    return in_threads(_run_client, [(cluster, node, kind) for node in cluster.nodes for kind in REQUESTS])
