"""Clusters with keyspaces, and requests to them."""
import base64
import contextlib
import json
import os
import secrets
import shutil
import subprocess
from pathlib import Path

from backup.agent import with_small_disks
from harness import BUILD, MIB, TIMEOUT, Cluster, basic, free_port, wait_for
from harness.protocol import make_channel, make_stub

REPAIRS = {"integrity.mode": "repair", "integrity.interval_ms": 1000}


def request(node, method, path, body=None, headers=None, port=None):
    """Returns the status, the headers and the decoded body of a request below /api/v1."""
    headers = dict(headers or {})
    if isinstance(body, dict):
        body, headers["Content-Type"] = json.dumps(body), "application/json"
    if node.authorization:
        headers["Authorization"] = node.authorization
    with contextlib.closing(node.connect(port or node.http_port)) as connection:
        connection.request(method, "/api/v1" + path, body, headers)
        response = connection.getresponse()
        text = response.read()
    is_json = response.headers["Content-Type"] == "application/json"
    return response.status, response.headers, json.loads(text) if is_json else text


def ok(node, *arguments, **named):
    status, _, body = request(node, *arguments, **named)
    assert status < 300, (arguments, status, body)
    return body


def refusal(node, *arguments, **named):
    """Returns the status and the code of an error."""
    status, _, body = request(node, *arguments, **named)
    assert status >= 400, (arguments, status, body)
    return status, body["error"]["code"]


def create(node, name, **settings):
    created = ok(node, "POST", f"/keyspaces?timeout={TIMEOUT}s", {"name": name, **settings})
    wait_for(f"{name} to be ok", lambda: ok(node, "GET", "/keyspaces/" + name)["status"] == "ok")
    return created


def run_client(node, *arguments, code=0, port=None, others=()):
    """Runs kvstore-client against `node`, then `others`."""
    ports = [port or node.http_port, *(other.http_port for other in others)]
    done = subprocess.run(
        [BUILD / "bin/kvstore-client", "--server=" + ",".join(f"127.0.0.1:{one}" for one in ports),
         f"--timeout={TIMEOUT}s", *map(str, arguments)],
        capture_output=True, text=True, timeout=4 * TIMEOUT, check=False)
    assert done.returncode == code, done
    return done


def client(*arguments, **named):
    """Returns the stdout of run_client(), or its stderr if it must fail."""
    done = run_client(*arguments, **named)
    return done.stderr if done.returncode else done.stdout


def run_server(node, *flags, code):
    """Runs the node until it exits.  Returns its messages."""
    done = subprocess.run([*map(str, node.command()), *flags], capture_output=True, text=True,
                          timeout=TIMEOUT, check=False)
    assert done.returncode == code, done
    return done.stderr


def refused_start(node):
    return run_server(node, code=1)


def await_plan(node, *lost):
    body = {"lost": [one.name for one in lost], "dry_run": True}
    return wait_for("the plan", lambda: request(node, "POST", "/cluster/recover", body)[2].get("survivors"))


def salvage(node, file, name, *flags, code=0):
    return run_server(node, "--salvage", file, "--salvage-keyspace", name, *flags, code=code)


def turn_auth_on(cluster):
    ok(cluster[0], "PUT", "/auth/roles/root", {})
    ok(cluster[0], "PUT", "/auth/users/root", {"roles": ["root"], "password": "secret"})
    cluster.use(authorization=basic("root", "secret"))
    ok(cluster[0], "PUT", "/auth", {"state": "on", "force": True})


def encrypted_node(size=1):
    cluster = Cluster(size, settings={"auth.hash_cost": 1})
    key = cluster.dir / "master.key"
    key.write_bytes(base64.b64encode(secrets.token_bytes(32)))
    key.chmod(0o600)
    for node in cluster.nodes:
        node.settings["encryption.key"] = f"file:{key}"
    return cluster


def use_small_disk(node):
    command = node.command
    node.command = lambda: [*with_small_disks("1g,mode=700", node.data_dir), *command()]


def small_disk(node):
    return Path(f"/proc/{node.process.pid}/root{node.data_dir}")


def fill_small_disk(node, free_mib):
    """Returns the file that takes the rest of the space."""
    filler = small_disk(node) / f"filler{free_mib}"
    with open(filler, "w") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(filler).free - free_mib * MIB)
    return filler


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
