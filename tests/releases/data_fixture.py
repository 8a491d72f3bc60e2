"""Unpacks the files that a release wrote, and compares a node with their expected contents."""
import base64
import contextlib
import hashlib
import json
import shutil
import subprocess
import tarfile
import tempfile
from pathlib import Path
from urllib.parse import quote

from harness import BUILD, TIMEOUT, Node, basic, equal, wait_for
from routes.api import bytes_of, call, encode, ok

FIXTURES = Path(__file__).parent / "fixtures"
SERVER, CLIENT = BUILD / "bin/kvstore-server", BUILD / "bin/kvstore-client"


def names(pattern):
    found = sorted(str(path.relative_to(FIXTURES)) for path in FIXTURES.glob(pattern))
    assert found, pattern
    return found


def run(*command, code=0):
    """Returns the standard output, or the errors if `code` is not 0."""
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=TIMEOUT)
    assert done.returncode == code, done
    return done.stderr if code else done.stdout


class Fields(dict):
    """An object of expected.json.  It records which of its fields have been read."""

    def __init__(self, fields):
        super().__init__(fields)
        self.read = set()

    def __getitem__(self, name):
        self.read.add(name)
        return super().__getitem__(name)

    def get(self, name, default=None):
        return self[name] if name in self else default

    def once(self, name):
        """Like get(), for a state that its check ends.  Later calls return None."""
        return None if name in self.read else self.get(name)


def unread_fields(document):
    """Yields the fields that no check has read.  An object with no read field was used whole."""
    if isinstance(document, Fields):
        yield from document.keys() - document.read if document.read else ()
        document = list(document.values())
    if isinstance(document, list):
        for item in document:
            yield from unread_fields(item)


class FixtureNode(Node):
    NAME_FLAG = "--node-id"
    api = "/api/v1"  # replaces that prefix in the paths of requests

    def __init__(self, arguments):
        self.arguments = arguments
        super().__init__(arguments[arguments.index(self.NAME_FLAG) + 1], Path.cwd(), [], {}, None)

    def command(self):
        return [SERVER, *self.arguments, "--bind-address", self.raft_address,
                "--http-port", self.http_port, "--grpc-port", self.grpc_port, *self.flags]

    def http(self, method, path, *rest, **named):
        return super().http(method, path.replace("/api/v1", self.api, 1), *rest, **named)

    @contextlib.contextmanager
    def running(self):
        try:
            self.start()
            yield self
            self.stop()
        except BaseException:
            print(self.log()[-3000:])
            raise
        finally:
            if self.process:
                self.process.kill()
                self.wait_exit()


class EtcdFixtureNode(FixtureNode):
    NAME_FLAG = "--name"

    def command(self):
        return [BUILD / "bin/kvstore-etcd", *self.arguments, f"--http-address=127.0.0.1:{self.http_port}",
                f"--listen-client-urls=http://{self.address}", f"--listen-peer-urls=http://{self.raft_address}"]


@contextlib.contextmanager
def unpacked(name):
    """Changes to a new folder with the fixture's files. Yields the content of expected.json."""
    print(name, flush=True)
    folder = tempfile.mkdtemp(prefix="kvs-release.")
    with tarfile.open(FIXTURES / name / "fixture.tar.gz") as archive:
        for member in archive:
            member.uid = member.gid = -1  # keep the current user
            member.uname = member.gname = ""
        archive.extractall(folder)
    with contextlib.chdir(folder):
        yield json.loads((FIXTURES / name / "expected.json").read_text(), object_hook=Fields)
    shutil.rmtree(folder)


def file_hashes():
    return {str(path): hashlib.sha256(path.read_bytes()).hexdigest()
            for path in Path("data").rglob("*") if path.is_file()}


def read_keys(node, **query):
    """Returns the keys in the form of expected.json."""
    keys = []
    page = ok(node, "GET", "/kv", keys_only="true", limit=1000, **query)
    assert not page["more"]
    for item in page["items"]:
        key = bytes_of(item, "key")
        if key.startswith(b"_kvstore/"):
            continue
        path = f"/api/v1/kv/{quote(key, safe='')}?raw=true&revision={page['revision']}"
        status, value = node.http("GET", path)
        equal(status, 200)
        numbers = ("create_revision", "mod_revision", "version", "lease", "ttl_ms")
        keys.append({"key_base64": encode(key), "value_bytes": len(value),
                     "value_sha256": hashlib.sha256(value).hexdigest(),
                     **{name: item[name] for name in numbers if name in item}})
    return keys


def read_changes(node, first, last):
    changes = []
    while first <= last:
        page = ok(node, "GET", "/watch", prefix="", from_revision=first, wait=f"{TIMEOUT}s")
        assert page["events"], page
        changes += [[event["revision"], event["type"], encode(bytes_of(event, "key"))]
                    for event in page["events"]]
        first = page["revision"] + 1
    return changes


def contains(actual, expected):
    """Compares documents. A later version may add fields."""
    if isinstance(expected, dict):
        return all(name in actual and contains(actual[name], expected[name]) for name in expected)
    if isinstance(expected, list):
        return len(actual) == len(expected) and all(map(contains, actual, expected))
    return actual == expected


def check_documents(node, documents):
    for path, document in documents.items():
        assert contains(ok(node, "GET", path), document), path


def check_auth(node, auth):
    for authorization, status in [(basic("app", auth["passwords"]["app"]), 200),
                                  ("Bearer " + auth["service_key_of_app"], 200),
                                  ("Bearer " + auth["revoked_service_key"], 401)]:
        equal(call(node.using(authorization=authorization), "GET", "/kv/app/name")[0], status)


def check_retry(node, retry):
    headers = retry["headers"] | {"Content-Type": "application/json"}
    if node.authorization:
        headers["Authorization"] = node.authorization
    with contextlib.closing(node.connect(node.http_port)) as connection:
        connection.request(retry["method"], node.api + retry["path"], json.dumps(retry["body"]),
                           headers)
        response = connection.getresponse()
        equal((response.status, response.getheader("Idempotency-Replayed")),
              (retry["status"], "true"))
        assert contains(json.load(response), retry["response"]), retry


def check_keyspaces(node, keyspaces, kind):
    for name, expected in keyspaces.items():
        inside = node.using()
        inside.api = f"/api/v1/keyspaces/{name}"
        wait_for(name, lambda inside=inside: inside.http("GET", "/api/v1/readyz")[0] == 200)
        check_contents(inside, expected, kind)
    listed = {one["name"]: one for one in ok(node, "GET", "/keyspaces")["keyspaces"]}
    equal(listed.keys(), {"default", *keyspaces})
    assert contains(listed, {name: one.get("document", {}) for name, one in keyspaces.items()}), listed


def check_and_promote_standby(node, standby):
    status = ok(node, "GET", "/mirror")
    assert contains(status, standby), status
    equal(call(node, "PUT", "/kv/app/name", "refused")[1]["error"]["code"], "standby")
    ok(node, "POST", "/mirror/promote", {"version": status["version"], "promotion": "detach"})


def check_etcd_call(node, etcd_call):
    status, body = node.request("POST", "/v3" + etcd_call["path"], etcd_call["body"])
    assert status == 200 and contains(json.loads(body), etcd_call["response"]), (etcd_call, body)


def check_and_clear_alarms(node, alarms):
    equal([[one.memberID, one.alarm] for one in node.maintenance.Alarm().alarms], alarms)
    equal(call(node, "PUT", "/kv/app/name", "refused")[0], 507)
    for member, alarm in alarms:
        node.maintenance.Alarm(action="DEACTIVATE", memberID=member, alarm=alarm)


def check_contents(node, expected, kind=None):
    kind = expected.get("kind", kind)
    """Checks everything that expected.json says. Promotes a standby and clears alarms, but writes no key."""
    node.wait_ready()
    if auth := expected.get("auth"):
        node.use(authorization=basic("root", auth["passwords"]["root"]))
        check_documents(node, auth["documents"])
    if standby := expected.once("standby") or expected.once("mirror"):
        check_and_promote_standby(node, standby)
    if auth:  # without its mirror, a standby serves only root
        check_auth(node, auth)
    if alarms := expected.once("alarms"):
        check_and_clear_alarms(node, alarms)
    for etcd_call in expected.once("etcd_calls") or []:
        check_etcd_call(node, etcd_call)
    equal(read_keys(node), expected["keys"])
    check_documents(node, expected.get("documents", {}))
    status = node.status()
    assert status["feature_level"] >= expected.get("feature_level", 0), status
    if "members" in expected:
        equal([member["node_id"] for member in status["members"]], expected["members"])
    if "cluster_id" in expected:
        equal(status["cluster_id"], expected["cluster_id"])
    for past in expected.get("history", []):
        equal(read_keys(node, prefix=past["prefix"], revision=past["revision"]), past["keys"])
    if "revision" in expected:
        oldest, newest = expected["compacted_revision"], expected["revision"]
        equal(ok(node, "GET", "/kv", limit=1)["revision"], newest)
        equal(call(node, "GET", "/kv", revision=oldest - 1)[0], 410)
        equal(read_changes(node, oldest + 1, newest), expected["changes"])
    if "leases" in expected and kind != "backup":  # which also has its agent's lease
        equal([lease["id"] for lease in ok(node, "GET", "/leases")["leases"]],
              [lease["id"] for lease in expected["leases"]])
    for lease in expected.get("leases", []):
        found = ok(node, "GET", f"/leases/{lease['id']}")
        equal((found["ttl_ms"], [bytes_of(key, "key").decode() for key in found["keys"]]),
              (lease["ttl_ms"], lease["keys"]))
        if "shared" in lease:
            other = node.using(authorization=basic("app", auth["passwords"]["app"]))
            equal(call(other, "POST", f"/leases/{lease['id']}/keepalive")[0], 200 if lease["shared"] else 403)
    for retry in expected.get("retries", []):
        check_retry(node, retry)
    for key, events in expected.get("origins", {}).items():
        assert contains(ok(node, "GET", "/history", key=key, keys_only="true")["events"], events), key
    if "keyspaces" in expected:
        check_keyspaces(node, expected["keyspaces"], kind)


def check_import(node, expected):
    """Imported keys get new revisions."""
    command = [CLIENT, "--server", f"127.0.0.1:{node.http_port}", "import"]
    node.wait_ready()
    for file in expected["refused"]:
        run(*command, file, code=5)
        equal(read_keys(node), [])
    run(*command, expected["file"])
    equal([{name: key[name] for name in key.keys() - {"create_revision", "mod_revision", "version"}}
           for key in read_keys(node)], expected["keys"])


def check_removed(node, removed):
    """A removed member stays out, even if it is added again."""
    with FixtureNode(removed["server_args"]).running() as other:
        call(node, "POST", "/cluster/nodes",
             {"node_id": removed["node_id"], "address": other.raft_address})
        wait_for("the refusal", lambda: "was removed from the cluster" in node.log() + other.log())
        equal({member["node_id"]: member["role"] for member in node.status()["members"]},
              {node.name: "voter", other.name: "pending"})


def check_writes(node, expected):
    """Overwrites a key, reads its versions back, and revokes a lease."""
    def read(**query):
        return base64.b64decode(ok(node, "GET", "/kv/app/config", **query)["value"])
    values = {ok(node, "GET", "/kv", limit=1)["revision"]: read()}
    for value in (f"new {n}" for n in range(20)):
        values[ok(node, "PUT", "/kv/app/config", value)["revision"]] = value.encode()
    equal({revision: read(revision=revision) for revision in values}, values)
    for past in expected.get("history", []):
        equal(read_keys(node, prefix=past["prefix"], revision=past["revision"]), past["keys"])
    lease = expected["leases"][0]
    ok(node, "DELETE", f"/leases/{lease['id']}")
    equal({call(node, "GET", "/kv/" + key)[0] for key in lease["keys"]}, {404})
