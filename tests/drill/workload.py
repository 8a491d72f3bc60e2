"""Ordinary HTTP clients.  They check promises 1 and 2 in every response."""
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


def send(node, method, name, path, body=None, **query):
    """Returns the code of the error or None, and the document."""
    route = "" if name == "default" else f"/keyspaces/{name}"
    connection = _connection(node)
    try:
        connection.request(method, f"/api/v1{route}{path}?{urlencode(query | {'timeout': '2s'})}", body)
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


def write(node, ledger):
    """Returns true if the node has acknowledged the next key."""
    number = ledger.count
    key = ledger.key(number)
    error, document = send(node, "PUT", ledger.name, "/kv/" + key, key)
    if not error:
        ledger.acknowledge(number, document["revision"])
    return not error


def read(cluster, node, ledger, consistency="linearizable"):
    """Returns true if the node has served the read."""
    count, is_known = ledger.count, time.monotonic() > ledger.created + NEWS_SECONDS
    error, items = fetch(node, ledger.name, consistency=consistency)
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


def adopt(cluster, name):
    """Gives a new keyspace its first key, and then to the clients.  Returns false if it fails."""
    ledger = Ledger(name)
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
            if kind == "write":
                write(node, ledger)
            else:
                read(cluster, node, ledger, kind)


@contextlib.contextmanager
def clients(cluster):
    """Runs a client for each node and kind of request, so that one that waits delays no other."""
    done = threading.Event()
    with ThreadPoolExecutor(len(cluster.nodes) * len(REQUESTS)) as pool:
        runs = [pool.submit(_run_client, cluster, node, kind, done)
                for node in cluster.nodes for kind in REQUESTS]
        try:
            yield
        finally:
            done.set()
    for run in runs:
        run.result()
