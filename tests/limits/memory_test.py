"""Goal: a node lives within its memory budget, and one keyspace cannot take all of it.

Method: a node at its defaults in a cgroup of 256 MiB, where the kernel kills it if it needs more.
"""
import contextlib
import itertools
import json
import os
import resource
import socket
import sys
from concurrent.futures import ThreadPoolExecutor

from harness import MIB, SANITIZED, Cluster, equal, wait_for
from harness.api import stalled
from harness.keyspaces import create, nodes_of
from memory import LARGE, cgroup, check_peak, confine, insist, load_small_keys


@contextlib.contextmanager
def small_node(size=1):
    """The last node of the cluster is confined."""
    if SANITIZED:
        print("skipped: a sanitizer needs memory of its own")
        sys.exit(77)
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    with cgroup() as wrapper:
        cluster = Cluster(size)
        confine(cluster[-1], wrapper)
        with cluster:
            yield cluster
            check_peak(cluster[-1])


def kill_and_restart(node):
    check_peak(node)
    node.kill()
    node.restart()


def test_stalled_watchers():
    with small_node() as [node]:
        for accept in "application/x-ndjson", "text/event-stream", "application/json":
            with stalled(node, 2000, "/watch?prefix=a", accept):
                insist(node, "GET", "/kv?limit=1")
                for number in range(6):
                    insist(node, "PUT", f"/kv/a{number}", LARGE)
                kill_and_restart(node)


def test_prompt_watchers_get_everything_beside_stalled_ones():
    def follow(connection):
        with contextlib.closing(connection):
            keys = (json.loads(line).get("key") for line in connection.getresponse())
            return list(itertools.takewhile("a/end".__ne__, filter(None, keys)))

    with small_node() as [node], ThreadPoolExecutor(8) as pool:
        connections = [node.connect(node.http_port) for _ in range(8)]
        for connection in connections:
            connection.request("GET", "/api/v1/watch?prefix=a/&from_revision=1", headers={"Accept": "application/x-ndjson"})
        results, keys = pool.map(follow, connections), [f"a/{number}" for number in range(300)]
        for first in range(0, len(keys), 50):
            with stalled(node, 400, "/watch?prefix=a/", "application/x-ndjson"):
                for key in keys[first:first + 50]:
                    insist(node, "PUT", "/kv/" + key, LARGE[:50_000])
        insist(node, "PUT", "/kv/a/end", "v")
        equal(list(results), [keys] * 8)


def test_stalled_readers():
    with small_node() as [node]:
        for number in range(20):
            insist(node, "PUT", f"/kv/a{number}", LARGE)
        for path in "/kv/a1", "/kv?prefix=a", "/watch?prefix=a&from_revision=1", "/history?prefix=a":
            with stalled(node, 2000, path):
                insist(node, "PUT", "/kv/b", "v")
                insist(node, "GET", "/kv/a2")
        with stalled(node, 2000, "/kv?prefix=a"):
            kill_and_restart(node)


def test_a_million_small_keys_and_their_replay():
    with small_node() as [node]:
        load_small_keys(node, 1_000_000)
        kill_and_restart(node)
        equal(node.kv.Range(key=b"k/", range_end=b"k0", count_only=True).count, 1_000_000)


def test_catching_up_from_a_snapshot():
    """KVS_SNAPSHOT_MIB sets its size."""
    count = int(os.environ.get("KVS_SNAPSHOT_MIB", 400))
    with small_node(3) as cluster:
        node = cluster[-1]
        node.kill()
        for number in range(count):
            insist(cluster[0], "PUT", f"/kv/{number}", os.urandom(MIB))
        node.start()
        wait_for("the last key", lambda: node.check_running() or node.kv.Range(
            key=b"%d" % (count - 1), serializable=True, keys_only=True).count, count)
        assert "snapshot" in node.log()


def test_a_keyspace_without_a_quorum_leaves_room():
    with Cluster(3) as cluster, contextlib.ExitStack() as sockets:
        create(cluster[0], "a", replicas=2)
        node, other = (one for one in cluster.nodes if one.name in nodes_of(cluster[0], "a"))
        other.pause()
        for number in range(280):
            connection = sockets.enter_context(socket.create_connection(("127.0.0.1", node.http_port)))
            with contextlib.suppress(ConnectionError):
                connection.sendall(b"PUT /api/v1/keyspaces/a/kv/%d?timeout=60s HTTP/1.1\r\nHost: localhost\r\n"
                                   b"Content-Length: 1000000\r\n\r\n" % number + bytes(1_000_000))
        cluster.leader()
        for _ in range(5):
            status, text = node.http("PUT", "/api/v1/kv/b?timeout=30s", LARGE)
            assert status < 300, json.loads(text)
