"""A real etcd that starts from a snapshot."""
import json
import os
import subprocess

from .checks import wait_for
from .clusters import Etcd, _cleanup
from .environment import TIMEOUT


def etcdutl(*arguments):
    done = subprocess.run([os.environ.get("ETCDUTL", "etcdctl"), *arguments], capture_output=True, text=True,
                          timeout=4 * TIMEOUT, check=False)
    assert done.returncode == 0, done
    return done.stdout


class RestoredEtcd(Etcd):
    """`file_status` is the result of `snapshot status`, which also checks all pages."""

    def __init__(self, snapshot, *flags):
        super().__init__(*flags)
        self.file_status = json.loads(etcdutl("snapshot", "status", snapshot, "--write-out=json"))
        etcdutl("snapshot", "restore", snapshot,
                *(flag for flag in self.command() if flag.startswith(("--name", "--data-dir", "--initial"))))

    def start(self):
        super().start()
        # Unlike a read, this needs no user.
        wait_for("etcd to be ready", lambda: self.request("GET", "/health")[0] == 200)

    def _run(self):
        with _cleanup(self.dir, [self]):
            self.start()
            yield self
