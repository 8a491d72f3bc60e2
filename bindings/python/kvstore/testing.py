"""A throwaway node for tests.  With pytest, use the fixtures `kvstore_client` and `kvstore_url`."""
import os
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from . import Client, UnavailableError

__all__ = ["temporary_node"]


@contextmanager
def temporary_node() -> Iterator[str]:
    """Runs kvstore-server from the PATH with an empty store, and yields its URL."""
    if not (program := shutil.which("kvstore-server")):
        raise FileNotFoundError("kvstore-server is not on the PATH: install it, or add build/bin")
    with socket.create_server(("127.0.0.1", 0)) as http, socket.create_server(("127.0.0.1", 0)) as raft:
        http_port, raft_port = http.getsockname()[1], raft.getsockname()[1]
    url = f"http://127.0.0.1:{http_port}"
    environment = {name: value for name, value in os.environ.items() if not name.startswith("KVSTORE_")}
    with tempfile.TemporaryDirectory(prefix="kvstore-") as folder, open(f"{folder}/log", "w") as log:
        node = subprocess.Popen(
            [program, "--bootstrap", "--node-id=test", f"--data-dir={folder}/data",
             f"--http-port={http_port}", f"--bind-address=127.0.0.1:{raft_port}"],
            env=environment, stdout=log, stderr=log)
        try:
            if not _becomes_ready(node, url):
                raise RuntimeError(f"kvstore-server did not start:\n{Path(log.name).read_text()}")
            yield url
        finally:
            node.kill()
            node.wait()


def _becomes_ready(node: subprocess.Popen[bytes], url: str) -> bool:
    with Client(url, timeout=1, environment={}) as client:
        for _ in range(60):
            with suppress(UnavailableError):
                return node.poll() is None and client.count() == 0
    return False
