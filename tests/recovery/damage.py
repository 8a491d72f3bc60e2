"""Damages the files of nodes, and writes meanwhile."""
import contextlib
import http.client
import itertools
import threading

from harness import VERIFIES_OFTEN, Cluster, wait_for
from harness.api import ok, request
from harness.disks import flip_a_bit
from harness.keyspaces import await_agreement


def repairing_cluster(size=3, **arguments):
    return Cluster(size, settings=VERIFIES_OFTEN, **arguments)


def damage(node, pattern, text):
    wait_for("the value on the disk", lambda: flip_a_bit(node, pattern, text))


def await_log(node, text, count=1):
    wait_for(f"{node.name} to log '{text}'", lambda: node.log().count(text) >= count)


def files_of(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def await_health(node):
    def is_healthy():
        status, _, body = request(node, "GET", "/keyspaces")
        return status == 200 and all(one["status"] == "ok" for one in body["keyspaces"])
    wait_for("all keyspaces to be ok", is_healthy)


@contextlib.contextmanager
def under_writes(node, checked, *names):
    """Writes through `node`.  Afterwards, `checked` must have every acknowledged write."""
    done, acknowledged = threading.Event(), {name: [] for name in names}

    def write(name):
        for number in itertools.takewhile(lambda _: not done.wait(0.02), itertools.count()):
            with contextlib.suppress(OSError, http.client.HTTPException):
                if request(node, "PUT", f"/keyspaces/{name}/kv/w/{number}", b"v")[0] < 300:
                    acknowledged[name].append(number)

    threads = [threading.Thread(target=write, args=[name]) for name in names]
    for thread in threads:
        thread.start()
    try:
        yield
        wait_for("writes", lambda: all(acknowledged.values()))
    finally:
        done.set()
        for thread in threads:
            thread.join()
    await_health(node)
    for name, numbers in acknowledged.items():
        await_agreement(checked, name)
        for number in numbers:
            ok(checked, "GET", f"/keyspaces/{name}/kv/w/{number}")
