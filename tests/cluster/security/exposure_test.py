"""Goal: a node opens no address to other machines without a login and TLS, unless it is told to.

Method: --check-config and refused starts, which open no port, and a real node that reloads.
"""
import json

from harness import Cluster, equal
from harness.pki import Pki
from mistakes_test import shell

WILDCARD_RAFT = ("--bind-address=0.0.0.0:7001", "--advertise-address=127.0.0.1:7001")


def second_api(listen: str = "127.0.0.1:2379", keyspace: str = "default", **options: object) -> str:
    return "--set=apis=" + json.dumps([
        {"plugin": "api-http", "listen": "127.0.0.1:8081"},
        {"plugin": "api-grpc", "listen": listen, "keyspace": keyspace, "options": options}])


def test_an_open_listener_is_refused() -> None:
    with shell() as sh:
        for flags in [
                *([f"--http-address={host}:8081"] for host in ("0.0.0.0", "0", "[::]", "[::0]")),
                WILDCARD_RAFT, ["--compatibility=etcd", *WILDCARD_RAFT],
                ["--set=auth.allow_plaintext=true", *WILDCARD_RAFT],
                [second_api("0.0.0.0:2379")], [second_api("[::]:2381", "events")],
                [second_api(other_addresses=["0.0.0.0:2380"])],
                [second_api(plain_addresses=["0.0.0.0:2380"])]]:
            sh.check(*flags, code=2, text="To secure it, set ")
            sh.run("kvstore-server", ["--node-id=n", *flags], 2, "set insecure=true", {})
            sh.check(*flags, INSECURE="true", text="is set" if "allow_plaintext" in flags[0] else "")
        equal([path.name for path in sh.dir.iterdir()], ["home"])


def test_loopback_and_probes_need_nothing() -> None:
    with shell() as sh:
        for host in "127.0.0.2", "localhost", "[::1]", "[0:0:0:0:0:0:0:1]", "[::ffff:127.0.0.1]":
            sh.check(f"--http-address={host}:8081", f"--bind-address={host}:7001")
        sh.check("--metrics-address=0.0.0.0:9090", second_api("unix://socket"))


def test_each_protection_is_needed() -> None:
    pki = Pki()
    tls, login = f"--set=tls.dir={pki.node('n')}", "--set=auth.required=true"
    both = ("--http-address=0.0.0.0:8081", *WILDCARD_RAFT, tls)
    certificates = "--set=tls.client_certificate=required"
    with shell() as sh:
        sh.check(*both, login)
        sh.check(*both, certificates)
        sh.check(*both, code=2, text="set auth.required=true (even after 'auth on');")
        for mode in "optional", "off":
            sh.check(*both, login, f"--set=tls.peers={mode}", code=2, text="set tls.peers=required;")
        sh.check(*WILDCARD_RAFT, "--set=tls.self_signed_peers=true", code=2, text="need no certificate")
        for api in second_api("0.0.0.0:2379", plain=True), second_api(plain_addresses=["[::]:1"]):
            sh.check(tls, certificates, api, code=2, text="need no login")


def test_a_reload_refuses_what_a_start_would() -> None:
    cluster = Cluster()
    node, file = cluster[0], cluster.dir / "config.json"
    file.write_text("{}")
    node.flags += ["--config", file]
    with cluster:
        file.write_text(json.dumps({"apis": [{"plugin": "api-http", "listen": "0.0.0.0:1"}]}))
        node.reload()
        assert "keeping the current configuration: this node would be open" in node.log()
