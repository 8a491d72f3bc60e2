"""Goal: kvstore responds to KV, lease and watch requests exactly as etcd does.

Method: send the same seeded random requests to both, one at a time, and compare the responses
field by field, or the codes and texts of the errors.  README.md lists the normalisations.
"""
import collections
import difflib
import os
import re
import time

import grpc

from harness import SANITIZED, Cluster, Etcd, Stream, pb
from random_requests import Requests, selected_keys

SEED = int(os.environ.get("KVS_SEED", 0))
REQUESTS = int(os.environ.get("KVS_REQUESTS", 300 if SANITIZED else 2000))
STARTED = time.monotonic()


def normalise(response):
    for field in ("cluster_id", "member_id", "raft_term"):
        if getattr(response.header, field):
            setattr(response.header, field, 1)
    if isinstance(response, pb.LeaseTimeToLiveResponse):
        response.keys.sort()
        age = response.grantedTTL - response.TTL
        if response.TTL > 0 and 0 <= age <= time.monotonic() - STARTED + 1:
            response.TTL = response.grantedTTL
    if isinstance(response, pb.LeaseLeasesResponse):
        response.leases.sort(key=lambda lease: lease.ID)
    if isinstance(response, pb.WatchResponse) and response.compact_revision:
        response.header.revision = 0
    return response


def outcome(method, request):
    """Returns the response, or the error as a string."""
    try:
        return normalise(method(request))
    except grpc.RpcError as error:
        return f"{error.code().name}: {error.details()}"


def abridged(message):
    return re.sub(r"(.{120})(.+)", lambda line: f"{line[1]}... +{len(line[2])}", str(message))


def require_same(request, ours, theirs):
    if ours != theirs:
        lines = difflib.unified_diff(abridged(theirs).splitlines(), abridged(ours).splitlines(),
                                     "etcd", "kvstore", n=8, lineterm="")
        raise AssertionError(f"{type(request).__name__}\n{abridged(request)}" + "\n".join(lines))


class WatchStream(Stream):
    """Separates the events of each watch from the other responses."""

    def __init__(self, server):
        super().__init__(server.watch.Watch)
        self._events = collections.defaultdict(list)
        self._complete = {}  # for each watch, the last revision of which all events have arrived

    def _add_events(self, response):
        assert response.events and not response.created and not response.canceled, response
        first, last = (response.events[i].kv.mod_revision for i in (0, -1))
        assert self._complete[response.watch_id] < first <= last <= response.header.revision
        self._events[response.watch_id] += response.events
        if not response.fragment:
            self._complete[response.watch_id] = last

    def next_notice(self):
        """Returns the next response that has no events."""
        while (response := self.receive()).events:
            self._add_events(response)
        if response.created:
            self._complete[response.watch_id] = 0
        return normalise(response)

    def take_events(self, watch_id, until):
        while self._complete[watch_id] < until:
            self._add_events(self.receive())
        return self._events.pop(watch_id, [])


class Comparison:
    def __init__(self, node, etcd, seed):
        self.servers = node, etcd
        self.random = Requests(seed)
        self.random.for_old_etcd = etcd.version() < (3, 6)
        self.watch_streams = [WatchStream(server) for server in self.servers]
        self.renewal_streams = [Stream(server.lease.LeaseKeepAlive) for server in self.servers]
        self.watches, self.silent_watches = {}, set()
        self.outcomes = collections.Counter()
        self.events = 0

    def run(self, count):
        random = self.random
        weights = {
            lambda: self.call("kv", "Range", random.range()): 50,
            lambda: self.call("kv", "Put", random.put()): 40,
            lambda: self.call("kv", "DeleteRange", random.delete()): 10,
            lambda: self.call("kv", "Txn", random.txn()): 60,
            lambda: self.call("lease", "LeaseLeases", pb.LeaseLeasesRequest()): 2,
            lambda: self.call("lease", "LeaseTimeToLive", pb.LeaseTimeToLiveRequest(
                ID=random.lease(), keys=random.chance(0.7))): 6,
            self.grant: 7, self.grant_short: 1, self.revoke: 3, self.renew: 4,
            self.create_watch: 4, self.cancel_and_compact: 2}
        while self.outcomes.total() < count:
            random.choices(list(weights), weights.values())[0]()
        self.compare_events()
        self.call("kv", "Range", pb.RangeRequest(key=b"\0", range_end=b"\0"))

    def check(self, request, ours, theirs):
        """Returns the response, or None if the request failed."""
        require_same(request, ours, theirs)
        if isinstance(theirs, str):
            self.outcomes[theirs] += 1
            return None
        self.outcomes[type(theirs).__name__] += 1
        self.random.revision = max(self.random.revision, theirs.header.revision)
        return theirs

    def call(self, service, method, request):
        methods = (getattr(getattr(server, service), method) for server in self.servers)
        return self.check(request, *(outcome(one, request) for one in methods))

    def grant(self):
        node, etcd = self.servers
        request = self.random.grant()
        ours = outcome(node.lease.LeaseGrant, request)
        request.ID = request.ID or getattr(ours, "ID", 0)
        if self.check(request, ours, outcome(etcd.lease.LeaseGrant, request)):
            self.random.leases.append(request.ID)

    def grant_short(self):
        request = pb.LeaseGrantRequest(ID=99, TTL=self.random.randint(-1, 3))
        self.call("lease", "LeaseGrant", request)
        for server in self.servers:  # not compared, because the lease may have expired
            outcome(server.lease.LeaseRevoke, pb.LeaseRevokeRequest(ID=request.ID))

    def revoke(self):
        request = pb.LeaseRevokeRequest(ID=self.random.lease())
        if self.call("lease", "LeaseRevoke", request):
            self.random.leases.remove(request.ID)

    def renew(self):
        request = pb.LeaseKeepAliveRequest(ID=self.random.lease())
        for stream in self.renewal_streams:
            stream.send(request)
        self.check(request, *(normalise(stream.receive()) for stream in self.renewal_streams))

    def watch_request(self, **fields):
        request = pb.WatchRequest(**fields)
        for stream in self.watch_streams:
            stream.send(request)
        return self.check(request, *(stream.next_notice() for stream in self.watch_streams))

    def create_watch(self):
        request = self.random.watch()
        response = self.watch_request(create_request=request)
        if response.canceled:
            return
        if 0 < request.start_revision < self.random.compacted:
            require_same(request, *(stream.next_notice() for stream in self.watch_streams))
            self.watch_request(cancel_request={"watch_id": response.watch_id})
        else:
            self.watches[response.watch_id] = request

    def compare_events(self):
        """Progress requests are unreliable in etcd 3.4, so this deletes and puts a key of each
        watch, and compares everything up to these events."""
        watched = {watch_id: selected_keys(watch) for watch_id, watch in self.watches.items()}
        keys = sorted({keys[0] for keys in watched.values() if keys})
        puts = pb.TxnRequest(success=[{"request_put": {"key": key}} for key in keys])
        deletes = pb.TxnRequest(success=[{"request_delete_range": {"key": key}} for key in keys])
        _, deleted, put = (self.call("kv", "Txn", txn).header.revision
                           for txn in (puts, deletes, puts))
        for watch_id, watch in self.watches.items():
            last = max(0 if watch.NOPUT in watch.filters else put,
                       0 if watch.NODELETE in watch.filters else deleted)
            if not watched[watch_id] or last < watch.start_revision:
                last = 0
            ours, theirs = (stream.take_events(watch_id, last) for stream in self.watch_streams)
            for event in ours:
                if event.kv.mod_revision == self.random.compacted:
                    event.ClearField("prev_kv")
            require_same(watch, ours, theirs)
            self.events += len(theirs)
            if last == 0:  # etcd may not have caught up, and a compaction would then cancel it
                self.silent_watches.add(watch_id)

    def cancel_and_compact(self):
        """The outcome of these requests would depend on timing while events are under way."""
        compaction = self.random.compaction()
        self.compare_events()
        for watch_id in list(self.watches):
            if watch_id in self.silent_watches or self.random.chance(0.4):
                self.watch_request(cancel_request={"watch_id": watch_id})
                del self.watches[watch_id]
        self.silent_watches.clear()
        if self.watches:
            self.watch_request(progress_request={})
        if self.call("kv", "Compact", compaction):
            self.random.compacted = compaction.revision


def compare(node, seed):
    with Etcd("--unsafe-no-fsync") as etcd:
        comparison = Comparison(node, etcd, seed)
        try:
            comparison.run(REQUESTS)
        finally:
            print(f"KVS_SEED={seed}, etcd {etcd.version()}: {comparison.outcomes.total()} requests "
                  f"and {comparison.events} events were equal")
        for name, count in comparison.outcomes.most_common():
            print(f"{count:8} {name}")


def test_leveldb():
    with Cluster(engine="leveldb", compatibility="etcd") as cluster:
        compare(cluster[0], SEED or 1)


def test_sqlite():
    with Cluster(engine="sqlite", compatibility="etcd") as cluster:
        compare(cluster[0], SEED or 2)


def test_through_a_follower():
    with Cluster(3, compatibility="etcd") as cluster:
        compare(cluster.followers()[0], SEED or 3)
