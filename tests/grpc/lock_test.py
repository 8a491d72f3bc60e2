"""Locks and elections: compared with etcd, under contention, and with waiters that fail."""
import os
from concurrent.futures import ThreadPoolExecutor

from harness import Cluster, Etcd, Receiver, equal, fails, prefix, wait_for


def grant(server, *ids):
    for lease in ids:
        server.lease.LeaseGrant(ID=lease, TTL=600)


def wait_queued(server, count):
    wait_for(f"{count} contenders", lambda: server.kv.Range(**prefix(b"q/")).count == count)


def enqueue(server, lease, method=None, **fields):
    """Starts a call and waits until it has written its key."""
    def entry():
        return list(server.kv.Range(key=b"q/%x" % lease).kvs)

    before = entry()
    waiter = (method or server.lock.Lock).future(name=b"q", lease=lease, **fields)
    wait_for("the waiter's key", lambda: entry() != before)
    return waiter


def check_lock(server):
    grant(server, 255, 3, 2, 1)
    owner = server.lock.Lock(name=b"q", lease=255)
    equal((owner.key, owner.header.revision), (b"q/ff", 2))
    first, cancelled, last = (enqueue(server, lease) for lease in (3, 2, 1))
    cancelled.cancel()
    wait_queued(server, 3)
    assert not first.done()
    equal(server.lock.Unlock(key=owner.key).header.revision, 7)
    equal((first.result().key, first.result().header.revision), (b"q/3", 7))
    assert not last.done()
    server.lease.LeaseRevoke(ID=3)
    equal(last.result().key, b"q/1")
    equal(server.lock.Lock(name=b"q", lease=1).key, b"q/1")
    with fails("UNKNOWN", "etcdserver: requested lease not found"):
        server.lock.Lock(name=b"q", lease=3)
    implicit = int(server.lock.Lock(name=b"r").key[2:], 16)
    equal(server.lease.LeaseTimeToLive(ID=implicit).grantedTTL, 60)
    server.lock.Unlock(key=b"q/1")


def check_election(server):
    election = server.election
    grant(server, 10, 11)
    with fails("UNKNOWN", "election: no leader"):
        election.Leader(name=b"q")
    for method in election.Proclaim, election.Resign:
        with fails("UNKNOWN", '"leader" field must be provided'):
            method()
    observer = Receiver(election.Observe(name=b"q"))
    won = election.Campaign(name=b"q", lease=10, value=b"one")
    leader = won.leader
    equal((leader.name, leader.key, leader.lease), (b"q", b"q/a", 10))
    equal(leader.rev, won.header.revision)
    equal(observer.receive().kv.value, b"one")
    rival = enqueue(server, 11, election.Campaign, value=b"rival")
    for value in b"two", b"three":
        election.Proclaim(leader=leader, value=value)
    equal([observer.receive().kv.value for _ in range(2)], [b"two", b"three"])
    equal(election.Leader(name=b"q").kv.value, b"three")
    assert not rival.done()
    for _ in range(2):
        equal(election.Resign(leader=leader).header.revision, leader.rev + 4)
    equal(rival.result().header.revision, leader.rev + 1)
    equal(observer.receive().kv.value, b"rival")
    with fails("UNKNOWN", "election: not leader"):
        election.Proclaim(leader=leader, value=b"late")


def test_same_as_etcd():
    with Etcd() as etcd, Cluster() as cluster:
        for server in etcd, cluster[0]:
            check_lock(server)
            check_election(server)


def test_failed_waiters_leave():
    with Cluster(settings={"limits.watches_max": 2}) as cluster:
        node = cluster[0]
        grant(node, 1, 2, 3)
        node.lock.Lock(name=b"q", lease=1)
        with fails("DEADLINE_EXCEEDED"):
            node.lock.Lock(name=b"q", lease=2, timeout=0.3)
        wait_queued(node, 1)

        waiters = {lease: node.lock.Lock.future(name=b"q", lease=lease) for lease in (2, 3)}
        [refused] = wait_for("the limit", lambda: [one for one in waiters if waiters[one].done()])
        with fails("RESOURCE_EXHAUSTED"):
            waiters.pop(refused).result()
        wait_queued(node, 2)

        lease, waiter = waiters.popitem()
        node.lease.LeaseRevoke(ID=lease)
        with fails("UNKNOWN", "mutex: session is expired"):
            waiter.result()


def test_retry_keeps_its_place():
    with Cluster() as cluster:
        node = cluster[0]
        grant(node, 1, 2, 3)
        node.lock.Lock(name=b"q", lease=1)
        abandoned, other, retried, other_retried = (enqueue(node, one) for one in (2, 3, 2, 3))
        for call in abandoned, other, other_retried:
            call.cancel()
        wait_queued(node, 2)
        node.lock.Unlock(key=b"q/1")
        equal(retried.result().key, b"q/2")


def test_waiters_hold_no_threads():
    with Cluster() as cluster:
        node, leases = cluster[0], range(1, 401)
        grant(node, *leases)
        node.lock.Lock(name=b"q", lease=1)
        waiters = [node.lock.Lock.future(name=b"q", lease=lease) for lease in leases[1:]]
        wait_queued(node, len(leases))
        assert len(os.listdir(f"/proc/{node.process.pid}/task")) < len(waiters)
        for waiter in waiters:
            waiter.cancel()
        wait_queued(node, 1)


def test_exclusion_and_failover():
    with Cluster(3) as cluster:
        def increment(lease):
            node = cluster[lease % 3]
            for _ in range(10):
                key = node.lock.Lock(name=b"q", lease=lease).key
                node.kv.Put(key=b"n", value=node.kv.Range(key=b"n").kvs[0].value + b"x")
                node.lock.Unlock(key=key)

        node, leases = cluster.followers()[0], range(1, 7)
        grant(node, *leases)
        node.kv.Put(key=b"n")
        with ThreadPoolExecutor(len(leases)) as pool:
            list(pool.map(increment, leases))
        equal(len(node.kv.Range(key=b"n").kvs[0].value), 60)

        # etcdctl implements the lock in the client.
        with node.start_etcdctl("lock", "q") as owner:
            key = owner.receive().encode()
            waiter = enqueue(node, 1)
            cluster.leader().kill()
            cluster.leader()
            assert not waiter.done()
            wait_for("the unlock", lambda: node.lock.Unlock(key=key))
            equal(waiter.result().key, b"q/1")
