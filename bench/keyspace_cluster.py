"""A cluster for the benchmarks of keyspaces."""
import json
import os
import subprocess
from pathlib import Path
from typing import Any

import harness

BUILD = Path(os.environ.get("KVS_BUILD", harness.ROOT / "build"))


class KeyspaceCluster(harness.Kvstore):
    """Three members, and host-only nodes up to `size`."""

    def __init__(self, size: int, settings: list[str]) -> None:
        super().__init__(3, settings, BUILD)
        self.size = size

    def client(self, *arguments: object, node: int = 0) -> list[str]:
        return [f"{BUILD}/bin/kvstore-client", f"--server=127.0.0.1:{self.http_port + node}",
                "--format=json", "--timeout=60s", *map(str, arguments)]

    def run(self, *arguments: object) -> Any:
        return json.loads(subprocess.check_output(self.client(*arguments)))

    def start(self) -> None:
        super().start()
        for node in range(3, self.size):
            command = self.command(node)
            at = command.index("--initial-members")
            command[at:at + 2] = ["--peers", f"127.0.0.1:{self.raft_port}"]
            self.launch(command)
            self.run("member", "add", f"node{node}", f"127.0.0.1:{self.raft_port + node}", "--host-only")
