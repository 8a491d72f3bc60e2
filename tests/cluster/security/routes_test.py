"""Goal: every route, gRPC method and verb has an access rule, and the server enforces it.

Method: the served OpenAPI document, the protobuf descriptors, the gateway's routes and VERBS.md are
compared with access_table.py.  Each row's request is then sent:
* without a user, with a forged token, and with root's credentials of another keyspace, which must be
  unauthenticated;
* by a user without permissions and by users who have all but one needed, which must be denied;
* by a user who has only what the row names, which must succeed.
Refused requests must neither change the state nor return planted data.
"""
import base64
import contextlib
import json
import re

import grpc
from google.protobuf import json_format

import access_table as table
from guarded import ACCESS, CAPABILITIES, ROOT_PASSWORD, guarded, may, succeed
from harness import Cluster, Receiver, equal, pb, wait_for
from harness.protocol import ROOT, methods

UNAUTHENTICATED, DENIED = "unauthenticated", "denied"
EVERYTHING = frozenset([*ACCESS, *CAPABILITIES, "read-all"])
# Refusals may repeat the request, so no request names these.
PLANTED = [b"k/planted-name", b"planted value", b"planted-user", b"planted label", b"k/planted-range"]
GATEWAY = ROOT / "plugins/api-grpc/gateway"
GATEWAY_ROUTES = dict(
    re.findall(r'\{"([\w/-]+)", "/([\w./]+)"\}', (GATEWAY / "routes.cpp").read_text()))


class Scene:
    """Planted data, users, and new objects for the requests of the table."""

    def __init__(self, node):
        self._node, self._users, self.root = node, {}, node.root
        self.ownerless_lease = node.ownerless_lease
        self.forged = self.root.using(authorization=self.root.authorization[:-4] + "AAAA")
        for key in (b"k/planted-key", b"k/planted-name"):
            self.root.kv.Put(key=key, value=b"planted value")
        succeed(self.root, "PUT", "/auth/roles/planted-role",
                {"permissions": [may("read", key="k/planted-range")]})
        for name in ("planted-user", "other"):
            succeed(self.root, "PUT", "/auth/users/" + name, {"roles": ["planted-role"]})
        self.service_key()
        self._owner = node.user()
        self.foreign = foreign_clients(self.root, "/keyspaces/" + self.keyspace())

    def user(self, needs):
        """Returns a client that has exactly these permissions."""
        if needs in (table.ROOT, table.LEASE_OWNER, table.LEASE_READER):
            return self.root if needs == table.ROOT else self._owner
        if needs not in self._users:
            access = needs & set(ACCESS)
            permissions = [may(*access, prefix="k/")] if access else []
            permissions += [may("read", all=True)] * ("read-all" in needs)
            self._users[needs] = self._node.user(*permissions,
                                                 capabilities=list(needs & set(CAPABILITIES)))
        return self._users[needs]

    def key(self):
        key = f"k/{self._node.new_name()}/".encode()
        self.root.kv.Put(key=key, value=b"planted value")
        return key

    def lease(self):
        lease = self._owner.lease.LeaseGrant(TTL=3600).ID
        self.root.kv.Put(key=b"k/planted-name", value=b"planted value", lease=lease)
        return lease

    def elected(self):
        return self.root.election.Campaign(name=self.key() + b"vote", value=b"planted value",
                                           lease=self.ownerless_lease).leader

    def account(self):
        """Returns the name of a new user and of its role."""
        return self._node.user(may("read", key="k/granted")).user

    def service_key(self):
        key = {"user": "other", "label": "planted label"}
        return succeed(self.root, "POST", "/auth/keys", key)["id"]

    def namespace(self):
        """Returns the path of a namespace."""
        succeed(self.root, "PUT", "/namespaces/planted-prefix", {})
        return "/namespaces/planted-prefix"

    def keyspace(self):
        return succeed(self.root, "POST", "/keyspaces", {"name": self._node.new_name()})["name"]

    def feed_head(self):
        return succeed(self.root, "GET", "/mirror")["head"]

    def pending_member(self):
        self.root.cluster.MemberAdd(peerURLs=["http://" + table.UNUSED_ADDRESS])
        return self._other_members()[0]

    def learner(self):
        node = self._node.cluster.add_node(admit=False)
        added = self.root.cluster.MemberAdd(peerURLs=["http://" + node.raft_address], isLearner=True)
        wait_for("the learner", lambda: [
            member for member in self._other_members()
            if member["role"] == "learner" and member["healthy"] and member["state"] == "replicate"])
        return added.member.ID

    def _other_members(self):
        return [member for member in self.root.status()["members"] if not member["is_leader"]]

    def _remove(self, member):
        return self.root.http("DELETE", f"/api/v1/cluster/nodes/{member['node_id']}?force")[0] == 200

    def restore(self):
        """Undoes the effects of a request that would disturb later ones."""
        self._node.turn_on()
        for member in self._other_members():
            wait_for("a removal", lambda: self._remove(member))
        for node in self._node.cluster.running()[1:]:
            node.kill()

    def check(self, name, row, send):
        """`send(client, request)` returns the kind of result and the bytes of the response."""
        request = row.request(self)
        attempts = []
        if row.needs is not table.ANYONE:
            attempts += [(client, UNAUTHENTICATED)
                         for client in (self._node.anonymous, self.forged, *self.foreign)]
        if row.needs:
            attempts.append((self.user(table.USER), DENIED))
        for need in row.needs or ():
            lacks = {"read": {"read", "read-all"}, "lease-reader": {"backup"}}.get(need, {need})
            attempts.append((self.user(EVERYTHING - lacks), DENIED))
        before = self._node.state()
        for number, (client, expected) in enumerate(attempts):
            result, response = send(client, request)
            assert result == expected, (name, number, result, response)
            check_nothing_disclosed(name, response)
        equal((name, self._node.state()), (name, before))

        client = self._node.anonymous if row.needs is table.ANYONE else self.user(row.needs)
        result, response = send(client, request)
        assert result == row.result, (name, result, response)
        if not row.needs:
            check_nothing_disclosed(name, response)
        self.restore()


def foreign_clients(node, base):
    """Returns clients with a token and with a service key of the local root in the keyspace below `base`."""
    login = {"user": "root", "password": "not " + ROOT_PASSWORD}
    succeed(node, "PUT", base + "/auth/users/root", {"password": login["password"]})
    token = succeed(node.using(authorization=None), "POST", base + "/auth/login", login)["token"]
    session = node.using(authorization="Bearer " + token)
    key = succeed(session, "POST", base + "/auth/keys", {})["key"]
    return [session, node.using(authorization="Bearer " + key)]


def check_nothing_disclosed(name, response):
    for secret in PLANTED:
        assert secret not in response and base64.b64encode(secret) not in response, (name, response)


@contextlib.contextmanager
def scene():
    with guarded(settings={"raft.election_timeout_ms": 3000}) as node:
        yield Scene(node)


def kind_of_status(status):
    return "ok" if status in (200, 202) else {401: UNAUTHENTICATED, 403: DENIED}.get(status, status)


def kind_of_etcd_error(code, text):
    if (code, text) == ("INVALID_ARGUMENT", "etcdserver: user name is empty"):
        return UNAUTHENTICATED
    return {"UNAUTHENTICATED": UNAUTHENTICATED, "PERMISSION_DENIED": DENIED}.get(code, code)


def kind_of_message(message):
    """Watches and batches report refusals inside a response."""
    if getattr(message, "canceled", False):
        code, text = re.fullmatch("rpc error: code = (.*) desc = (.*)", message.cancel_reason).groups()
        return kind_of_etcd_error(re.sub(r"\B([A-Z])", r"_\1", code).upper(), text)
    if message.DESCRIPTOR.name == "BatchResponse":
        return kind_of_status(message.results[0].error.http_status or 200)
    return "ok"


def http_sender(name):
    method, route = name.split()
    base = "/api/v1" if route.startswith("/api/v1") else ""

    def send(client, request):
        path = base + request["path"] if request.get("path") else route
        status, body = client.http(method, path, request.get("body"))
        if status == 207:
            status, = {result["status"] for result in json.loads(body)["results"]}
            assert status != 401, "the whole batch must fail"
        return kind_of_status(status), body
    return send


def stub_method(client, name):
    service, _, method = name.partition("/")
    return getattr(client.stub(service), method)


def grpc_sender(name):
    shape = methods()[name]

    def send(client, request):
        method = stub_method(client, name)
        message = method.request(**request)
        try:
            response = method(iter([message]) if shape.client_streaming else message)
            if shape.server_streaming:
                stream, response = response, Receiver(response).receive()
                stream.cancel()
        except grpc.RpcError as error:
            text = repr((error.details(), error.trailing_metadata()))
            return kind_of_etcd_error(error.code().name, error.details()), text.encode()
        return kind_of_message(response), response.SerializeToString()
    return send


def gateway_sender(path, name):
    codes = {code.value[0]: code.name for code in grpc.StatusCode}

    def send(client, request):
        body = json_format.MessageToJson(stub_method(client, name).request(**request))
        headers = {"Authorization": client.authorization} if client.authorization else {}
        with contextlib.closing(client.connect()) as connection:
            connection.request("POST", "/v3/" + path, body, headers)
            line = connection.getresponse().readline()
        document = json.loads(line)
        if error := document.get("error"):
            error = error if isinstance(error, dict) else document
            code = codes[error.get("grpc_code") or error["code"]]
            return kind_of_etcd_error(code, error["message"]), line
        if name.endswith("/Watch"):
            return kind_of_message(json_format.ParseDict(document["result"], pb.WatchResponse())), line
        return "ok", line
    return send


def test_the_table_is_complete():
    with Cluster() as cluster:
        paths = succeed(cluster[0], "GET", "/openapi.json")["paths"]
    operations = {f"{method.upper()} {path}": operation for path, item in paths.items()
                  for method, operation in item.items() if method != "parameters"}
    equal(operations.keys() ^ table.HTTP.keys(), set())
    for name, operation in operations.items():
        is_open = table.HTTP[name].needs is table.ANYONE
        equal((name, operation.get("security") == []), (name, is_open))
        assert is_open or {"401", "403"} <= operation["responses"].keys(), name

    equal(methods().keys() ^ table.GRPC.keys(), set())
    equal({*GATEWAY_ROUTES.values(), "etcdserverpb.KV/RangeStream"},  # it has no route in etcd
          {name for name in table.GRPC if name.startswith(("etcdserverpb.", "v3"))})
    equal(set(re.findall(r'path == "(/\w+)"', (GATEWAY / "probes.cpp").read_text())),
          table.GATEWAY_PROBES.keys())

    tables = re.findall(r"^\| verb \|.*\n((?:\|.*\n)+)", (ROOT / "core/abi/VERBS.md").read_text(), re.M)
    verbs = {verb for rows in tables for row in rows.splitlines()
             for verb in re.findall(r"`([\w.-]+)`", row.split("|")[1])}
    rows = [*(table.HTTP | table.GRPC).values(), *table.ALARM_CHANGES]
    equal(verbs ^ {row.verb for row in rows if row.verb}, set())


def test_http():
    with scene() as s:
        for name, row in table.HTTP.items():
            s.check(name, row, http_sender(name))


def test_http_in_a_keyspace():
    """Each keyspace numbers its users from 1, so its root has the same number in both."""
    with scene() as s:
        base = "/keyspaces/" + s.keyspace()
        own = foreign_clients(s.root, base)[0]
        clients = [(client, UNAUTHENTICATED) for client in (s.root.using(authorization=None), *s.foreign)]
        clients.append((s.user(EVERYTHING), DENIED))  # its role applies only to `default`
        before = succeed(own, "GET", base + "/auth"), succeed(own, "GET", base + "/kv")
        for name, row in (table.PROBES | table.API).items():
            if row.needs is table.ANYONE or name == "GET /stats":  # only `default` has the latter
                continue
            method, route = name.split()
            request = row.request(s)
            request["path"] = base + (request.get("path") or route)
            for client, expected in clients:
                result, response = http_sender(f"{method} /api/v1")(client, request)
                assert result == expected, (name, result, response)
            s.restore()
        equal((succeed(own, "GET", base + "/auth"), succeed(own, "GET", base + "/kv")), before)


def test_grpc():
    with scene() as s:
        for name, row in table.GRPC.items():
            s.check(name, row, grpc_sender(name))
        for row in table.ALARM_CHANGES:
            s.check(row.verb, row, grpc_sender("etcdserverpb.Maintenance/Alarm"))


def test_gateway():
    with scene() as s:
        for path, name in GATEWAY_ROUTES.items():
            s.check(path, table.GRPC[name], gateway_sender(path, name))
        for path, needs in table.GATEWAY_PROBES.items():
            def send(client, _):
                status, body = client.request("GET", path)
                return kind_of_status(status), body
            s.check(path, table.Row(needs), send)
