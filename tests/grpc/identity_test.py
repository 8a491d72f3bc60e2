"""Goal: both API plugins pass the client's identity to the engine and report its refusals.
Instances of the gRPC plugin are independent.

Method: a real server runs further instances behind tests/plugins/api-guard, which refuses calls
according to their credential and repeats it in the message.
"""
import contextlib
import functools
import http.client
import json

from harness import BUILD, TIMEOUT, Cluster, Receiver, Stream, equal, fails, free_port, wait_for
from harness.protocol import make_channel, make_stub

NATIVE = "kvstore.v1.KvStore"
REFUSALS = [(-4, 401, "unauthenticated", "UNAUTHENTICATED", "invalid auth token"),
            (-5, 403, "permission_denied", "PERMISSION_DENIED", "permission denied")]


class Instance:
    """A further entry of `apis`."""

    def __init__(self, name, plugin, options):
        self.port = free_port()
        self.entry = {"name": name, "plugin": str(plugin), "listen": f"127.0.0.1:{self.port}",
                      "options": options}

    def stub(self, service):
        return make_stub(make_channel(self.entry["listen"]), service, TIMEOUT)

    def send(self, method, path, credential=None, body=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, TIMEOUT)
        connection.request(method, path, body, {"Authorization": credential} if credential else {})
        return connection.getresponse()


def guarded(plugin, **options):
    return Instance("guarded", BUILD / "tests/plugins/api-guard.so",
                    {"plugin": str(BUILD / f"lib/kvstore/plugins/{plugin}.so"), **options})


@contextlib.contextmanager
def serving(*instances):
    cluster = Cluster(options={"event_loops": 1})
    node = cluster[0]
    node.settings["apis"] = [
        {"name": "http", "plugin": "api-http", "listen": f"127.0.0.1:{node.http_port}"},
        *(instance.entry for instance in instances),
        # Instances start in order, and the harness waits for this one.
        {"name": "grpc", "plugin": "api-grpc", "listen": node.address}]
    with cluster:
        yield node


def user(credential):
    return [("authorization", credential)]


def test_http():
    api = guarded("api-http")
    with serving(api) as node:
        routes = [("PUT", "kv/k"), ("GET", "kv/k"), ("GET", "kv"), ("DELETE", "kv?prefix=k"),
                  ("GET", "watch?key=k"), ("GET", "metrics"), ("GET", "cluster/status"),
                  ("GET", "health"), ("GET", "admin/snapshot")]
        cases = [("", 401, "unauthenticated"), ("Basic dTpw", 401, "unauthenticated"),
                 ("Bearer x", 401, "unauthenticated"), ("Bearer -5", 403, "permission_denied")]
        for method, path in routes:
            for credential, status, code in cases:
                response = api.send(method, "/api/v1/" + path, credential)
                if path == "metrics" and status == 401 and credential:
                    # This function has no result with a code, so the plugin derives one.
                    code = "login_failed" if credential.startswith("Basic") else "invalid_token"
                equal((path, response.status, json.load(response)["error"]),
                      (path, status, {"code": code, "message": f"<{credential}> secure",
                                      "retryable": False, "committed": "no"}))
                equal(response.getheader("WWW-Authenticate"),
                      'Bearer realm="kvstore"' if status == 401 else None)
                equal(response.getheader("X-Kvstore-Node"), node.name)
        # No client may read the status, so the plugin must ask for itself.
        equal(wait_for("the cluster id", lambda: api.send("GET", "/livez").headers["X-Kvstore-Cluster"]),
              node.status()["cluster_id"])
        # The call that follows the read has the same identity.
        equal(json.load(api.send("GET", "/health?sync", "Bearer data"))["error"]["message"],
              "<Bearer data> secure")
        for status, _, code, _, _ in REFUSALS:
            watch = api.send("GET", "/api/v1/watch?key=k", f"Bearer ends {status}")
            equal(api.send("PUT", "/api/v1/kv/k", "Bearer data", "v").status, 200)
            error = json.loads(watch.read().rpartition(b"data: ")[2])["error"]
            equal((error["code"], error["retryable"]), (code, False))
        for path in ("keyspaces", "keyspaces/default/kv/k"):
            equal(json.load(api.send("GET", "/api/v1/" + path, "Bearer x"))["error"]["message"],
                  "<Bearer x> secure")


def test_grpc():
    api = guarded("api-grpc")
    with serving(api) as node:
        store, kv = api.stub(NATIVE), api.stub("etcdserverpb.KV")
        for name, value in [("authorization", "Bearer x"), ("authorization", "Basic dTpw"),
                            ("token", "abc.12")]:
            for call in (functools.partial(store.Put, key=b"k"), store.Metrics, store.ClusterStatus,
                         api.stub("grpc.health.v1.Health").Check):
                with fails("UNAUTHENTICATED", f"<{value}> secure"):
                    call(metadata=[(name, value)])
        for status, http_status, _, code, text in REFUSALS:
            credential = f"Bearer {status}"
            with fails(code):
                store.Get(key=b"k", metadata=user(credential))
            for call in (kv.Put, kv.Range):
                with fails(code, "etcdserver: " + text):
                    call(key=b"k", metadata=user(credential))
            for request in [("POST", "/v3/kv/put", credential, '{"key": "aw=="}'),
                            ("GET", "/metrics", credential), ("GET", "/health", credential)]:
                response = api.send(*request)
                equal((response.status, "WWW-Authenticate" in response.headers),
                      (http_status, http_status == 401))
        with fails("INTERNAL"):
            store.Put(key=b"k", metadata=user("Bearer -99"))
        with fails("UNKNOWN"):
            kv.Put(key=b"k", metadata=user("Bearer -99"))
        equal(node.kv.Range(key=b"k").count, 0)
        # No client may read the status, so the plugin has asked for itself.
        header = store.Put(key=b"k", metadata=user("Bearer data")).header
        equal((header.node_id, header.cluster_id), (node.name, node.status()["cluster_id"]))


def test_grpc_watch():
    api = guarded("api-grpc")
    with serving(api) as node:
        for status, _, _, code, text in REFUSALS:
            metadata = user(f"Bearer ends {status}")
            revision = node.kv.Put(key=b"k").header.revision
            with Stream(api.stub("etcdserverpb.Watch").Watch, metadata) as stream:
                stream.send(create_request={"key": b"k", "start_revision": revision})
                if code == "UNAUTHENTICATED":  # the client should log in again and resume
                    with fails("UNAVAILABLE", "etcdserver: " + text):
                        while True:
                            assert not stream.receive().events
                else:
                    while not (response := stream.receive()).canceled:
                        assert not response.events
                    assert response.cancel_reason.endswith(text)
            native = Receiver(api.stub(NATIVE).Watch(range={"key": b"k"}, from_revision=revision,
                                                     metadata=metadata))
            with fails(code):
                while True:
                    assert not native.receive().events


def test_instances():
    second = Instance("second", "api-grpc", {"emulated_version": "3.5.1", "max_txn_operations": 1})
    other_group = guarded("api-grpc", group=1)
    with serving(second, other_group) as node:
        kv = second.stub("etcdserverpb.KV")
        puts = [{"request_put": {"key": key}} for key in (b"a", b"b")]
        with fails("INVALID_ARGUMENT", "etcdserver: too many operations in txn request"):
            kv.Txn(success=puts)
        own = node.kv.Txn(success=puts).header.cluster_id
        equal(kv.Range(key=b"b").count, 1)
        equal(second.stub("etcdserverpb.Maintenance").Status().version, "3.5.1")
        equal(node.maintenance.Status().version, "3.6.0")
        counted = [line for line in node.http("GET", "/metrics")[1].decode().splitlines()
                   if line.startswith("kvstore_grpc_requests_total") and "/Txn" in line]
        equal(sorted(('api="second"' in line, 'code="OK"' in line, line[-2:]) for line in counted),
              [(False, True, " 1"), (True, False, " 1")])

        uuid = int(node.status()["cluster_id"].replace("-", ""), 16)
        equal(own, (uuid >> 64) ^ (uuid % (1 << 64)))
        equal(kv.Range(key=b"b").header.cluster_id, own)
        other = other_group.stub("etcdserverpb.KV").Range(key=b"b", metadata=user("Bearer data"))
        assert other.header.cluster_id not in (0, own)
