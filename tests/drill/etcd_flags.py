"""Runs a node as kvstore-etcd."""
import json

from harness import BUILD

PROGRAM = BUILD / "bin/kvstore-etcd"


def command(cluster, node):
    scheme, is_new = "https" if cluster.tls else "http", "--peers" not in node.flags
    peers = {one.name: f"{scheme}://{cluster.peer_address(one)}" for one in cluster.roles}
    flags = {"name": node.name, "data-dir": node.data_dir, "http-address": f"127.0.0.1:{node.http_port}",
             "listen-client-urls": f"{scheme}://{node.address}",
             "listen-peer-urls": f"{scheme}://{node.raft_address}",
             "initial-advertise-peer-urls": peers[node.name],
             "initial-cluster": ",".join(f"{name}={url}" for name, url in peers.items()),
             "initial-cluster-state": "new" if is_new else "existing"}
    if cluster.tls:
        files = {"cert-file": "node.crt", "key-file": "node.key", "trusted-ca-file": "ca.crt"}
        flags |= {side + flag: node.tls_dir / file for side in ("", "peer-") for flag, file in files.items()}
        flags["client-cert-auth"] = "true"
    return [PROGRAM, *(f"--{flag}={value}" for flag, value in flags.items()),
            *(f"--set={key}={json.dumps(value)}" for key, value in node.settings.items() if key != "tls.dir")]
