"""Goal: a limited user can do exactly what the permissions say, through HTTP and both gRPC APIs.

Method: requests that reach just beyond a permission must be denied without effect.  Requests for
which the plugins build larger transactions or several calls must need no further permission.
"""
import contextlib
import json

from guarded import call, guarded, may, succeed
from harness import MIB, Stream, basic, equal, fails, pb, prefix

NATIVE = "kvstore.v1.KvStore"
DENIED_WATCH = "rpc error: code = PermissionDenied desc = etcdserver: permission denied"


def denied(client, *request):
    status, document = call(client, *request)
    equal((request, status, list(document)), (request, 403, ["error"]))
    equal((document["error"]["code"], document["error"]["committed"]), ("permission_denied", "no"))


def etcd_denied():
    return fails("PERMISSION_DENIED", "etcdserver: permission denied")


def put(key, **fields):
    return {"op": "put", "key": key, "text": "v", **fields}


def test_a_key_is_not_a_range():
    with guarded() as node:
        for key in (b"a", b"a\0", b"ab", b"b"):
            node.root.kv.Put(key=key, value=b"secret")
        reader = node.user(may("read", "write", key="a"))
        equal(call(reader, "GET", "/kv/a")[0], 200)
        equal(reader.kv.Range(key=b"a").count, 1)
        equal(call(reader, "GET", "/kv?start=a&end=a%00")[1]["count"], 1)
        before = node.state()
        for keys in ({"start": "a"}, {"prefix": "a"}, {"start": "a", "end": "b"}, {"all": True}):
            query = "&".join(f"{name}={value}" for name, value in keys.items() if name != "all")
            for options in ("", "&limit=1", "&count_only", "&keys_only&reverse", "&consistency=stale"):
                denied(reader, "GET", f"/kv?{query}{options}".replace("?&", "?"))
            denied(reader, "GET", f"/kv?{query}", None, {"Accept": "application/x-ndjson"})
            denied(reader, "GET", f"/watch?{query}")
            denied(reader, "DELETE", f"/kv?{query or 'all=true'}")
            denied(reader, "POST", "/txn", {"then": [{"op": "range", **keys}]})
            denied(reader, "POST", "/txn", {"compares": [{"target": "version", "value": 1, **keys}],
                                            "then": [put("a")]})
        for keys in (prefix(b"a"), *({"key": key, "range_end": b"\0"} for key in (b"a", b"\0"))):
            # This also fills the cache of counts, which all clients share.
            assert node.root.kv.Range(limit=1, **keys).more
            for options in ({}, {"limit": 1}, {"count_only": True}, {"serializable": True}):
                with etcd_denied():
                    reader.kv.Range(**keys, **options)
            with etcd_denied():
                reader.kv.DeleteRange(**keys)
            for success in ([], [{"request_put": {"key": b"a"}}]):
                with etcd_denied():
                    reader.kv.Txn(compare=[keys], success=success)
            with Stream(reader.watch.Watch) as stream:
                stream.send(create_request=keys)
                response = stream.receive()
                equal((response.canceled, response.cancel_reason), (True, DENIED_WATCH))
        equal(node.state(), before)


def test_the_branch_that_does_not_run():
    with guarded() as node:
        user = node.user(may("read", "write", key="a"))
        before = node.state()
        for other in (put("b"), {"op": "get", "key": "b"}, {"op": "delete", "key": "b"}):
            denied(user, "POST", "/txn", {"then": [put("a")], "else": [other]})
        read_a, read_b = ({"request_range": {"key": key}} for key in (b"a", b"b"))
        others = [read_b, {"request_put": {"key": b"b"}}, {"request_delete_range": {"key": b"b"}},
                  {"request_range": {"key": b"b", "revision": 1}},
                  {"request_txn": {"failure": [read_b]}}, {"request_txn": {"compare": [{"key": b"b"}]}}]
        for allowed in (read_a, {"request_put": {"key": b"a"}}):
            for other in others:
                with etcd_denied():
                    user.kv.Txn(success=[allowed], failure=[other])
            # The first comparison fails, so the second is not evaluated.
            with etcd_denied():
                user.kv.Txn(compare=[{"key": b"a", "version": 7}, {"key": b"b"}], failure=[allowed])
        equal(node.state(), before)


def test_a_writer_cannot_read():
    with guarded() as node:
        node.root.kv.Put(key=b"k/a", value=b"secret")
        writer = node.user(may("write", prefix="k/"))
        before = node.state()
        for method in ("PUT", "DELETE"):
            body = "v" if method == "PUT" else None
            denied(writer, method, "/kv/k/a?prev", body)
            denied(writer, method, "/kv/k/a", body, {"If-Match": "*"})
        get = {"op": "get", "key": "k/a"}
        keys_only = get | {"keys_only": True}
        keep = {"op": "put", "key": "k/a", "keep_value": True}
        for then in ([put("k/a", prev=True)], [{"op": "delete", "prefix": "k/", "prev": True}],
                     [put("k/a"), get], [keys_only, put("k/a")], [put("k/b"), keys_only],
                     [keep, keys_only], [put("k/a", keep_lease=True), keys_only]):
            denied(writer, "POST", "/txn", {"then": then})
        differs = {"key": "k/a", "target": "mod_revision", "op": "!=", "value": (1 << 63) - 1}
        denied(writer, "POST", "/txn", {"compares": [differs], "then": [put("k/a")]})
        for method in (writer.kv.Put, writer.kv.DeleteRange):
            with etcd_denied():
                method(key=b"k/a", prev_kv=True)
        with etcd_denied():
            writer.kv.Txn(success=[{"request_put": {"key": b"k/a", "prev_kv": True}}])
        with fails("PERMISSION_DENIED"):
            writer.stub(NATIVE).Put(key=b"k/a", prev=True)
        equal(node.state(), before)


def test_writes_need_only_write():
    with guarded() as node:
        writer = node.user(may("write", prefix="k/"))
        for has_id in (False, True):
            def once(name):
                return {"Idempotency-Key": name} if has_id else {}
            equal(succeed(writer, "PUT", "/kv/k/a", "v", once("put"))["version"], 1)
            succeed(writer, "PUT", "/kv/k/large", b"x" * (MIB + 1), once("upload"))
            equal(succeed(writer, "DELETE", "/kv/k/a", None, once("delete"))["deleted"], 1)
            operations = [put("k/b"), put("other"), put("k/b"), {"op": "get", "key": "k/b"}]
            batch = succeed(writer, "POST", "/batch", {"operations": operations}, once("batch"))
            equal([result["status"] for result in batch["results"]], [200, 403, 200, 403])
            equal(succeed(writer, "DELETE", "/kv?prefix=k/", None, once("range"))["deleted"], 2)
        equal(writer.stub(NATIVE).Put(key=b"k/a").item.version, 1)
        writer.kv.Put(key=b"k/large", value=b"x" * (MIB + 1))
        equal(writer.kv.DeleteRange(**prefix(b"k/")).deleted, 2)


def test_reads_need_only_their_range():
    with guarded() as node:
        for key in (b"j", b"k/a", b"k/b", b"k/c", b"l"):
            revision = node.root.kv.Put(key=key).header.revision
        user = node.user(may("read", "write", prefix="k/"))
        for direction, expected in (("", "abc"), ("&reverse", "cba")):
            path, keys, cursor = "/kv?prefix=k/&limit=1" + direction, "", ""
            while cursor is not None:
                page = succeed(user, "GET", path + (cursor and "&cursor=" + cursor))
                keys, cursor = keys + "".join(i["key"][2:] for i in page["items"]), page.get("cursor")
            equal(keys, expected)
        page = user.kv.Range(limit=1, **prefix(b"k/"))
        equal((page.count, page.more), (3, True))
        # A read of a compacted revision fails only the branch that contains it.
        node.root.kv.Compact(revision=revision)
        write, old = {"request_put": {"key": b"k/a"}}, {"request_range": {"key": b"k/a", "revision": 2}}
        assert user.kv.Txn(success=[write], failure=[old]).succeeded
        with fails("OUT_OF_RANGE", "etcdserver: mvcc: required revision has been compacted"):
            user.kv.Txn(success=[write, old])


def test_another_users_lease():
    with guarded() as node:
        owner, other = (node.user(may("read", "write", all=True)) for _ in range(2))
        lease = owner.lease.LeaseGrant(TTL=3600).ID
        owner.kv.Put(key=b"a", lease=lease)
        before = node.state()
        denied(other, "PUT", f"/kv/b?lease={lease}", "v")
        denied(other, "POST", "/txn", {"then": [put("b", lease=lease)]})
        for method, path in (("POST", "/keepalive"), ("GET", ""), ("DELETE", "")):
            denied(other, method, f"/leases/{lease}{path}")
        renewal = pb.LeaseKeepAliveRequest(ID=lease)
        for attempt in (lambda: other.kv.Put(key=b"b", lease=lease),
                        lambda: other.lock.Lock(name=b"b", lease=lease),
                        lambda: next(other.lease.LeaseKeepAlive(iter([renewal]))),
                        lambda: other.lease.LeaseTimeToLive(ID=lease, keys=True),
                        lambda: other.lease.LeaseRevoke(ID=lease)):
            with etcd_denied():
                attempt()
        equal(node.state(), before)
        backup = node.user(capabilities=["backup"])
        equal(succeed(backup, "GET", f"/leases/{lease}")["ttl_ms"], 3_600_000)
        for client, is_listed in ((owner, True), (node.root, True), (backup, True), (other, False)):
            leases = succeed(client, "GET", "/leases")["leases"]
            equal(lease in [one["id"] for one in leases], is_listed)
            equal(lease in [one.ID for one in client.lease.LeaseLeases().leases], is_listed)


def test_another_users_request_id():
    with guarded() as node:
        first, second = (node.user(may("read", "write", all=True)) for _ in range(2))
        same = {"Idempotency-Key": "same"}
        versions = [succeed(user, "PUT", "/kv/a", "v", same)["version"]
                    for user in (first, second, first, second)]
        equal(versions, [1, 2, 1, 2])
        # etcd's API has no request ids.
        headers = [user.stub(NATIVE).Put(key=b"b", header={"request_id": "other"}).header
                   for user in (first, second, first)]
        equal([header.replayed for header in headers], [False, False, True])
        # A replay needs the permission too.
        succeed(node.root, "DELETE", f"/auth/roles/{first.user}/permissions?all=true")
        denied(first, "PUT", "/kv/a", "v", same)


def test_a_revoked_watch_ends_alone():
    with guarded() as node:
        user = node.user(may("read", key="a"), may("read", key="b"))
        http = user.connect(user.http_port)
        with Stream(user.watch.Watch) as stream, contextlib.closing(http):
            for key in (b"a", b"b"):
                stream.send(create_request={"key": key})
                assert not stream.receive().canceled
            http.request("GET", "/api/v1/watch?key=a", None,
                         {"Authorization": user.authorization, "Accept": "application/x-ndjson"})
            lines = http.getresponse()
            lines.readline()
            succeed(node.root, "DELETE", f"/auth/roles/{user.user}/permissions?key=a")
            node.root.kv.Put(key=b"a")
            ended = stream.receive()
            equal((ended.watch_id, ended.canceled, ended.cancel_reason), (0, True, DENIED_WATCH))
            node.root.kv.Put(key=b"b")
            equal([event.kv.key for event in stream.receive().events], [b"b"])
            rest = [line for line in map(json.loads, lines) if line.get("type") != "progress"]
            equal([line["error"]["code"] for line in rest], ["permission_denied"])


def test_invalid_credentials_are_ignored_unless_on():
    with guarded() as node:
        deleted = node.user(password="a")
        succeed(node.root, "DELETE", "/auth/users/" + deleted.user)
        for state in ("observe", "off"):
            succeed(node.root, "PUT", "/auth", {"state": state})
            # The engine defers each of their reads, even a stale one.
            for client in (deleted, node.root.using(authorization=basic(deleted.user, "a"))):
                client.kv.Put(key=b"a")
                equal(client.kv.Range(serializable=True, **prefix(b"a")).count, 1)
                equal(succeed(client, "GET", "/watch?key=a&wait=1ms")["events"], [])


def test_through_a_follower():
    with guarded({"raft.election_timeout_ms": 3000}) as node:
        follower = node.cluster.add_node()
        user = node.user(may("read", key="a"))
        client = follower.using(authorization=user.authorization)
        equal(succeed(client, "GET", "/watch?key=a&wait=1ms")["events"], [])
        path = "/auth/keys/{id}".format(**succeed(client, "GET", "/auth/keys")["keys"][0])
        equal(call(client, "DELETE", path + "?forward=false")[1]["error"]["code"], "not_leader")
        succeed(client, "DELETE", path)
        equal(call(client, "GET", "/kv/a")[1]["error"]["code"], "invalid_token")


def test_root_remains():
    with guarded() as node:
        for path in ("users/root", "users/root/roles/root", "roles/root"):
            status, document = call(node.root, "DELETE", "/auth/" + path)
            equal((status, document["error"]["code"]), (409, "root_required"))


def test_anonymous_clients():
    with guarded() as node:
        with contextlib.closing(node.anonymous.connect(node.root.http_port)) as http:
            http.request("PUT", "/api/v1/kv/a", "v")
            response = http.getresponse()
            equal((response.status, list(json.load(response)["error"])),
                  (401, ["code", "message", "retryable", "committed"]))
            assert response.headers["WWW-Authenticate"].startswith("Bearer")
            equal({"X-Kvstore-Revision", "X-Kvstore-Term"} & set(response.headers), set())
        for client, is_shown in ((node.anonymous, False), (node.root, True)):
            checks = succeed(client, "GET", "/health")["checks"].values()
            equal(any(check["message"] not in ("ok", "failed") for check in checks), is_shown)
        equal(call(node.anonymous, "GET", "/health?sync")[0], 401)
        deep = '{"user":' + "[" * 30_000 + "]" * 30_000 + "}"
        as_json = {"Content-Type": "application/json"}
        equal(call(node.anonymous, "POST", "/auth/login", deep, as_json)[0], 400)


def test_anonymous_bodies_take_half_of_a_limit():
    limits = {"apis.0.options.max_body_bytes": 16 * MIB, "apis.0.options.max_waiting_requests": 4,
              "apis.0.options.body_timeout_ms": 600_000}
    with guarded(settings=limits) as node, contextlib.ExitStack() as connections:
        def announce(path, size):
            """Returns the first status after a header without its body."""
            http = connections.enter_context(contextlib.closing(node.root.connect(node.root.http_port)))
            http.connect()
            http.sock.sendall(f"POST /api/v1{path} HTTP/1.1\r\nHost: localhost\r\n"
                              f"Content-Length: {size}\r\nContent-Type: application/json\r\n"
                              "Expect: 100-continue\r\n\r\n".encode())
            return int(http.sock.recv(4096).split()[1])

        equal([announce("/batch", 4 * MIB) for _ in range(5)], [100, 100, 401, 401, 401])
        succeed(node.root, "PUT", "/kv/large", b"x" * MIB)
        equal([announce("/admin/compact", 20) for _ in range(5)], [100, 100, 401, 401, 401])
        succeed(node.root, "PUT", "/auth/roles/new", {})
