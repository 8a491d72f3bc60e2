"""Loads that need much memory, and a cgroup in which a node must survive them."""
import contextlib
import json
import os
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import MIB, TIMEOUT, wait_for

LIMIT = 256 * MIB
LARGE = bytes(900_000)


@contextlib.contextmanager
def cgroup(limit=LIMIT):
    """Yields a wrapper for a command.  It is empty if this process cannot make cgroups."""
    lines = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    own = {controllers: path for _, controllers, path in lines}
    top, file = ("/memory" + own["memory"], "memory.limit_in_bytes") if "memory" in own else (own[""], "memory.max")
    folder = Path(f"/sys/fs/cgroup{top}/kvs-{os.getpid()}-{time.time_ns()}")
    with contextlib.ExitStack() as cleanup:
        try:
            folder.mkdir()
            cleanup.callback(wait_for, "the cgroup to be empty", lambda: folder.rmdir() is None)
            (folder / file).write_text(str(limit))
            wrapper = ["sh", "-ec", f'echo $$ > {folder}/cgroup.procs; exec "$@"', "-"]
        except OSError:
            wrapper = []
        yield wrapper


def confine(node, wrapper):
    command = node.command
    node.command = lambda: [*wrapper, *command()]
    node.settings |= {"checked": False} | ({} if wrapper else {"limits.memory_bytes": LIMIT})


def check_peak(node):
    """Without a cgroup, nothing else would notice."""
    peak = node.rss("VmHWM") - node.rss("RssFile")
    print(f"peak: {peak // MIB} MiB")
    assert peak < LIMIT


def insist(node, method, path, body=None):
    """Repeats a request while the node slows its clients."""
    def attempt():
        node.check_running()
        status, text = node.http(method, "/api/v1" + path, body, {"Content-Type": "application/json"} if method == "POST" else None)
        assert status in (200, 201, 207, 429, 503), (status, text)
        return status < 300 and (method != "POST" or not json.loads(text).get("failed")) and text
    return wait_for(f"{method} {path}", attempt, 4 * TIMEOUT)


def load_small_keys(node, count):
    """The keys are scattered, and the writers are enough to fill the node's queues."""
    def send(first):
        operations = ",".join(f'{{"op":"put","key":"k/{i * 7919 % count:08}","text":"{"v" * 100}"}}'
                              for i in range(first, first + 1000))
        insist(node, "POST", "/batch", f'{{"operations":[{operations}]}}')
    with ThreadPoolExecutor(64) as pool:
        list(pool.map(send, range(0, count, 1000)))
