"""Goal: the parts of etcd's API that its operators and newer clients rely on.

Method: real servers, with and without the compatibility etcd where that makes a difference.
"""
import itertools
import os

import grpc

from harness import MIB, Cluster, Stream, basic, equal, fails, free_port, pb, prefix, wait_for
from replacement import get, members, start


def merged(pieces):
    whole = pb.RangeResponse()
    for piece in pieces:
        assert not whole.HasField("header"), "only the last piece has a header"
        whole.MergeFrom(piece.range_response)
    return whole


def test_range_stream_equals_range():
    with Cluster() as cluster:
        kv = cluster[0].kv
        for i in range(30):
            kv.Put(key=b"k/%02d" % i, value=os.urandom(MIB + 1 if i in (3, 29) else 50_000))
        ranges = [prefix(b"k/"), prefix(b"none"), {"key": b"k/01"}, {"key": b"\0", "range_end": b"\0"},
                  {"key": b"z", "range_end": b"a"}]
        forms = [{}, {"keys_only": True}, {"count_only": True}, {"revision": 15}, {"serializable": True},
                 {"sort_order": "DESCEND"}, {"sort_target": "VALUE"}, {"min_mod_revision": 20}]
        for keys, form, limit in itertools.product(ranges, forms, [0, 4, 10, 11, 30, 31]):
            request = keys | form | {"limit": limit}
            assert merged(kv.RangeStream(**request)) == kv.Range(**request), request
        with fails("OUT_OF_RANGE"):
            merged(kv.RangeStream(**prefix(b"k/"), revision=99))


def test_range_stream_keeps_its_revision():
    with Cluster() as cluster:
        kv = cluster[0].kv
        for i in range(100):
            revision = kv.Put(key=b"k/%02d" % i, value=bytes(MIB)).header.revision
        stream = kv.RangeStream(**prefix(b"k/"))
        pieces = [next(stream)]
        kv.DeleteRange(key=b"k/99")
        pieces += stream
        assert max(piece.ByteSize() for piece in pieces) < 3 * MIB
        whole = merged(pieces)
        equal((len(whole.kvs), whole.count, whole.header.revision), (100, 100, revision))


def test_gzip():
    with Cluster() as cluster:
        node = cluster[0]
        put = node.channel.unary_unary("/etcdserverpb.KV/Put", pb.PutRequest.SerializeToString)
        put(pb.PutRequest(key=b"k", value=b"v" * MIB), compression=grpc.Compression.Gzip)
        equal(node.kv.Range(key=b"k").kvs[0].value, b"v" * MIB)
        with fails("RESOURCE_EXHAUSTED", "grpc: received message after decompression larger than max 2097152"):
            put(pb.PutRequest(key=b"k", value=bytes(50 * MIB)), compression=grpc.Compression.Gzip)


def test_rules_that_depend_on_the_compatibility():
    for is_etcd in (True, False):
        with Cluster(compatibility="etcd" if is_etcd else None) as cluster:
            node = cluster[0]
            status = node.maintenance.Status()
            equal((status.storageVersion, next(node.maintenance.Snapshot()).version), ("3.6.0", "3.6.0"))
            assert status.dbSizeQuota > status.dbSize > 0
            equal(node.maintenance.HashKV().hash, 1084519789 if is_etcd else 0)
            for _ in range(4):
                node.kv.Put(key=b"k")
            for revision in (3, 4):
                node.kv.Compact(revision=revision)
            equal([node.maintenance.HashKV(revision=r).compact_revision for r in (0, 4, 5)],
                  [4, 3 if is_etcd else 4, 4])
            with Stream(node.watch.Watch) as stream:
                stream.send(create_request={"key": b"k", "start_revision": 4, "prev_kv": True})
                events = []
                while len(events) < 2:
                    events += stream.receive().events
                equal([event.HasField("prev_kv") for event in events], [not is_etcd, True])
            with fails("FAILED_PRECONDITION" if is_etcd else "UNAVAILABLE"):
                node.cluster.MemberRemove(ID=status.leader)
            equal(node.metric("etcd_server_has_leader") is not None, is_etcd)


def add_users(node, **prefixes):
    """Turns auth on.  Returns a client for root, and for each user with access to one prefix."""
    for name, keys in {"root": b"/", **prefixes}.items():
        node.auth.UserAdd(name=name, password="secret")
        node.auth.RoleAdd(name=name)
        node.auth.RoleGrantPermission(name=name, perm=prefix(keys) | {"permType": "READWRITE"})
        node.auth.UserGrantRole(user=name, role=name)
    wait_for("auth", node.auth.AuthEnable)
    return [node.using(authorization=basic(name, "secret")) for name in ("root", *prefixes)]


def renew(client, lease):
    return next(client.lease.LeaseKeepAlive(iter([pb.LeaseKeepAliveRequest(ID=lease)]))).TTL


def test_users_share_a_lease_if_they_can_write_its_keys():
    with members(3) as nodes:
        start(*nodes)
        root, owner, partner, other = add_users(nodes[1], owner=b"a/", partner=b"a/", other=b"b/")
        lease = owner.lease.LeaseGrant(TTL=600).ID
        for page in range(11):
            owner.kv.Txn(success=[{"request_put": {"key": b"a/%d.%d" % (page, i), "lease": lease}}
                                  for i in range(100)])
        partner.kv.Put(key=b"a/partner", lease=lease)
        equal(renew(partner, lease), 600)
        equal([found.ID for found in partner.lease.LeaseLeases().leases], [lease])
        root.kv.Put(key=b"z/last", lease=lease)
        for client, key in [(other, b"b/k"), (partner, b"a/k")]:
            equal(client.lease.LeaseTimeToLive(ID=lease).grantedTTL, 600)
            for call, fields in [(client.kv.Put, {"key": key, "lease": lease}),
                                 (renew, {"client": client, "lease": lease}),
                                 (client.lease.LeaseTimeToLive, {"ID": lease, "keys": True}),
                                 (client.lease.LeaseLeases, {}), (client.lease.LeaseRevoke, {"ID": lease}),
                                 (owner.lease.LeaseRevoke, {"ID": lease})]:
                with fails("PERMISSION_DENIED"):
                    call(**fields)
        equal(renew(owner, lease), 600)
        root.kv.DeleteRange(key=b"z/last")
        root.auth.UserDelete(name="owner")
        equal(renew(partner, lease), 600)
        partner.lease.LeaseRevoke(ID=lease)
        equal(root.kv.Range(**prefix(b"a/")).count, 0)


def test_the_owner_revokes_a_lease_of_any_size():
    with members(flags={"max-txn-ops": 1000}) as (node,):
        start(node)
        root, owner = add_users(node, owner=b"a/")
        lease = owner.lease.LeaseGrant(TTL=600).ID
        for page in range(101):
            owner.kv.Txn(success=[{"request_put": {"key": b"a/%d.%d" % (page, i), "lease": lease}}
                                  for i in range(1000)])
        root.kv.Put(key=b"z", lease=lease)
        with fails("PERMISSION_DENIED"):
            owner.lease.LeaseRevoke(ID=lease)
        equal(root.kv.DeleteRange(key=b"z").deleted, 1)

        def is_empty():
            return root.kv.Range(**prefix(b"a/"), count_only=True).count == 0

        # This takes a second of CPU time.  On a busy machine, it outlasts the server's limit for a
        # call, and then continues.
        if error := owner.lease.LeaseRevoke.future(ID=lease).exception():
            equal(error.details(), "etcdserver: request timed out")
            wait_for("the end of the revocation", is_empty)
        assert is_empty()


def test_the_list_of_leases_skips_those_that_are_not_shared():
    with members() as (node,):
        start(node)
        root, user = add_users(node, user=b"a/")
        native = root.stub("kvstore.v1.KvStore")
        for lease in range(1, 1100):
            native.GrantLease(id=lease, ttl_ms=600_000)
        root.lease.LeaseGrant(ID=5000, TTL=600)
        equal([found.ID for found in user.lease.LeaseLeases().leases], [5000])


def test_opening_the_raft_port_with_auth_on_causes_a_warning():
    with members() as (node,):
        start(node)
        add_users(node)
        node.stop()
        assert "bypass auth" not in node.log()
        node.flags["listen-peer-urls"] = node.peer_url.replace("127.0.0.1", "0.0.0.0")
        start(node)
        wait_for("the warning", lambda: "bypass auth" in node.log())


def test_empty_passwords_and_maintenance_with_auth():
    with members() as (node,):
        start(node)
        root, user = add_users(node, user=b"a/")
        root.auth.UserAdd(name="empty")
        root.auth.UserAdd(name="none", options={"no_password": True})
        assert node.auth.Authenticate(name="empty").token
        root.auth.UserChangePassword(name="empty")
        for name in ("empty", "none", "root", "missing"):
            with fails("INVALID_ARGUMENT"):
                node.auth.Authenticate(name=name)
        for method, fields in [("Defragment", {}), ("Alarm", {"action": "ACTIVATE", "alarm": "NOSPACE"}),
                               ("Alarm", {"action": "DEACTIVATE", "alarm": "NOSPACE"})]:
            with fails("PERMISSION_DENIED"):
                getattr(user.maintenance, method)(**fields)
            getattr(root.maintenance, method)(**fields)


def test_auth_needs_tls_if_the_raft_port_is_open_to_others():
    with members() as (node,):
        node.flags["listen-peer-urls"] = node.peer_url.replace("127.0.0.1", "0.0.0.0")
        start(node)
        node.auth.UserAdd(name="root", password="secret")
        node.auth.UserGrantRole(user="root", role="root")
        with fails("FAILED_PRECONDITION"):
            node.auth.AuthEnable()


def test_the_port_for_probes():
    port, cluster = free_port(), Cluster(2)
    cluster[0].flags += ["--metrics-address", f"127.0.0.1:{port}"]
    with cluster:
        equal(get(port, "/livez?verbose=1"), (200, "[+]serializable_read ok\nok\n"))
        equal(get(port, "/readyz?verbose")[1].count("[+]"), 4)
        equal([get(port, path)[0] for path in ("/readyz/", "/livez/non_learner", "/api/v1/kv/a")], [404] * 3)
        assert "kvstore_raft_term" in get(port, "/metrics")[1]
        with fails("UNIMPLEMENTED"):
            grpc.insecure_channel(f"127.0.0.1:{port}").unary_unary("/etcdserverpb.KV/Range")(b"")
        cluster[1].kill()
        wait_for("no leader", lambda: get(port, "/readyz/linearizable_read")[0] == 503)
        equal([get(port, path)[0] for path in ("/livez", "/readyz/serializable_read")], [200, 200])


def test_the_metrics_of_etcd_follow_their_causes():
    def calls(kind, labels):
        return node.metric(f'grpc_server_{kind}{{api="grpc",{labels}')
    def reaches(series, least):
        wait_for(series, lambda: (node.metric(series) or 0) >= least)
    with Cluster(2, settings={"limits.quota_bytes": 2 << 30}, compatibility="etcd") as cluster:
        node, other = cluster.leader(), cluster.followers()[0]
        for i in range(10):
            node.kv.Put(key=b"%d" % i, value=bytes(1000))
        node.kv.Range(key=b"0", range_end=b"a")
        with fails("INVALID_ARGUMENT"):
            node.kv.Put()
        equal([calls(kind, 'grpc_method="Put"') for kind in ("started_total", "handling_seconds_count")], [11, 11])
        equal([calls("handled_total", f'grpc_code="{code}",grpc_method="Put"')
               for code in ("OK", "InvalidArgument", "Unavailable")], [10, 1, 0])
        for series in ("mvcc_db_total_size_in_bytes", "network_peer_sent_bytes_total{To=",
                       "network_client_grpc_received_bytes_total", "network_client_grpc_sent_bytes_total"):
            reaches("etcd_" + series, 10_000)
        for series in ("disk_wal_fsync_duration_seconds_count", "disk_backend_commit_duration_seconds_count",
                       "server_proposals_applied_total", "network_peer_received_bytes_total{From="):
            reaches("etcd_" + series, 10)
        reaches("etcd_network_peer_round_trip_time_seconds_count{To=", 1)
        equal([node.metric("etcd_server_" + name) for name in
               ("has_leader", "quota_backend_bytes", "proposals_failed_total")], [1, 2 << 30, 0])
        other.kill()
        wait_for("no leader", lambda: node.metric("etcd_server_has_leader") == 0)
        assert node.http("PUT", "/api/v1/kv/k?timeout=200ms", "v")[0] >= 500
        reaches("etcd_server_proposals_failed_total", 1)
        reaches("etcd_network_peer_sent_failures_total{To=", 1)
