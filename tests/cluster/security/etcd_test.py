"""Goal: etcd's clients can manage users and log in, and get the errors that etcd returns.

Method: the same calls go to kvstore and to a real etcd.  etcdctl and python3-etcd3 run their usual
sequences as root and as a limited user.
"""
import base64
import json

import etcd3
import grpc

from accounts import Load
from guarded import ROOT_PASSWORD, call, guarded, may, succeed
from harness import TIMEOUT, Cluster, Etcd, Stream, basic, equal, fails, prefix, wait_for
from harness.pki import Pki

READ, WRITE, READWRITE = range(3)
LOGIN_ROOT = (None, "Authenticate", {"name": "root", "password": "r"})


def grant(kind, **keys):
    return None, "RoleGrantPermission", {"name": "app", "perm": {"permType": kind, **keys}}


# The user, the method of the Auth or KV service, and its request.  A successful Authenticate stores
# the token of its user.
CALLS = [
    LOGIN_ROOT,
    (None, "AuthDisable", {}),
    (None, "AuthEnable", {}),
    (None, "UserAdd", {"name": "", "password": "r"}),
    *[(None, "UserAdd", {"name": "root", "password": "r"})] * 2,
    LOGIN_ROOT,
    (None, "AuthEnable", {}),
    (None, "UserAdd", {"name": "app", "password": "a"}),
    (None, "UserAdd", {"name": "certified", "options": {"no_password": True}}),
    (None, "RoleAdd", {"name": ""}),
    *[(None, "RoleAdd", {"name": "app"})] * 2,
    (None, "RoleAdd", {"name": "root"}),
    (None, "UserGet", {"name": "missing"}),
    (None, "UserDelete", {"name": "missing"}),
    (None, "UserChangePassword", {"name": "missing", "password": "p"}),
    (None, "UserGrantRole", {"user": "missing", "role": "app"}),
    (None, "UserGrantRole", {"user": "app", "role": "missing"}),
    (None, "UserRevokeRole", {"name": "app", "role": "app"}),
    (None, "RoleGet", {"role": "missing"}),
    (None, "RoleDelete", {"role": "missing"}),
    (None, "RoleRevokePermission", {"role": "app", "key": b"k"}),
    (None, "RoleRevokePermission", {"role": "missing", "key": b"k"}),
    *[(None, "UserGrantRole", {"user": "app", "role": "app"})] * 2,
    (None, "UserGrantRole", {"user": "root", "role": "root"}),
    grant(READ, key=b"x", range_end=b"\0"),
    grant(READ, **prefix(b"app/")),
    grant(READWRITE, **prefix(b"app/")),
    grant(WRITE, key=b"\xff"),
    grant(READ, key=b"c", range_end=b"e"),
    grant(READ, key=b"\0", range_end=b"\0"),
    (None, "RoleGet", {"role": "app"}),
    (None, "RoleRevokePermission", {"role": "app", "key": b"\0", "range_end": b"\0"}),
    (None, "RoleGet", {"role": "app"}),
    (None, "UserGet", {"name": "app"}),
    (None, "UserList", {}),
    (None, "RoleList", {}),
    (None, "AuthEnable", {}),

    (None, "Put", {"key": b"app/a"}),
    (None, "Range", {"key": b"app/a"}),
    (None, "UserList", {}),
    (None, "AuthDisable", {}),
    ("forged", "Range", {"key": b"app/a"}),
    (None, "Authenticate", {"name": "app", "password": "wrong"}),
    (None, "Authenticate", {"name": "missing", "password": "a"}),
    LOGIN_ROOT,
    (None, "Authenticate", {"name": "app", "password": "a"}),
    ("root", "AuthEnable", {}),
    ("app", "Put", {"key": b"app/a"}),
    ("app", "Put", {"key": b"c"}),
    ("app", "Range", {"key": b"c", "range_end": b"e"}),
    ("app", "Range", {"key": b"c", "range_end": b"f"}),
    ("app", "UserGet", {"name": "app"}),
    ("app", "UserGet", {"name": "root"}),
    ("app", "RoleGet", {"role": "app"}),
    ("app", "RoleGet", {"role": "root"}),
    ("app", "UserList", {}),
    ("app", "RoleAdd", {"name": "more"}),
    ("app", "UserGrantRole", {"user": "app", "role": "root"}),
    ("app", "AuthDisable", {}),
    ("root", "UserDelete", {"name": "root"}),
    ("root", "RoleDelete", {"role": "root"}),
    ("root", "UserRevokeRole", {"name": "root", "role": "root"}),
    ("root", "RoleDelete", {"role": "app"}),
    ("root", "UserGet", {"name": "app"}),
    ("app", "Put", {"key": b"app/a"}),
    ("root", "UserChangePassword", {"name": "app", "password": "b"}),
    ("app", "Range", {"key": b"app/a"}),
    (None, "Authenticate", {"name": "app", "password": "b"}),
    ("root", "UserDelete", {"name": "app"}),
    ("app", "Range", {"key": b"app/a"}),
    ("root", "AuthDisable", {}),
    (None, "Put", {"key": b"c"}),
]


def results(server):
    tokens = {"forged": "forged.1"}
    for user, name, request in CALLS:
        method = getattr(server.auth, name, None) or getattr(server.kv, name)
        try:
            response = method(**request, metadata=[("token", tokens[user])] if user else None)
        except grpc.RpcError as error:
            yield error.code().name, error.details()
            continue
        if name == "Authenticate":
            tokens[request["name"]], response.token = response.token, ""
        response.ClearField("header")
        yield str(response)


def with_tls(size=1):
    """Returns a cluster on which auth can be turned on without `force`."""
    return Cluster(size, pki=Pki(), settings={"auth.hash_cost": 1})


def as_root(node):
    return node.using(authorization=basic("root", "r"))


def test_calls_match_etcd():
    with with_tls() as cluster, Etcd("--bcrypt-cost=4") as etcd:
        rows = zip(CALLS, results(cluster[0]), results(etcd))
        differences = [row for row in rows if row[1] != row[2]]
        assert not differences, "\n".join(map(repr, differences))


def test_etcdctl():
    with with_tls(3) as cluster:
        cluster.etcdctl("user", "add", "root:r")
        assert "Authentication Enabled" in cluster.etcdctl("auth", "enable")
        root, app = as_root(cluster[1]), cluster[2].using(authorization=basic("app", "a"))
        assert "user name is empty" in cluster.etcdctl("get", "app/a", ok=False)
        root.etcdctl("role", "add", "app")
        root.etcdctl("role", "grant-permission", "app", "--prefix", "readwrite", "app/")
        assert "[app/, app0) (prefix app/)" in root.etcdctl("role", "get", "app")
        root.etcdctl("user", "add", "app:old")
        root.etcdctl("user", "grant-role", "app", "app")
        root.etcdctl("user", "passwd", "app", "--interactive=false", input="a\n")
        equal(app.etcdctl("put", "app/a", "1"), "OK\n")
        assert "permission denied" in app.etcdctl("put", "b", "1", ok=False)
        with app.start_etcdctl("watch", "--prefix", "app/", "--rev=1") as watch:
            equal([watch.receive() for _ in range(3)], ["PUT", "app/a", "1"])
        lease = app.etcdctl("lease", "grant", 600).split()[1]
        assert "keepalived" in app.etcdctl("lease", "keep-alive", "--once", lease)
        equal(app.etcdctl("lock", "app/lock", "echo", "held"), "held\n")
        assert "permission denied" in app.etcdctl("lock", "other", "true", ok=False)
        with app.start_etcdctl("elect", "app/vote", "me") as leader:
            assert leader.receive().startswith("app/vote/")
        root.etcdctl("role", "grant-permission", "app", "--prefix", "read", "")
        equal(app.etcdctl("get", "--from-key", "b"), "")
        root.etcdctl("auth", "disable")
        equal(cluster.etcdctl("put", "b", "1"), "OK\n")


def test_enable_needs_tls_between_nodes():
    with Cluster(settings={"auth.hash_cost": 1}) as cluster:
        node = cluster[0]
        # etcd grants this role even if it does not exist.
        node.auth.UserAdd(name="root", password="r")
        node.auth.UserGrantRole(user="root", role="root")
        message = cluster.etcdctl("auth", "enable", ok=False)
        assert "tls.peers" in message and "kvstore-client auth" in message, message
        # While requests are only observed, clients can log in, and a wrong password does no harm.
        succeed(node, "PUT", "/auth", {"state": "observe"})
        assert node.auth.Authenticate(name="root", password="r").token
        assert not node.auth.AuthStatus().enabled
        equal(cluster.etcdctl("--user=root:wrong", "put", "a", "1"), "OK\n")


def test_python_client_and_gateway():
    with guarded(pki=Pki()) as node:  # this client sends its token only over TLS
        hashed = b"$2b$04$wRoEbWPz1OBkO46uqUVTZurqr7pYswnNK6bUTpx5iRCLB7pLSNsHC"  # of "a"
        node.root.auth.UserAdd(name="app", hashedPassword=base64.b64encode(hashed))
        role = node.user(may("read", "write", prefix="app/")).user
        node.root.auth.UserGrantRole(user="app", role=role)
        with etcd3.client("127.0.0.1", node.root.grpc_port, str(node.root.tls / "ca.crt"),
                          timeout=TIMEOUT, user="app", password="a") as client:
            events, cancel = client.watch("app/a")
            lease = client.lease(600)
            client.put("app/a", "1", lease)
            equal(next(events).value, b"1")
            cancel()
            equal(lease.refresh()[0].TTL, 600)
            with fails("PERMISSION_DENIED"):
                client.get("b")

        def post(path, body, token=None):
            headers = token and {"Authorization": token}
            status, text = node.anonymous.request("POST", "/v3/" + path, body, headers)
            return status, json.loads(text)
        token = post("auth/authenticate", {"name": "app", "password": "a"})[1]["token"]
        equal(post("kv/range", {"key": "YXBwL2E="}, token)[1]["count"], "1")
        succeed(node.anonymous, "POST", "/auth/logout", None, {"Authorization": "Bearer " + token})
        status, error = post("kv/range", {"key": "YXBwL2E="}, token)
        equal((status, error["message"]), (401, "etcdserver: invalid auth token"))


def test_locks_and_elections_wait():
    with guarded() as node:
        first, second = (node.user(may("read", "write", prefix="app/")) for _ in range(2))
        leases = [user.lease.LeaseGrant(TTL=600).ID for user in (first, second)]
        held = first.lock.Lock(name=b"app/lock", lease=leases[0])
        waiting = second.lock.Lock.future(name=b"app/lock", lease=leases[1])
        wait_for("the waiter", lambda: first.kv.Range(**prefix(b"app/lock/")).count == 2)
        first.lock.Unlock(key=held.key)
        waiting.result()
        leader = first.election.Campaign(name=b"app/vote", lease=leases[0], value=b"1").leader
        observed = second.election.Observe(name=b"app/vote")
        equal(next(observed).kv.value, b"1")
        first.election.Proclaim(leader=leader, value=b"2")
        equal(next(observed).kv.value, b"2")
        observed.cancel()


def test_watches_outlive_their_session():
    with guarded(settings={"auth.session_ms": 3000}) as node:
        def log_in(metadata=None):
            return node.anonymous.auth.Authenticate(name="root", password=ROOT_PASSWORD,
                                                    metadata=metadata).token

        def has_expired():
            return call(node.anonymous, "GET", "/auth", None, {"Authorization": token})[0] == 401

        token = log_in()
        session = [("token", token)]
        with Stream(node.anonymous.watch.Watch, session) as stream:
            stream.send(create_request={"key": b"a"})
            assert not stream.receive().canceled
            wait_for("the session to expire", has_expired)
            stream.send(progress_request={})
            equal(stream.receive().watch_id, -1)
            stream.send(create_request={"key": b"b"})
            equal(stream.receive().cancel_reason,
                  "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token")
            node.root.kv.Put(key=b"a")
            equal(len(stream.receive().events), 1)
            # A client sends its old token with the next login.
            assert log_in(session)
            succeed(node.root, "POST", "/auth/logout")
            with fails("UNAVAILABLE", "etcdserver: invalid auth token"):
                stream.receive()


def test_the_gateway_parses_a_large_body_only_for_a_user():
    malformed = '{"x":[' + "1," * 2000
    with guarded() as node:
        stranger = node.root.using(authorization="Bearer x")
        for path in "/v3/kv/txn", "/v3/watch", "/v3/lease/keepalive":
            for client, text in ((node.anonymous, b"user name is empty"),
                                 (stranger, b"invalid auth token"), (node.user(), b"incomplete")):
                response = client.request("POST", path, malformed)[1]
                assert text in response, (path, response)
        for attempt in range(8):  # the last ones exceed the limit on wrong passwords
            guesser = node.root.using(authorization=basic("ghost", f"guess{attempt}"))
            assert b"incomplete" not in guesser.request("POST", "/v3/kv/txn", malformed)[1]


def test_a_client_cannot_ask_for_an_extension():
    with guarded() as node:
        token = node.anonymous.auth.Authenticate(name="root", password=ROOT_PASSWORD).token
        for scheme in "Session", "sESSION ":
            client = node.root.using(authorization=f"{scheme} {token}")
            equal(call(client, "GET", "/auth")[1].get("error", {}).get("code"), "invalid_token")
            equal(client.request("GET", "/metrics")[0], 401)
            with fails("UNAUTHENTICATED"):
                client.stub("kvstore.v1.KvStore").Put(key=b"a")
        succeed(node.root, "PUT", "/auth", {"state": "off"})
        succeed(client, "PUT", "/kv/a", b"1")


def test_use_extends_a_token_on_all_members():
    with guarded(size=3, settings={"auth.session_ms": 4000}) as node:
        user = node.user(may("read", prefix="app/"), password="a").user
        used, idle = (node.anonymous.auth.Authenticate(name=user, password="a").token
                      for _ in range(2))
        session = [("token", used)]
        lease = node.anonymous.lease.LeaseGrant(TTL=600, metadata=session).ID

        def read(member, token):
            body = {"key": "YXBwL2E="}
            return member.request("POST", "/v3/kv/range", body, {"Authorization": token})[0]

        with Stream(node.anonymous.lease.LeaseKeepAlive, session) as stream:
            def renew():
                stream.send(ID=lease)
                equal(stream.receive().TTL, 600)

            with Load([renew]):
                # kvstore's own API neither extends a token nor honours an extension.
                wait_for("the first lifetime to end", lambda: call(
                    node.anonymous, "GET", "/auth", None, {"Authorization": idle})[0] == 401)
                equal([read(member, token) for token in (used, idle)
                       for member in node.cluster.nodes], [200] * 3 + [401] * 3)
                restarted = node.cluster.followers()[-1]
                restarted.restart()
                wait_for("the sessions to arrive", lambda: read(restarted, used) == 200)
            succeed(node.root, "PUT", f"/auth/users/{user}", {"password": "b"})
            equal([read(member, used) for member in node.cluster.nodes], [401] * 3)
            with fails("UNAUTHENTICATED", "etcdserver: invalid auth token"):
                renew()


def test_options_for_patroni():
    def post(path, body, token=None):
        status, text = node.anonymous.request("POST", "/v3/" + path, body,
                                              token and {"Authorization": token})
        return status, json.loads(text)

    with guarded() as node:
        equal([post(path, {})[0] for path in ("cluster/member/list", "lease/keepalive")], [400] * 2)
    with guarded(options={"open_member_list": True, "lease_refusals_in_body": True}) as node:
        for token, refusal in (None, "user name is empty"), ("old", "invalid auth token"):
            (member,) = post("cluster/member/list", {}, token)[1]["members"]
            equal(member["clientURLs"], [f"http://{node.root.address}"])
            status, body = post("lease/keepalive", {"ID": node.ownerless_lease}, token)
            equal((status, body["error"]["message"]), (200, "etcdserver: " + refusal))
        for path, body in (("cluster/member/list", {"linearizable": True}), ("maintenance/status", {}),
                           ("cluster/member/remove", {"ID": member["ID"]}), ("lease/leases", {})):
            equal(post(path, body)[1]["message"], "etcdserver: user name is empty")


def test_the_go_client_logs_in_again():
    with guarded() as node:
        user = node.user(may("read", "write", prefix="app/"), password="a")
        node.root.kv.Put(key=b"app/a", value=b"1")
        client = node.root.using(authorization=basic(user.user, "a"))
        with client.start_etcdctl("watch", "app/a", "--rev=1") as watch:
            equal([watch.receive() for _ in range(3)], ["PUT", "app/a", "1"])
            succeed(user, "POST", "/auth/logout")
            node.root.kv.Put(key=b"app/a", value=b"2")
            equal([watch.receive() for _ in range(3)], ["PUT", "app/a", "2"])
