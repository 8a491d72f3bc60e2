"""Clusters with keyspaces."""
import base64
import secrets

from .api import ok, request
from .checks import wait_for
from .clusters import Cluster
from .environment import TIMEOUT
from .processes import free_port
from .programs import client
from .protocol import make_channel, make_stub
from .servers import basic


def create(node, name, **settings):
    created = ok(node, "POST", f"/keyspaces?timeout={TIMEOUT}s", {"name": name, **settings})
    wait_for(f"{name} to be ok", lambda: ok(node, "GET", "/keyspaces/" + name)["status"] == "ok")
    return created


def secure_alone(node, keyspace, password):
    """Makes a keyspace of an open cluster separate.  Returns the node with the login of its root."""
    base, root = f"/keyspaces/{keyspace}/auth", node.using(authorization=basic("root", password))
    ok(node, "PUT", base + "/roles/root", {})
    ok(node, "PUT", base + "/users/root", {"roles": ["root"], "password": password})
    ok(root, "PUT", base, {"state": "on", "force": True})
    return root


def await_plan(node, *lost):
    body = {"lost": [one.name for one in lost], "dry_run": True}
    return wait_for("the plan", lambda: request(node, "POST", "/cluster/recover", body)[2].get("survivors"))


def encrypted_node(size=1):
    cluster = Cluster(size, settings={"auth.hash_cost": 1})
    key = cluster.dir / "master.key"
    key.write_bytes(base64.b64encode(secrets.token_bytes(32)))
    key.chmod(0o600)
    for node in cluster.nodes:
        node.settings["encryption.key"] = f"file:{key}"
    return cluster


def add_host(cluster):
    node = cluster.make_node("--peers", ",".join(one.raft_address for one in cluster.running()))
    if key := cluster[0].settings.get("encryption.key"):
        node.settings["encryption.key"] = key
    node.start()
    client(cluster[0], "member", "add", node.name, node.raft_address, "--host-only")
    node.wait_ready()
    return node


def nodes_of(node, name):
    return sorted(replica["node_id"] for replica in ok(node, "GET", "/keyspaces/" + name)["replicas"])


def folders(node):
    """Returns the names of the keyspaces that have files on the node."""
    return sorted(folder.name.partition(".")[0] for folder in node.data_dir.glob("replicas/*"))


def await_agreement(node, name):
    """`node` must host the keyspace."""
    def compare():
        status, _, result = request(node, "GET", f"/keyspaces/{name}/admin/hash")
        return status == 200 and result["complete"] and result
    result = wait_for(f"the hashes of {name}", compare)
    assert result["agree"] is not False, result


def with_listeners(size, keyspace, **arguments):
    """Returns a cluster whose nodes also have `own_http` and `own_grpc`, ports for the keyspace."""
    cluster = Cluster(size, options={"max_connections": 1000}, **arguments)
    for node in cluster.nodes:
        node.own_http, node.own_grpc = free_port(), free_port()
        node.settings["apis"] = [
            {"name": name, "plugin": plugin, "listen": f"127.0.0.1:{port}", "keyspace": served}
            for name, plugin, port, served in [
                ("http", "api-http", node.http_port, "default"),
                ("grpc", "api-grpc", node.grpc_port, "default"),
                ("own-http", "api-http", node.own_http, keyspace),
                ("own-grpc", "api-grpc", node.own_grpc, keyspace)]]
    return cluster


def own_stub(node, service):
    return make_stub(make_channel(f"127.0.0.1:{node.own_grpc}"), service, TIMEOUT, [])
