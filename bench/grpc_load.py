"""Sends etcd's Put or Range over gRPC with h2load, which repeats one request for one key."""
import json
import re
import shutil
import statistics
import struct
import subprocess
from base64 import b64decode
from urllib.request import urlopen

import harness

CONNECTIONS_MAX = 4


def bytes_field(number, content):
    """Encodes a protobuf field."""
    head, size = [number << 3 | 2], len(content)
    while size > 127:
        head.append(size & 127 | 128)
        size >>= 7
    return bytes(head + [size]) + content


def revision(url):
    return int(json.load(urlopen(url + "/v3/kv/range", b'{"key":"AA=="}'))["header"]["revision"])


def measure(cluster, port, is_put, size, in_flight, seconds):
    """Returns the columns that README.md describes."""
    if not shutil.which("h2load"):
        harness.fail("h2load is missing; run scripts/install-deps --dev")
    (key, value), = harness.pairs([0], size)
    message = bytes_field(1, key) + (bytes_field(2, b64decode(value)) if is_put else b"")
    body, log = cluster.dir / "request", cluster.dir / "latencies"
    body.write_bytes(struct.pack(">BI", 0, len(message)) + message)
    url, connections = f"http://127.0.0.1:{port}", min(in_flight, CONNECTIONS_MAX)
    command = ["h2load", f"-c{connections}", f"-m{in_flight // connections}", f"-D{seconds}",
               "-d", body, "--log-file", log, "-H", "content-type: application/grpc",
               "-H", "te: trailers", f"{url}/etcdserverpb.KV/{'Put' if is_put else 'Range'}"]

    def run():
        before = revision(url)
        report = subprocess.check_output(command, text=True)
        with open(log) as lines:
            times = sorted(int(line.split()[2]) / 1000 for line in lines)
        # h2load ignores grpc-status.  A Put that succeeds adds a revision, and a Range has a body.
        if is_put:
            succeeded = revision(url) - before
        else:
            one = subprocess.check_output([command[0], "-n1", *command[4:]], text=True)
            total, each = (int(re.search(r"\((\d+)\) data", text)[1]) for text in (report, one))
            succeeded = total // each if each > size else 0
        succeeded = min(succeeded, len(times))
        return {"requests": succeeded, "errors": len(times) - succeeded, "seconds": seconds,
                "mean": statistics.fmean(times), "p50": times[len(times) // 2],
                "p99": times[len(times) * 99 // 100]}

    return cluster.measure(run)
