"""etcd's Watch service: every event arrives once and in order, and progress reports are true.

Each case compares the responses of a stream with the revisions of its own writes.  A progress
request marks the point up to which nothing else may arrive.
"""
import collections
import concurrent.futures
import queue
import re

from harness import (MIB, REQUIRE_LEADER, SANITIZED, TIMEOUT, Cluster, equal, fails, pb, prefix,
                     wait_for)
from harness.protocol import make_channel, make_stub

ALL = -1  # the id of a progress report for all watches


class Watches:
    """A stream that reads only on demand.  It checks the order of events and progress reports."""

    def __init__(self, node, metadata=None):
        self._channel = make_channel(node.address, [("grpc.http2.bdp_probe", 0),
                                                    ("grpc.http2.lookahead_bytes", 65536)])
        self._requests = queue.SimpleQueue()
        self._call = make_stub(self._channel, "etcdserverpb.Watch", TIMEOUT).Watch(
            iter(self._requests.get, None), metadata=metadata, timeout=4 * TIMEOUT)
        self._reached = {}  # id: the revision after which a client would resume

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close_send()
        self._channel.close()

    def send(self, **fields):
        self._requests.put(pb.WatchRequest(**fields))

    def close_send(self):
        self._requests.put(None)

    def receive(self):
        response = next(self._call)
        watch = response.watch_id
        if response.canceled:
            self._reached.pop(watch, None)
        elif response.created:
            self._reached[watch] = 0
        elif response.events:
            seen = revisions(response.events)
            assert self._reached[watch] < seen[0] and seen == sorted(seen), (watch, seen)
            assert seen[-1] <= response.header.revision
            self._reached[watch] = seen[-1] - response.fragment
        else:
            for one in self._reached if watch == ALL else [watch]:
                assert self._reached[one] <= response.header.revision, response
                self._reached[one] = response.header.revision
        return response

    def create(self, **fields):
        self.send(create_request=fields)
        response = self.receive()
        assert response.created, response
        return response

    def refusal(self, **fields):
        response = self.create(**fields)
        equal((response.canceled, response.watch_id), (True, -1))
        return response.cancel_reason

    def responses(self):
        """Yields all responses up to the node's current revision."""
        self.send(progress_request={})
        while (response := self.receive()).watch_id != ALL:
            assert not response.canceled, response
            yield response

    def events(self):
        """Returns the events of responses() by id."""
        events = collections.defaultdict(list)
        for response in self.responses():
            events[response.watch_id] += response.events
        return events


def revisions(events):
    return [event.kv.mod_revision for event in events]


def keys(events):
    return [event.kv.key for event in events]


def put(node, key, value=b"v"):
    return node.kv.Put(key=key, value=value).header.revision


def fill(node, count, value):
    names = [b"k/%05d" % number for number in range(count)]
    for at in range(0, count, 100):
        node.kv.Txn(success=[{"request_put": {"key": key, "value": value}}
                             for key in names[at:at + 100]])
    return names


def open_watches(node):
    metrics = node.http("GET", "/metrics")[1]
    return int(re.search(rb"^kvstore_engine_watches_open\S* (\d+)", metrics, re.M)[1])


def test_ids():
    with Cluster(settings={"limits.watches_max": 3}) as (node,):
        with Watches(node) as stream:
            stream.send(progress_request={})  # these three get no response
            stream.send(cancel_request={"watch_id": 7})
            stream.send()
            equal([stream.create(key=b"a", watch_id=id).watch_id for id in (0, 1, 0)], [0, 1, 2])
            equal(stream.refusal(key=b"a", watch_id=1),
                  "mvcc: duplicate watch ID provided on the WatchStream")
            equal(stream.refusal(key=b"a", range_end=b"a"), "mvcc: watcher range is empty")
            equal(stream.refusal(key=b"a", start_revision=-1),
                  "etcdserver: mvcc: required revision has been compacted")
            assert "limits.watches_max" in stream.refusal(key=b"a")
            stream.send(cancel_request={"watch_id": 1})
            response = stream.receive()
            equal((response.canceled, response.watch_id), (True, 1))
            assert "key" in stream.refusal(key=bytes(100_000))
            equal(stream.create(key=b"b", watch_id=1).watch_id, 1)
            put(node, b"a")
            equal(sorted(stream.events()), [0, 2])
        wait_for("the watches to close", lambda: open_watches(node) == 0)


def test_ranges_and_filters():
    with Cluster() as (node,), Watches(node) as stream:
        first = put(node, b"b", b"1")
        for fields in [{"key": b"b", "prev_kv": True}, {"key": b"b", "filters": ["NOPUT"]},
                       {"key": b"b", "filters": ["NODELETE"]}, {"key": b"a", "range_end": b"c"},
                       {"key": b"c", "range_end": b"\0"}, {"key": b""}]:
            equal(stream.create(**fields).header.revision, first)
        second = put(node, b"b", b"2")
        third = node.kv.DeleteRange(key=b"b").header.revision
        for key in b"\0", b"a", b"c", b"\xff":
            put(node, key)

        old = pb.KeyValue(key=b"b", value=b"1", create_revision=first, mod_revision=first, version=1)
        new = pb.KeyValue(key=b"b", value=b"2", create_revision=first, mod_revision=second, version=2)
        gone = pb.KeyValue(key=b"b", mod_revision=third)
        events = stream.events()
        equal(events[0], [pb.Event(kv=new, prev_kv=old),
                          pb.Event(type="DELETE", kv=gone, prev_kv=new)])
        equal(events[1], [pb.Event(type="DELETE", kv=gone)])
        equal(events[2], [pb.Event(kv=new)])
        equal([keys(events[id]) for id in (3, 4, 5)], [[b"b", b"b", b"a"], [b"c", b"\xff"], [b"\0"]])


def test_whole_revisions_and_fragments():
    with Cluster() as (node,), Watches(node) as stream:
        names = fill(node, 3000, bytes(1500))
        for fragment in False, True, True:
            stream.create(**prefix(b"k/"), prev_kv=True, fragment=fragment)
        node.kv.DeleteRange(**prefix(b"k/"))
        responses = list(stream.responses())
        for response, following in zip(responses, responses[1:]):
            equal(response.fragment, response.watch_id == following.watch_id)
        for id, count in (0, 1), (1, 3), (2, 3):
            own = [response for response in responses if response.watch_id == id]
            equal([response.fragment for response in own], [True] * (count - 1) + [False])
            equal([key for response in own for key in keys(response.events)], names)
            assert id == 0 or all(response.ByteSize() < 2 * MIB for response in own)


def test_huge_revision():
    """Only fragments can carry it.  The engine ends the watch while it is half delivered."""
    with Cluster(options={"max_memory_bytes": 32 * MIB},
                 settings={"limits.watch_lag_bytes_max": 65536}) as (node,), Watches(node) as stream:
        names = fill(node, 1200, bytes(10_000))
        stream.create(**prefix(b"k/"), prev_kv=True, fragment=True)
        deleted = node.kv.DeleteRange(**prefix(b"k/")).header.revision
        first = stream.receive()
        for _ in range(20):
            put(node, b"k/later", bytes(70_000))
        equal(keys([*first.events, *stream.events()[0]]), names + [b"k/later"] * 20)

        stream.create(**prefix(b"k/"), prev_kv=True, start_revision=deleted)
        response = stream.receive()
        assert response.canceled and "too large" in response.cancel_reason and not response.events


def test_large_values():
    with Cluster() as (node,), Watches(node) as stream:
        stream.create(key=b"a", prev_kv=True)
        values = [b"1" * (MIB + 1), b"2" * (MIB + 2), b"small"]
        written = [put(node, b"a", value) for value in values]
        equal([(event.kv.value, event.prev_kv.value) for event in stream.events()[0]],
              list(zip(values, [b""] + values)))
        node.kv.Compact(revision=written[1], physical=True)
        stream.create(key=b"a", prev_kv=True, start_revision=written[1])
        equal([(event.kv.value, event.HasField("prev_kv")) for event in stream.events()[1]],
              [(values[1], False), (values[2], True)])


def test_compaction():
    with Cluster() as (node,), Watches(node) as stream:
        stream.create(key=b"idle")
        put(node, b"a")
        deleted = node.kv.DeleteRange(key=b"a").header.revision
        last = put(node, b"a")
        equal(stream.events(), {})
        node.kv.Compact(revision=deleted, physical=True)
        assert not stream.create(key=b"a", start_revision=deleted - 1).canceled
        response = stream.receive()
        equal((response.watch_id, response.canceled, response.compact_revision), (1, True, deleted))
        stream.create(key=b"a", start_revision=deleted)
        put(node, b"idle")
        events = stream.events()
        equal((revisions(events[0]), revisions(events[2])), ([last + 1], [deleted, last]))

        # The stream remembers 1,000 compacted watches to confirm their cancellation.
        for _ in range(1000):
            stream.send(create_request={"key": b"a", "start_revision": 1})
        equal(sum(stream.receive().canceled for _ in range(2000)), 1000)
        for id in 1, 3:
            stream.send(cancel_request={"watch_id": id})
        response = stream.receive()
        equal((response.watch_id, response.canceled, response.compact_revision), (3, True, 0))


def test_compaction_overtakes_reader():
    with Cluster() as (node,):
        # Small values are lost in the engine, large ones when the plugin loads them.
        for size, count in (200_000, 60), (MIB + 1, 8):
            with Watches(node) as stream:
                stream.create(key=b"a")
                written = [put(node, b"a", bytes(size)) for _ in range(count)]
                node.kv.Compact(revision=written[-1], physical=True)
                events = []
                while not (response := stream.receive()).canceled:
                    events += response.events
                equal(response.compact_revision, written[-1])
                equal(revisions(events), written[:len(events)])
                assert all(len(event.kv.value) == size for event in events)


def test_notifications_and_future_start():
    """A member that lags behind its client sees the same: a start revision in its future."""
    with Cluster(options={"progress_notify_ms": 100}) as (node,), Watches(node) as stream:
        now = put(node, b"a")
        stream.create(key=b"a", start_revision=now + 3, progress_notify=True)
        stream.create(key=b"silent")
        stream.create(key=b"a", progress_notify=True, filters=["NOPUT"])
        stream.send(progress_request={})
        for _ in range(3):
            response = stream.receive()
            equal((response.watch_id, response.header.revision, len(response.events)), (2, now, 0))
        last = [put(node, b"a") for _ in range(3)][-1]
        seen, reported = [], {}
        while reported != {0: last, 2: last}:
            response = stream.receive()
            seen += revisions(response.events)
            if not response.events:
                reported[response.watch_id] = response.header.revision
        equal(seen, [last])


def test_progress_under_load():
    with Cluster(3, options={"progress_notify_ms": 100}) as cluster:
        leader, follower = cluster.leader(), cluster.followers()[0]
        with Watches(follower) as stream, concurrent.futures.ThreadPoolExecutor(4) as pool:
            for fields in prefix(b"k/"), {"key": b"k/0"}, {"key": b"idle"}:
                stream.send(create_request=fields | {"progress_notify": True})
                while not stream.receive().created:
                    pass  # an earlier watch has reported its progress
            follower.pause()
            written = [put(leader, b"k/0", bytes(5000)) for _ in range(100)]
            writes = [pool.submit(put, leader, b"k/%d" % (n % 3)) for n in range(1000)]
            follower.resume()
            seen = []
            while len(seen) < len(written) + len(writes):
                seen += revisions(stream.events()[0])
            equal(seen, written + sorted(write.result() for write in writes))


def test_slow_reader():
    with Cluster(settings={"limits.watch_lag_bytes_max": 65536}) as (node,):
        with Watches(node) as slow, Watches(node) as fast:
            slow.create(key=b"a")
            fast.create(key=b"a")
            written = []
            for _ in range(200):
                written.append(put(node, b"a", bytes(50_000)))
                equal(revisions(fast.receive().events), written[-1:])
            equal(revisions(slow.events()[0]), written)


def test_ten_thousand_unread():
    count = 10_000
    with Cluster() as (node,), Watches(node) as stream:
        for _ in range(count):
            stream.send(create_request={"key": b"a"})
        equal([stream.receive().watch_id for _ in range(count)], list(range(count)))
        before = node.rss("VmHWM")
        written = [put(node, b"a", bytes(5000)) for _ in range(2)]  # 100 MB of events
        seen = collections.defaultdict(list)
        for response in stream.responses():
            seen[response.watch_id] += revisions(response.events)
        equal(seen, dict.fromkeys(range(count), written))

        # The second stream shows that the engine has offered 10 GB to the first.
        stream.send(cancel_request={"watch_id": 0})
        assert stream.receive().canceled
        with Watches(node) as other:
            other.create(key=b"a")
            for _ in range(10):
                put(node, b"a", bytes(100_000))
                assert other.receive().events
        growth = node.rss("VmHWM") - before
        print(f"peak memory grew by {growth / MIB:.1f} MiB")
        assert SANITIZED or growth < 64 * MIB


def test_half_closed_until_shutdown():
    with Cluster() as (node,), Watches(node) as stream:
        stream.send(create_request={"key": b"a"})
        stream.close_send()
        assert stream.receive().created
        for _ in range(3):
            equal([put(node, b"a")], revisions(stream.receive().events))
        node.stop()
        with fails("UNAVAILABLE"):
            stream.receive()


def test_lost_leader():
    with Cluster(3) as cluster:
        leader, (node, other) = cluster.leader(), cluster.followers()
        with Watches(node, REQUIRE_LEADER) as strict, Watches(node) as patient:
            strict.create(key=b"a")
            patient.create(key=b"a")
            leader.kill()
            other.kill()
            with fails("UNAVAILABLE", "etcdserver: no leader"):
                strict.receive()
            with fails("UNAVAILABLE", "etcdserver: no leader"), Watches(node, REQUIRE_LEADER) as new:
                new.create(key=b"a")
            assert not patient.create(key=b"b").canceled
            other.start()
            wait_for("a write", lambda: put(node, b"a"))
            equal(patient.receive().events[0].kv.key, b"a")


def test_compaction_spares_current_watches():
    """A follower that was paused applies the writes and their compaction together."""
    with Cluster(3) as cluster:
        leader, node = cluster.leader(), cluster.followers()[0]
        with Watches(node) as stream:
            stream.create(key=b"a")
            for _ in range(20):
                equal([put(leader, b"a")], revisions(stream.receive().events))
                node.pause()
                written = [put(leader, key) for key in (b"b", b"a", b"b", b"b", b"b")]
                leader.kv.Compact(revision=written[-1])
                put(leader, b"b")  # tells the follower that the compaction is committed
                node.resume()
                equal(revisions(stream.receive().events), [written[1]])


def test_removed_member_ends_its_streams():
    with Cluster(3) as cluster:
        leader = cluster.leader()
        for node in cluster.followers()[0], leader:
            with Watches(node) as stream:
                member = stream.create(key=b"a").header.member_id
                error = leader.cluster.MemberRemove.future(ID=member).exception()
                # A node that removes itself may never learn the outcome.
                assert not error or (node is leader and error.code().name == "UNAVAILABLE"), error
                with fails("UNAVAILABLE", "etcdserver: server stopped"):
                    stream.receive()
