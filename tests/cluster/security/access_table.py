"""The access rule of each HTTP route and gRPC method.  routes_test.py checks every row.

A row has the least that a client needs, a function that returns a valid request, and the verb that
the request runs.  The function receives the Scene of routes_test.py.  Permissions on keys are for
the prefix "k/".
"""
from typing import Callable, NamedTuple

from guarded import ROOT_PASSWORD
from harness import prefix

ANYONE = None
USER = frozenset()
READ, WRITE, GRANT, READ_ALL, MAINTAIN, MEMBERS, BACKUP, ROOT, LEASE_OWNER = (
    frozenset([name]) for name in
    "read write grant read-all maintain members backup root lease-owner".split())
LEASE_READER = frozenset(["lease-reader"])  # the owner, or the capability "backup"


class Row(NamedTuple):
    needs: frozenset | None
    request: Callable = lambda s: {}
    verb: str = ""
    result: str | int = "ok"  # with enough permissions


def at(path, body=None):
    return lambda s: {"path": path, "body": body}


def sends(body):
    return at(None, body)


PUT_OPERATION = {"op": "put", "key": "k/w", "text": "v"}
UNUSED_ADDRESS = "127.0.0.1:9"

# A request has a `path` below /api/v1 (by default that of the route) and a `body`.
PROBES = {
    "GET /health": Row(ANYONE, verb="health"),
    "GET /readyz": Row(ANYONE, at("/readyz?verbose")),
    "GET /readyz/{check}": Row(ANYONE, at("/readyz/leader")),
    "GET /livez": Row(ANYONE),
    "GET /livez/{check}": Row(ANYONE, at("/livez/process")),
    "GET /metrics": Row(USER),
}
API = {
    "GET /openapi.json": Row(ANYONE),
    "GET /stats": Row(USER),
    "GET /kv/{key}": Row(READ, at("/kv/k/planted-key")),
    "PUT /kv/{key}": Row(WRITE, at("/kv/k/w", "v"), "auth.check"),
    "DELETE /kv/{key}": Row(WRITE, lambda s: {"path": "/kv/" + s.key().decode()}),
    "GET /kv": Row(READ, at("/kv?prefix=k/")),
    "DELETE /kv": Row(WRITE, lambda s: {"path": "/kv?prefix=" + s.key().decode()}),
    "POST /txn": Row(WRITE, sends({"then": [PUT_OPERATION]})),
    # A user without the permission gets 207, with 403 for each operation.
    "POST /writes": Row(WRITE, sends({"operations": [PUT_OPERATION, PUT_OPERATION | {"key": "k/x"}]})),
    "POST /batch": Row(WRITE, sends({"operations": [PUT_OPERATION, PUT_OPERATION | {"key": "k/x"}]})),
    "GET /history": Row(READ, at("/history?prefix=k/")),
    "GET /watch": Row(READ, at("/watch?prefix=k/&from_revision=1&wait=1m")),

    "GET /ttl": Row(READ, at("/ttl?key=k/planted-key"), "ttl.get"),
    "POST /leases": Row(USER, sends({"ttl": "1h"}), "lease.grant"),
    "GET /leases": Row(USER, verb="lease.list"),
    "GET /leases/{id}": Row(LEASE_READER, lambda s: {"path": f"/leases/{s.lease()}"}, "lease.get"),
    "POST /leases/{id}/keepalive": Row(
        LEASE_OWNER, lambda s: {"path": f"/leases/{s.lease()}/keepalive"}, "lease.keepalive"),
    "DELETE /leases/{id}": Row(
        LEASE_OWNER, lambda s: {"path": f"/leases/{s.lease()}"}, "lease.revoke"),

    "GET /cluster/status": Row(USER, verb="cluster.status"),
    "GET /cluster/events": Row(USER, verb="event.list"),
    "GET /cluster/stats/{name}": Row(USER, at("/cluster/stats/node1"), "stats.get"),
    "POST /cluster/nodes": Row(
        MEMBERS, at("/cluster/nodes?timeout=1s", {"node_id": "new", "address": UNUSED_ADDRESS}),
        "cluster.add"),
    "DELETE /cluster/nodes/{name}": Row(
        MEMBERS, lambda s: {"path": "/cluster/nodes/" + s.pending_member()["node_id"]},
        "cluster.remove"),
    "POST /cluster/leader": Row(MAINTAIN, sends({"node_id": "node1"}), "cluster.transfer"),

    "GET /keyspaces": Row(USER, verb="keyspace.list"),
    "POST /keyspaces": Row(ROOT, sends({"name": "new"}), "keyspace.create"),
    "GET /keyspaces/{name}": Row(USER, at("/keyspaces/default"), "keyspace.get"),
    "PUT /keyspaces/{name}": Row(
        ROOT, lambda s: {"path": "/keyspaces/" + s.keyspace(), "body": {"keys_max": 1}},
        "keyspace.update"),
    "DELETE /keyspaces/{name}": Row(
        ROOT, lambda s: {"path": "/keyspaces/" + s.keyspace()}, "keyspace.delete"),
    # A single node has nowhere to move a replica to.
    "POST /cluster/move": Row(
        MEMBERS, lambda s: {"body": {"name": s.keyspace(), "from": "node1"}}, "keyspace.move", 409),
    "POST /cluster/recover-keyspace": Row(ROOT, sends({"name": "none"}), "keyspace.recover", 404),
    "POST /cluster/rebuild": Row(MEMBERS, sends({"node_id": "node1"}), "cluster.rebuild"),
    "POST /cluster/recover": Row(ROOT, sends({"dry_run": True}), "cluster.recover", 409),
    "POST /cluster/rebalance": Row(MEMBERS, verb="keyspace.rebalance"),
    "POST /cluster/drain": Row(MEMBERS, sends({"node_id": "node1", "undo": True}), "cluster.drain"),
    "POST /cluster/replace": Row(
        MEMBERS, sends({"old": "node1", "new": "unknown"}), "cluster.replace", 404),

    "GET /cluster/top": Row(MAINTAIN, verb="load.top"),
    "GET /admin/hash": Row(MAINTAIN, verb="admin.hash"),
    "POST /admin/compact": Row(MAINTAIN, sends({"revision": 2}), "admin.compact"),
    "POST /admin/bump-revision": Row(MAINTAIN, sends({"revision": 9000}), "admin.bump-revision"),
    "POST /admin/raise-level": Row(ROOT, verb="admin.raise-level"),
    "POST /admin/snapshot": Row(MAINTAIN, verb="admin.snapshot"),
    "GET /admin/snapshot": Row(BACKUP),

    "GET /namespaces": Row(BACKUP, verb="namespace.list"),
    "GET /namespaces/{prefix}": Row(ROOT, lambda s: {"path": s.namespace()}, "namespace.get"),
    "PUT /namespaces/{prefix}": Row(ROOT, at("/namespaces/new", {"keys_max": 1}), "namespace.put"),
    "DELETE /namespaces/{prefix}": Row(ROOT, lambda s: {"path": s.namespace()}, "namespace.delete"),

    "GET /mirror": Row(USER, verb="mirror.status"),
    "POST /mirror/feed": Row(BACKUP, lambda s: {"body": {"from": s.feed_head()}}, "mirror.feed"),
    "POST /mirror/value": Row(BACKUP, sends({"key_base64": "ay9wbGFudGVkLWtleQ=="}), "mirror.value"),
    "POST /mirror/digest": Row(BACKUP, sends({"revision": 0}), "mirror.digest"),
    "POST /mirror/upload": Row(ROOT, sends({"upload_id": 1}), "mirror.upload"),
    # With another version, the node stays a primary.
    **{f"POST /mirror/{step}": Row(ROOT, sends({"version": 9}), f"mirror.{step}", 409)
       for step in ("follow", "install", "apply", "report", "demote", "promote")},
    "POST /mirror/keyspace": Row(ROOT, sends({"version": 9, "name": "none"}), "keyspace.follow", 409),

    "GET /auth": Row(USER, verb="auth.status"),
    "PUT /auth": Row(ROOT, sends({"state": "off"}), "auth.set"),
    "POST /auth/login": Row(ANYONE, sends({"user": "root", "password": ROOT_PASSWORD}), "auth.login"),
    "POST /auth/unify": Row(ROOT, sends({"dry_run": True}), "auth.unify"),
    "POST /auth/logout": Row(USER, verb="auth.logout"),
    "POST /auth/ticket": Row(BACKUP, verb="auth.ticket"),
    # Users may also read their own record and roles, and manage their own password and keys.
    "GET /auth/users": Row(ROOT, verb="auth.user.list"),
    "GET /auth/users/{name}": Row(ROOT, at("/auth/users/other"), "auth.user.get"),
    "PUT /auth/users/{name}": Row(ROOT, at("/auth/users/other", {"password": "new"}), "auth.user.put"),
    "DELETE /auth/users/{name}": Row(
        ROOT, lambda s: {"path": "/auth/users/" + s.account()}, "auth.user.delete"),
    "PUT /auth/users/{name}/roles/{role}": Row(
        ROOT, lambda s: {"path": f"/auth/users/{s.account()}/roles/root"}, "auth.user.grant"),
    "DELETE /auth/users/{name}/roles/{role}": Row(
        ROOT, lambda s: {"path": "/auth/users/{0}/roles/{0}".format(s.account())}, "auth.user.revoke"),
    "GET /auth/roles": Row(ROOT, verb="auth.role.list"),
    "GET /auth/roles/{name}": Row(ROOT, at("/auth/roles/planted-role"), "auth.role.get"),
    "PUT /auth/roles/{name}": Row(ROOT, at("/auth/roles/new", {}), "auth.role.put"),
    "DELETE /auth/roles/{name}": Row(
        ROOT, lambda s: {"path": "/auth/roles/" + s.account()}, "auth.role.delete"),
    "POST /auth/roles/{name}/permissions": Row(
        GRANT, lambda s: {"path": f"/auth/roles/{s.account()}/permissions",
                          "body": {"prefix": "k/", "access": ["read"]}}, "auth.role.grant"),
    "DELETE /auth/roles/{name}/permissions": Row(
        GRANT, lambda s: {"path": f"/auth/roles/{s.account()}/permissions?key=k/granted"},
        "auth.role.revoke"),
    "GET /auth/keys": Row(ROOT, at("/auth/keys?user=other"), "auth.key.list"),
    "POST /auth/keys": Row(ROOT, sends({"user": "other"}), "auth.key.create"),
    "DELETE /auth/keys/{id}": Row(
        ROOT, lambda s: {"path": f"/auth/keys/{s.service_key()}"}, "auth.key.delete"),
}
HTTP = PROBES | {name.replace(" ", " /api/v1"): row for name, row in (PROBES | API).items()}

# The paths that the gRPC port serves over HTTP, apart from those of its methods.
GATEWAY_PROBES = {"/version": ANYONE, "/health": ANYONE, "/livez": ANYONE, "/readyz": ANYONE,
                  "/metrics": USER}


def fields(**request):
    return lambda s: request


def service(name, **rows):
    return {f"{name}/{method}": row for method, row in rows.items()}


KEY, KEYS = b"k/planted-key", {"prefix": b"k/"}
NATIVE_PUT = {"op": "PUT", "range": {"key": b"k/w"}, "value": b"v"}

# A request is the fields of its message.
GRPC = service(
    "etcdserverpb.KV",
    Range=Row(READ, fields(**prefix(b"k/"))),
    RangeStream=Row(READ, fields(**prefix(b"k/"))),
    Put=Row(WRITE, fields(key=b"k/w")),
    DeleteRange=Row(WRITE, lambda s: prefix(s.key())),
    Txn=Row(WRITE, fields(success=[{"request_put": {"key": b"k/w"}}])),
    Compact=Row(MAINTAIN, fields(revision=2)),
) | service(
    "etcdserverpb.Watch",
    Watch=Row(READ, fields(create_request=prefix(b"k/") | {"start_revision": 2})),
) | service(
    "etcdserverpb.Lease",
    LeaseGrant=Row(USER, fields(TTL=3600)),
    LeaseRevoke=Row(LEASE_OWNER, lambda s: {"ID": s.lease()}),
    LeaseKeepAlive=Row(LEASE_OWNER, lambda s: {"ID": s.lease()}),
    LeaseTimeToLive=Row(LEASE_READER, lambda s: {"ID": s.lease(), "keys": True}),
    LeaseLeases=Row(USER),
) | service(
    "v3lockpb.Lock",
    Lock=Row(READ | WRITE, lambda s: {"name": b"k/lock", "lease": s.ownerless_lease}),
    Unlock=Row(WRITE, lambda s: {"key": s.key()}),
) | service(
    "v3electionpb.Election",
    Campaign=Row(READ | WRITE, lambda s: {"name": b"k/vote", "lease": s.ownerless_lease}),
    Proclaim=Row(READ | WRITE, lambda s: {"leader": s.elected(), "value": b"v"}),
    Resign=Row(READ | WRITE, lambda s: {"leader": s.elected()}),
    Leader=Row(READ, lambda s: {"name": s.elected().name}),
    Observe=Row(READ, lambda s: {"name": s.elected().name}),
) | service(
    "etcdserverpb.Maintenance",
    Status=Row(USER),
    Hash=Row(READ_ALL),
    HashKV=Row(READ_ALL),
    Snapshot=Row(BACKUP),
    MoveLeader=Row(MAINTAIN, lambda s: {"targetID": s.root.maintenance.Status().leader}),
    # These three requests change nothing.
    Alarm=Row(USER),
    Defragment=Row(USER),
    Downgrade=Row(USER, result="UNIMPLEMENTED"),
) | service(
    "etcdserverpb.Auth",
    AuthEnable=Row(ROOT),
    AuthDisable=Row(ROOT),
    AuthStatus=Row(USER),
    Authenticate=Row(ANYONE, fields(name="root", password=ROOT_PASSWORD)),
    UserAdd=Row(ROOT, fields(name="new", password="new")),
    UserGet=Row(ROOT, fields(name="other")),
    UserList=Row(ROOT),
    UserDelete=Row(ROOT, lambda s: {"name": s.account()}),
    UserChangePassword=Row(ROOT, fields(name="other", password="new")),
    UserGrantRole=Row(ROOT, lambda s: {"user": s.account(), "role": "root"}),
    UserRevokeRole=Row(ROOT, lambda s: dict.fromkeys(["name", "role"], s.account())),
    RoleAdd=Row(ROOT, fields(name="new")),
    RoleGet=Row(ROOT, fields(role="planted-role")),
    RoleList=Row(ROOT),
    RoleDelete=Row(ROOT, lambda s: {"role": s.account()}),
    RoleGrantPermission=Row(GRANT, lambda s: {"name": s.account(), "perm": prefix(b"k/")}),
    RoleRevokePermission=Row(GRANT, lambda s: {"role": s.account(), "key": b"k/granted"}),
) | service(
    "etcdserverpb.Cluster",
    MemberList=Row(USER),
    MemberAdd=Row(MEMBERS, fields(peerURLs=["http://" + UNUSED_ADDRESS])),
    MemberRemove=Row(MEMBERS, lambda s: {"ID": int(s.pending_member()["id"], 16)}),
    MemberUpdate=Row(MEMBERS, lambda s: {"ID": s.learner(), "peerURLs": ["http://" + UNUSED_ADDRESS]},
                     "cluster.moved"),
    MemberPromote=Row(MEMBERS, lambda s: {"ID": s.learner()}),
) | service(
    "kvstore.v1.KvStore",
    Put=Row(WRITE, fields(key=b"k/w")),
    Upload=Row(WRITE, fields(key=b"k/w", value=b"v", value_bytes=1)),
    Get=Row(READ, fields(key=KEY)),
    Download=Row(READ, fields(key=KEY)),
    Delete=Row(WRITE, lambda s: {"key": s.key()}),
    DeleteRange=Row(WRITE, lambda s: {"range": {"prefix": s.key()}}),
    List=Row(READ, fields(range=KEYS)),
    Export=Row(READ, fields(range=KEYS)),
    Txn=Row(WRITE, fields(then_ops=[NATIVE_PUT])),
    # A user without the permission gets an error for each operation.
    Batch=Row(WRITE, fields(operations=[NATIVE_PUT])),
    Watch=Row(READ, fields(range=KEYS, from_revision=2)),
    History=Row(READ, fields(range=KEYS)),
    GrantLease=Row(USER, fields(ttl_ms=3_600_000)),
    KeepAlive=Row(LEASE_OWNER, lambda s: {"id": s.lease()}),
    GetLease=Row(LEASE_READER, lambda s: {"id": s.lease()}),
    RevokeLease=Row(LEASE_OWNER, lambda s: {"id": s.lease()}),
    ListLeases=Row(USER),
    ClusterStatus=Row(USER),
    AddNode=Row(MEMBERS, fields(header={"timeout_ms": 1000}, node_id="new", address=UNUSED_ADDRESS)),
    RemoveNode=Row(MEMBERS, lambda s: {"node_id": s.pending_member()["node_id"]}),
    TransferLeader=Row(MAINTAIN, fields(node_id="node1")),
    CreateKeyspace=Row(ROOT, fields(name="new")),
    UpdateKeyspace=Row(ROOT, lambda s: {"name": s.keyspace(), "keys_max": 1}),
    DeleteEmptyKeyspace=Row(ROOT, lambda s: {"name": s.keyspace()}),
    DeleteKeyspace=Row(ROOT, lambda s: {"name": s.keyspace()}),
    GetKeyspace=Row(USER, fields(name="default")),
    ListKeyspaces=Row(USER),
    MoveReplica=Row(MEMBERS, lambda s: {"name": s.keyspace(), "from": "node1"},
                    result="FAILED_PRECONDITION"),
    RecoverKeyspace=Row(ROOT, fields(name="none"), result="NOT_FOUND"),
    RebuildNode=Row(MEMBERS, fields(node_id="node1")),
    RecoverCluster=Row(ROOT, fields(dry_run=True), result="FAILED_PRECONDITION"),
    Rebalance=Row(MEMBERS),
    DrainNode=Row(MEMBERS, fields(node_id="node1", undo=True)),
    ReplaceNode=Row(MEMBERS, fields(old="node1", new="unknown"), result="NOT_FOUND"),
    Health=Row(ANYONE),
    Metrics=Row(USER),
    Compact=Row(MAINTAIN, fields(revision=2)),
    BumpRevision=Row(MAINTAIN, fields(revision=9000)),
    Hash=Row(MAINTAIN),
    Top=Row(MAINTAIN),
    TakeSnapshot=Row(MAINTAIN),
    SaveSnapshot=Row(BACKUP),
    Login=Row(ANYONE, fields(user="root", password=ROOT_PASSWORD)),
) | service(
    "grpc.health.v1.Health",
    Check=Row(ANYONE),
    Watch=Row(ANYONE),
) | service(
    # It describes only the files in proto/.
    "grpc.reflection.v1.ServerReflection",
    ServerReflectionInfo=Row(ANYONE, fields(list_services="*")),
)

ALARM_CHANGES = [Row(MAINTAIN, fields(action="ACTIVATE", alarm="NOSPACE"), "alarm.raise"),
                 Row(MAINTAIN, fields(action="DEACTIVATE", alarm="NOSPACE"), "alarm.clear")]
