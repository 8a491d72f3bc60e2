"""Runs `kvstore-client mirror` between clusters of the harness."""
import base64
import contextlib
import json
import shutil
import subprocess
import tempfile
from pathlib import Path

from harness import CLIENT, TIMEOUT, Etcd, equal, spawn, wait_for
from harness.api import ok, refusal, request, turn_auth_on  # noqa: F401
from harness.keyspaces import create  # noqa: F401
from harness.programs import client  # noqa: F401



def urls(cluster):
    if isinstance(cluster, str):
        return cluster
    return ",".join(f"{getattr(cluster, 'host', '127.0.0.1')}:{node.http_port}" for node in cluster.nodes)


def command(verb, source, target, *flags):
    if isinstance(source, Etcd):
        flags += ("--from-etcd", source.address)
    elif source:
        flags += ("--from", urls(source))
    return [CLIENT, "mirror", verb, "--to", urls(target), *map(str, flags)]


def mirror(*arguments, code=0, answer=""):
    """Runs a command to its end, and returns both of its outputs."""
    done = subprocess.run(command(*arguments), input=answer, capture_output=True, text=True,
                          timeout=6 * TIMEOUT, check=False)
    assert done.returncode == code, done
    return done.stderr + done.stdout


class Mirror:
    """`mirror run` in the background.  It must run until the end of its `with`, and stop cleanly."""

    def __init__(self, *arguments):
        self._command = command("run", *arguments)

    def start(self):
        self.process = spawn(self._command, stderr=self._log)

    def crash_and_restart(self):
        equal(self.process.poll(), None)
        self.process.kill()
        self.process.wait()
        self.start()

    def log(self):
        return Path(self._log.name).read_text()

    def await_log(self, text):
        wait_for(f"'{text}' in the mirror's log", lambda: text in self.log(), 3 * TIMEOUT)

    def bases(self):
        return self.log().count("copying a base")

    def peak_memory(self):
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) * 1024

    def __enter__(self):
        self._log = tempfile.NamedTemporaryFile("a")
        self.start()
        return self

    def __exit__(self, error, *_):
        self.process.terminate()
        code = self.process.wait(TIMEOUT)
        if error or code:
            print(f"---- the mirror\n{self.log()[-4000:]}")
        self._log.close()
        assert error or code == 0, code


def status(cluster, keyspace="default"):
    def ask():
        code, _, body = request(cluster.running()[0], "GET", f"/keyspaces/{keyspace}/mirror")
        return code == 200 and body
    return wait_for("the mirror status", ask)


def await_copy(source, standby, keyspace="default", timeout=4 * TIMEOUT, source_keyspace="default"):
    """Waits until the standby has everything that the source has now."""
    if isinstance(source, Etcd):
        head = {"revision": json.loads(source.etcdctl("get", "x", "-wjson"))["header"]["revision"]}
    else:
        head = status(source, source_keyspace)["head"]

    def has_arrived():
        now = status(standby, keyspace)
        return now["role"] == "standby" and all(now["position"][name] >= head[name] for name in head)
    wait_for(f"the standby to reach {head}", has_arrived, timeout)


def listed(cluster):
    """Returns the keyspaces by name."""
    return {one["name"]: one for one in ok(cluster.running()[0], "GET", "/keyspaces")["keyspaces"]}


def await_whole_copy(source, standby):
    """Waits until the standby has the keyspaces of the source, and everything in them."""
    def origins(cluster):
        return {name: one.get("origin", one["cluster_id"]) for name, one in listed(cluster).items() if name != "default"}
    await_copy(source, standby)
    wait_for("the keyspaces", lambda: status(standby).get("whole") and origins(standby) == origins(source), 2 * TIMEOUT)
    for name in origins(source):
        await_copy(source, standby, name, source_keyspace=name)


def copy_once(source, standby, *flags):
    with Mirror(source, standby, *flags):
        await_copy(source, standby)


@contextlib.contextmanager
def rolled_back(node):
    """Afterwards, the node runs from a copy of its disk from before."""
    old = node.data_dir.with_name("old")
    node.kill()
    shutil.copytree(node.data_dir, old)
    node.restart()
    yield
    node.kill()
    shutil.rmtree(node.data_dir)
    old.rename(node.data_dir)
    node.restart()


def await_equal(source, standby, *flags):
    await_copy(source, standby)
    return mirror("verify", source, standby, *flags)


def put(cluster, key, value="v", headers=None):
    return ok(cluster.running()[0], "PUT", "/kv/" + key, value, headers)


def value_of(cluster, key):
    return base64.b64decode(ok(cluster.running()[0], "GET", "/kv/" + key)["value"]).decode()


def keys(cluster, keyspace="default"):
    """A fenced cluster serves only stale reads, but the status is linearizable."""
    status(cluster, keyspace)
    listed = ok(cluster[0], "GET", f"/keyspaces/{keyspace}/kv?keys_only=true&consistency=stale")
    return [item["key"] for item in listed["items"]]


def leases(cluster):
    return {lease["id"]: lease["ttl_ms"] for lease in ok(cluster.running()[0], "GET", "/leases")["leases"]}


def compact(cluster):
    """Discards all changes so far."""
    ok(cluster[0], "POST", "/admin/compact", {"revision": put(cluster, "compacted")["revision"]})


def as_root(cluster, side, password):
    file = cluster.dir / f"{side}.password"
    file.write_text(password)
    return [f"--{side}-user=root", f"--{side}-password-file={file}"]
