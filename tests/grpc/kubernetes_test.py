"""The calls of the Kubernetes API server, on three nodes whose leader is killed.

Every revision changes one object.  A watch must therefore see consecutive revisions, and replaying
its events must give the same objects as a list.  tests/clients/kube-apiserver runs the real program.
"""
import concurrent.futures
import itertools
import random
import threading
import time

import grpc

from harness import REQUIRE_LEADER, TIMEOUT, Cluster, Stream, equal, fails, pb, prefix, wait_for

PODS = prefix(b"/registry/pods/")


def write(node, key, revision, value=None, lease=0):
    """Puts or deletes an object if it was last changed at `revision`.  Otherwise reads it."""
    change = ({"request_delete_range": {"key": key}} if value is None else
              {"request_put": {"key": key, "value": value, "lease": lease}})
    return node.kv.Txn(compare=[{"key": key, "target": "MOD", "mod_revision": revision}],
                       success=[change], failure=[{"request_range": {"key": key}}])


def list_pods(node, revision=0):
    """Reads pages at one revision.  Returns the revision and the objects."""
    pods, start, totals = {}, PODS["key"], set()
    while True:
        page = node.kv.Range(key=start, range_end=PODS["range_end"], limit=7, revision=revision)
        revision = revision or page.header.revision
        totals.add(len(pods) + page.count)
        pods |= {item.key: item for item in page.kvs}
        if not page.more:
            equal(totals, {len(pods)})
            return revision, pods
        start = page.kvs[-1].key + b"\0"


def compact(node, version, revision):
    """Returns false if another API server has compacted first."""
    key = b"compact_rev_key"
    won = node.kv.Txn(compare=[{"key": key, "target": "VERSION", "version": version}],
                      success=[{"request_put": {"key": key, "value": b"%d" % revision}}],
                      failure=[{"request_range": {"key": key}}]).succeeded
    if won:
        node.kv.Compact(revision=revision)
    return won


class Cache:
    """Lists the objects and follows their changes.  Moves to the next node when a stream fails."""

    def __init__(self, nodes):
        self.nodes = itertools.cycle(nodes)
        self.revision, self.pods = list_pods(nodes[0])
        self.changes, self.streams = {}, 0

    def follow(self, last_key):
        deadline = time.monotonic() + 3 * TIMEOUT
        while last_key not in self.pods:
            assert time.monotonic() < deadline
            self.streams += 1
            try:
                self._follow_on(next(self.nodes), last_key, deadline)
            except grpc.RpcError as error:
                equal(error.code().name, "UNAVAILABLE")
                time.sleep(0.05)

    def _follow_on(self, node, last_key, deadline):
        with Stream(node.watch.Watch, REQUIRE_LEADER) as stream:
            stream.send(create_request=dict(PODS, start_revision=self.revision + 1, prev_kv=True,
                                            progress_notify=True))
            assert stream.receive().created
            while last_key not in self.pods and time.monotonic() < deadline:
                response = stream.receive()
                assert not response.canceled, response
                for event in response.events:
                    self._apply(event)
                if response.events:
                    stream.send(progress_request={})
                else:
                    equal(response.header.revision, self.revision)

    def _apply(self, event):
        self.revision += 1
        equal(event.kv.mod_revision, self.revision)
        equal(event.prev_kv, self.pods.pop(event.kv.key, pb.KeyValue()))
        if event.type == pb.Event.PUT:
            self.pods[event.kv.key] = event.kv
        self.changes[self.revision] = event.kv.key, event.kv.value or None


def change_pods(cluster, seed, acknowledged, stop):
    """Competes with other writers for the same objects."""
    choose, known = random.Random(seed), {}
    while not stop.is_set():
        key = PODS["key"] + b"%d" % choose.randrange(50)
        value = None if known.get(key) and choose.random() < 0.3 else choose.randbytes(200)
        for _ in range(2):
            try:
                response = write(choose.choice(cluster.running()), key, known.get(key, 0), value)
            except grpc.RpcError as error:
                equal(error.code().name, "UNAVAILABLE")
                break
            if response.succeeded:
                acknowledged.append((response.header.revision, (key, value)))
                known[key] = response.header.revision if value else 0
                break
            found = response.responses[0].response_range.kvs
            known[key] = found[0].mod_revision if found else 0
            if not found:
                break


def test_failover():
    with Cluster(3, options={"progress_notify_ms": 100}) as cluster:
        leader, followers = cluster.leader(), cluster.followers()
        caches = [Cache([leader, *followers]), Cache(followers)]
        acknowledged, stop, last_key = [], threading.Event(), PODS["key"] + b"last"
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            readers = [pool.submit(cache.follow, last_key) for cache in caches]
            writers = [pool.submit(change_pods, cluster, seed, acknowledged, stop)
                       for seed in range(4)]
            try:
                wait_for("writes", lambda: len(acknowledged) >= 300)
                old_list = list_pods(followers[0])
                leader.kill()
                goal = len(acknowledged) + 300
                wait_for("writes after the failover", lambda: len(acknowledged) >= goal)
            finally:
                stop.set()
            for writer in writers:
                writer.result()
            wait_for("the last write", lambda: write(followers[0], last_key, 0, b"end"))
            for reader in readers:
                reader.result()

        assert caches[0].streams > 1
        leader.restart()
        for cache in caches:
            equal([(at, cache.changes[at]) for at, _ in acknowledged], acknowledged)
            equal(list_pods(leader), (cache.revision, cache.pods))
        equal(list_pods(leader, old_list[0]), old_list)
        equal(leader.kv.Range(**PODS, count_only=True).count, len(caches[0].pods))


def test_leases_and_compaction():
    with Cluster(3) as cluster:
        one, two = cluster.followers()
        equal(list_pods(one), (1, {}))  # Kubernetes rejects a list at revision 0
        key, lease = PODS["key"] + b"a", one.lease.LeaseGrant(TTL=600).ID
        created = write(one, key, 0, b"a", lease).header.revision
        deleted = two.lease.LeaseRevoke(ID=lease).header.revision
        with Stream(two.watch.Watch, REQUIRE_LEADER) as stream:
            stream.send(create_request=dict(PODS, start_revision=created + 1, prev_kv=True))
            assert stream.receive().created
            event, = stream.receive().events
            equal((event.type, event.kv.mod_revision, event.prev_kv.lease),
                  (pb.Event.DELETE, deleted, lease))
            equal([compact(node, 0, deleted) for node in (one, two)], [True, False])

            # A consistent list from the cache waits for a revision that changed no object.
            current = two.kv.Range(**PODS, limit=1).header.revision
            stream.send(progress_request={})
            equal((stream.receive().header.revision, current), (deleted + 1, deleted + 1))

            with fails("OUT_OF_RANGE", "etcdserver: mvcc: required revision has been compacted"):
                list_pods(two, created)
            stream.send(create_request=dict(PODS, start_revision=created))
            assert stream.receive().created
            equal(stream.receive().compact_revision, deleted)
