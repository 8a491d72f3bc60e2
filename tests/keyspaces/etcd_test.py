"""Goal: to etcd's clients, the listener of a keyspace is a cluster of its own.

Method: real servers, with a second gRPC port.
"""
from harness import REQUIRE_LEADER, Stream, equal, fails, prefix, wait_for
from harness.api import ok
from harness.keyspaces import add_host, create, own_stub, with_listeners
from harness.programs import client


def test_a_listener_is_a_cluster():
    with with_listeners(3, "events") as cluster:
        node, other = cluster[0], cluster[2]
        kv = own_stub(node, "etcdserverpb.KV")
        with fails("NOT_FOUND", "there is no keyspace 'events'"):
            kv.Put(key=b"k")
        equal([node.request("GET", path, port=node.own_grpc)[0] for path in ("/livez", "/readyz")],
              [200, 503])
        create(node, "events", nodes=["node1", "node2"])
        add_host(cluster)

        with Stream(own_stub(cluster[1], "etcdserverpb.Watch").Watch) as watch:
            watch.send(create_request={"key": b"k"})
            assert watch.receive().created
            node.kv.Put(key=b"k", value=b"of default")
            header = kv.Put(key=b"k", value=b"of events").header
            equal([event.kv.value for event in watch.receive().events], [b"of events"])
        equal(header.revision, 2)
        assert header.cluster_id != node.kv.Range(key=b"k").header.cluster_id
        members = own_stub(node, "etcdserverpb.Cluster").MemberList().members
        equal(sorted((member.name, *member.clientURLs) for member in members),
              [(one.name, f"http://127.0.0.1:{one.own_grpc}") for one in cluster.nodes[:2]])
        equal(len(node.cluster.MemberList().members), 3)

        # The Go client tries another endpoint after this text.
        for metadata in (None, REQUIRE_LEADER):
            for stub in (own_stub(other, "etcdserverpb.KV"), cluster[3].kv):
                with fails("UNAVAILABLE", "there is no address available"):
                    stub.Put(key=b"k", metadata=metadata)
        with fails("UNAVAILABLE", "this node does not serve the keyspace 'events': use node1, node2"):
            own_stub(other, "kvstore.v1.KvStore").Put(key=b"k")


def test_a_listener_forgets_a_deleted_keyspace():
    with with_listeners(1, "events") as cluster:
        node = cluster[0]
        kv, ids = own_stub(node, "etcdserverpb.KV"), set()
        # The same revision has another count and other values in each round.
        for keys in (7, 3):
            create(node, "events")
            with Stream(own_stub(node, "etcdserverpb.Watch").Watch) as watch:
                watch.send(create_request={"key": b"k0"})
                assert watch.receive().created
                puts = [{"request_put": {"key": b"k%d" % i, "value": b"%d" % keys}} for i in range(keys)]
                equal(kv.Txn(success=puts).header.revision, 2)
                equal(watch.receive().events[0].kv.value, b"%d" % keys)
                page = kv.Range(**prefix(b"k"), limit=1, revision=2)
                equal(page.count, keys)
                ids.add(page.header.cluster_id)
                for _ in range(keys):
                    kv.Put(key=b"other")
                ok(node, "DELETE", "/keyspaces/events")
                # After UNAVAILABLE, a client would resume its watch in the next keyspace.
                with fails("NOT_FOUND"):
                    watch.receive()
            with Stream(own_stub(node, "etcdserverpb.Watch").Watch) as watch, fails("NOT_FOUND"):
                watch.send(create_request={"key": b"k0", "start_revision": 3})
                watch.receive()
        equal(len(ids), 2)


def test_a_watch_ends_on_a_node_that_misses_the_gap():
    with with_listeners(3, "events") as cluster:
        leader, late = cluster.leader(), cluster.followers()[0]
        create(leader, "events", nodes=[node.name for node in [leader, *cluster.followers()]])
        with Stream(own_stub(late, "etcdserverpb.Watch").Watch) as watch:
            watch.send(create_request={"key": b"k"})
            assert watch.receive().created
            late.pause()
            ok(leader, "DELETE", "/keyspaces/events")
            ok(leader, "POST", "/keyspaces", {"name": "events"})
            late.resume()
            with fails("NOT_FOUND"):
                watch.receive()


def test_the_native_service_manages_keyspaces():
    with with_listeners(2, "events") as cluster:
        node = cluster[0]

        def run(*arguments, code=0):
            return client(node, "--protocol=grpc", *arguments, code=code, port=node.grpc_port)
        run("keyspace", "create", "123", "--nodes=node2", "--bytes-max=1MiB")
        run("keyspace", "update", "123", "--history-keep-revisions=5", "--replicas=2", "--wait")
        for command in (["keyspace", "list"], ["keyspace", "get", "123"]):
            wait_for("the same output", lambda command=command: run(*command) == client(node, *command))
        assert "removing the replica" in run("keyspace", "update", "123", "--replicas=1", "--wait")
        assert "node2 to node1" in run("member", "drain", "node2", "--wait")
        assert "node1 to node2" in run("member", "replace", "node1", "node2", "--wait")
        assert "node2 to node1" in run("keyspace", "move", "123", "node2", "--wait")
        run("keyspace", "rebalance")
        run("keyspace", "delete", "123")
        run("keyspace", "get", "123", code=1)
        assert "a gRPC port serves one keyspace" in run("--keyspace=events", "get", "k", code=2)
