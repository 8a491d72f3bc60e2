"""Goal: no program ignores a variable that names one of its settings, or nearly does.

Method: runs the programs with single variables, and reads their messages.
"""
import re

from harness import Cluster, equal
from mistakes_test import shell

SERVICES = {"SERVICE_HOST": "127.0.0.1", "PORT_8081_TCP": "tcp://127.0.0.1:8081",
            "HTTP_PORT": "tcp://127.0.0.1:8081", "AUTH_PORT_53_UDP_PROTO": "udp",
            "TLS_SERVICE_PORT": "1", "BACKUP_PORT": "tcp://127.0.0.1:8091"}


def test_the_servers_refuse_them() -> None:
    with shell() as sh:
        for name, advice in [
                ("AUTH_REQUIRED", "auth.required="), ("ENCRYPTION_KEY", "encryption.key="),
                ("auth_required", "auth.required="), ("AUHT_REQUIRED", "auth.required="),
                ("REQUIRE_AUTH", "auth.required="), ("AUTH", "auth.required="),
                ("ENCRYPTION_KEY_FILE", "encryption.key="), ("ENCRYPT", "encryption.key="),
                ("ROOT_PASSWORD", "auth.root_password_file="), ("TLS_CERT", "tls."),
                ("STATE_OPTIONS_CACHE_BYTES", "state.options."), ("DATADIR", "KVSTORE_DATA_DIR?"),
                ("CONFIG_FILE", "KVSTORE_CONFIG?"), ("DATA_PATH", "KVSTORE_DATA_DIR?"), ("NODE_NAME", "KVSTORE_NODE_ID?"),
                ("MASTER_KEY", "encryption.key="), ("SSL_CERT", "tls."), ("TLS", "tls.dir")]:
            sh.run("kvstore-server", ["--node-id=n"], 2, advice, {name: "true"})
            sh.run("kvstore-etcd", ["--check-config"], 2, advice, {name: "true"})
        equal([path.name for path in sh.dir.iterdir()], ["home"])
        sh.check(**SERVICES, AUTH_REQUIRED="")
        sh.check(VERSION="1", text="KVSTORE_VERSION is unknown")


def test_the_client_refuses_them() -> None:
    with shell() as sh, Cluster() as (node,):
        save = ("--server", f"127.0.0.1:{node.http_port}", "snapshot", "save", "file")
        for name, advice in [
                ("BACKUP_KEYFILE", "KVSTORE_BACKUP_KEY_FILE?"), ("KEY_FILE", "--key-file"),
                ("BACKUP_KEY", "KVSTORE_BACKUP_KEY_FILE?"), ("KEYSAPCE", "KVSTORE_KEYSPACE?"),
                ("BACKUP_ENCRYPTION_KEY", "KVSTORE_BACKUP_KEY_FILE?"), ("TLS_DIR", "KVSTORE_TLS?"),
                ("ENCRYPTION_KEY_FILE", "KVSTORE_BACKUP_KEY_FILE?"), ("SNAPSHOT_KEY_FILE", "--key-file"),
                ("TIMEOUT", "--timeout")]:
            sh.client(*save, code=2, text=advice, **{name: "x"})
        assert not (sh.dir / "file").exists()
        sh.client(*save, "--timeout=1m", **SERVICES, TIMEOUT="1m", DATA_DIR="d", VERSION="1")
        sh.client(*save[:2], "put", "k", "v", ENCRYPTION_KEY="k")


def test_each_program_accepts_those_of_the_other() -> None:
    with shell() as sh:
        def variables(program: str, *commands: str) -> dict[str, str]:
            text = "".join(sh.run(program, [*command.split(), "--help"], 0, "", {})
                           for command in commands)
            return dict.fromkeys(re.findall(r"KVSTORE_(\w+\b)", text), "x")

        of_server = variables("kvstore-server", "")
        sh.client("completion", "bash", **of_server)
        of_client = variables("kvstore-client", "", "backup run", "backup restore", "mirror run", "cert init")
        sh.check(**of_client | {"TLS": ""})
