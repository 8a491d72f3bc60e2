"""The Lease service: compared with etcd, with many leases, and across failures of the leader."""
from harness import REQUIRE_LEADER, Cluster, Etcd, Stream, equal, fails, prefix, wait_for


def renew(stream, ids):
    for lease in ids:
        stream.send(ID=lease)
    responses = [stream.receive() for _ in ids]
    equal([response.ID for response in responses], list(ids))
    return [response.TTL for response in responses]


def finish(futures):
    return [future.result() for future in list(futures)]


def check_lifecycle(server):
    lease, largest = server.lease, 2**63 - 1
    granted = lease.LeaseGrant(ID=largest, TTL=600)
    equal((granted.ID, granted.TTL, granted.header.revision), (largest, 600, 1))
    with fails("FAILED_PRECONDITION", "etcdserver: lease already exists"):
        lease.LeaseGrant(ID=largest, TTL=600)
    with fails("OUT_OF_RANGE", "etcdserver: too large lease TTL"):
        lease.LeaseGrant(TTL=9_000_000_001)
    longest = lease.LeaseGrant(TTL=9_000_000_000).ID
    equal({one.ID for one in lease.LeaseLeases().leases}, {largest, longest})

    for key in b"a", b"\xff":
        server.kv.Put(key=key, lease=largest)
    state = lease.LeaseTimeToLive(ID=largest, keys=True)
    equal((state.ID, state.grantedTTL, sorted(state.keys)), (largest, 600, [b"a", b"\xff"]))
    assert 0 < state.TTL <= 600 and not lease.LeaseTimeToLive(ID=largest).keys
    with Stream(lease.LeaseKeepAlive) as stream:
        equal(renew(stream, [largest, 5, 0, -1, longest]), [600, 0, 0, 0, 9_000_000_000])
        stream.close_send()
        equal(stream.receive(), None)

    equal(lease.LeaseRevoke(ID=largest).header.revision, 4)
    equal(server.kv.Range(key=b"a").count, 0)
    for unknown in largest, 0, -1:
        state = lease.LeaseTimeToLive(ID=unknown, keys=True)
        equal((state.ID, state.TTL, state.grantedTTL, state.header.revision), (unknown, -1, 0, 4))
        with fails("NOT_FOUND", "etcdserver: requested lease not found"):
            lease.LeaseRevoke(ID=unknown)
    equal([lease.LeaseGrant(TTL=ttl).TTL for ttl in (-5, 0, 1, 3)], [2, 2, 2, 3])


def test_same_as_etcd():
    with Etcd() as etcd, Cluster(3) as cluster:
        check_lifecycle(etcd)
        check_lifecycle(cluster.followers()[0])
        with fails("INVALID_ARGUMENT"):
            cluster[0].lease.LeaseGrant(ID=-1, TTL=600)


def test_many_leases_and_keys():
    with Cluster() as cluster:
        node, ids = cluster[0], range(1, 1201)
        finish(node.lease.LeaseGrant.future(ID=one, TTL=600 + one) for one in ids)
        equal([one.ID for one in node.lease.LeaseLeases().leases], list(ids))
        with Stream(node.lease.LeaseKeepAlive) as stream:
            equal(renew(stream, ids), [600 + one for one in ids])

        keys = [b"k/\xff%04d" % one for one in ids]
        finish(node.kv.Put.future(key=key, lease=1) for key in keys)
        equal(list(node.lease.LeaseTimeToLive(ID=1, keys=True).keys), keys)
        equal(node.lease.LeaseRevoke(ID=1).header.revision, len(keys) + 2)
        equal(node.kv.Range(**prefix(b"k/")).count, 0)


def test_expiry():
    with Cluster() as cluster, Stream(cluster[0].lease.LeaseKeepAlive) as stream:
        node = cluster[0]
        for lease in 1, 2:
            node.lease.LeaseGrant(ID=lease, TTL=3)
            node.kv.Put(key=b"%d" % lease, lease=lease)
        wait_for("expiry", lambda: renew(stream, [1]) and not node.kv.Range(key=b"2").count)
        equal(renew(stream, [1, 2]), [3, 0])


def test_stream_survives_leader_changes():
    with Cluster(3) as cluster:
        cluster[0].lease.LeaseGrant(ID=1, TTL=600)
        for fault, repair in ("pause", "resume"), ("kill", "restart"):
            leader, follower = cluster.leader(), cluster.followers()[0]
            with Stream(follower.lease.LeaseKeepAlive) as stream:
                equal(renew(stream, [1]), [600])
                getattr(leader, fault)()
                equal(renew(stream, [1] * 600), [600] * 600)  # more than run concurrently
            getattr(leader, repair)()
            wait_for("the old leader to rejoin", lambda: leader.kv.Range(key=b"k"))


def test_stream_ends_without_leader():
    with Cluster(2) as cluster:
        with Stream(cluster.followers()[0].lease.LeaseKeepAlive, REQUIRE_LEADER) as stream:
            equal(renew(stream, [1]), [0])
            cluster.leader().kill()
            with fails("UNAVAILABLE", "etcdserver: no leader"):
                stream.receive()
