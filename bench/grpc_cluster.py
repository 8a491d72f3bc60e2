"""Clusters with etcd's command line and mutual TLS, and the load generator for their gRPC API."""
import contextlib
import os
import shutil
import socket
import ssl
import subprocess
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import harness

BUILD = Path(os.environ.get("KVS_BUILD", harness.ROOT / "build"))
GRPC_LOAD = os.environ.get("GRPC_LOAD", f"{harness.ROOT}/build/bench/grpc-load")


def make_certificates(folder: Path) -> None:
    if not shutil.which("openssl"):
        harness.fail("openssl is missing; run scripts/install-deps --dev")
    signed = ("-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1 "
              "-addext extendedKeyUsage=serverAuth,clientAuth")
    (folder / "other").mkdir()  # a second client
    (folder / "other/ca.crt").symlink_to("../ca.crt")
    for name, path in ("ca", "ca"), ("member", "member"), ("client", "client"), ("other", "other/client"):
        flags = "-addext keyUsage=keyCertSign" if name == "ca" else signed
        command = (f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} "
                   f"-keyout {path}.key -out {path}.crt {flags}")
        subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)


class TlsCluster(harness.Etcd):
    """Runs the kvstore-etcd of `build`, or else etcd, with the flags that kubeadm sets."""

    def __init__(self, nodes: int, build: Path | None = None, settings: Sequence[str] = ()) -> None:
        super().__init__(nodes)
        self.program = f"{build}/bin/kvstore-etcd" if build else harness.ETCD
        self.settings = settings
        if build:
            self.SYNCS = harness.Kvstore.SYNCS

    def start(self) -> None:
        make_certificates(self.dir)
        self.tls = ssl.create_default_context(cafile=self.dir / "ca.crt")
        self.tls.load_cert_chain(self.dir / "client.crt", self.dir / "client.key")
        super().start()

    def command(self, node: int) -> list[str]:
        flags = [flag.replace("http://", "https://") for flag in super().command(node)[1:]]
        for side in "--", "--peer-":
            flags += [f"{side}cert-file={self.dir}/member.crt", f"{side}key-file={self.dir}/member.key",
                      f"{side}trusted-ca-file={self.dir}/ca.crt", f"{side}client-cert-auth"]
        return [self.program, *flags, "--watch-progress-notify-interval=5s",
                *(f"--set={setting}" for setting in self.settings)]

    def leader_process(self) -> "subprocess.Popen[bytes]":
        self.wait_for("a leader", self.find_leader)
        assert self.leader is not None
        process: subprocess.Popen[bytes] = self.processes[self.leader]
        return process

    def connect(self, port: int, timeout: float) -> socket.socket:
        return self.tls.wrap_socket(super().connect(port, timeout), server_hostname="127.0.0.1")


@dataclass
class Load:
    """A running grpc-load."""
    cluster: harness.Cluster
    process: "subprocess.Popen[str]"

    def begin(self) -> None:
        print(file=self.process.stdin, flush=True)

    def read_line(self) -> str:
        if not (line := self.process.stdout and self.process.stdout.readline()):
            harness.fail(f"grpc-load failed on {self.cluster.processes[0].args[0]}:\n{self.cluster.log()[-2000:]}")
        return str(line)


@contextlib.contextmanager
def preloaded(cluster: harness.Cluster, *arguments: object, tls_folder: str = "") -> Iterator[Load]:
    """Starts grpc-load, and waits until it has written its keys."""
    if not shutil.which(GRPC_LOAD):
        harness.fail(f"{GRPC_LOAD} is missing; run scripts/build release kvstore grpc-load")
    tls = ["--tls", str(cluster.dir / tls_folder)] if isinstance(cluster, TlsCluster) else []
    with subprocess.Popen([GRPC_LOAD, *map(str, arguments), *tls, "--wait"], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        try:
            load = Load(cluster, process)
            load.read_line()
            os.sync()  # the writeback of the preload is not part of the run
            yield load
        finally:
            process.kill()
