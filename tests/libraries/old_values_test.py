"""Goal: a standby answers only a read that asks for old data, or a client that names nothing else.

Method: new clients of all languages, and kvstore-client over both protocols, while the primary is down.
"""
import subprocess

from harness import OVERHEAD, TIMEOUT, Cluster, equal, wait_for
from harness.servers import Node
from sites_test import Clients, put_all

from mirror.mirrors import CLIENT, Mirror, copy_once, ok, status

READ_ONLY_TXN = '{"then": [{"op": "get", "key": "app/go/k"}]}'


def run(protocol: str, nodes: list[Node], line: str, timeout: float = TIMEOUT) -> tuple[int, str]:
    servers = ",".join(f"127.0.0.1:{getattr(node, protocol + '_port')}" for node in nodes)
    done = subprocess.run([CLIENT, "--server", servers, "--protocol", protocol, f"--timeout={int(timeout * 1000)}ms", *line.split()],
                          input=READ_ONLY_TXN, capture_output=True, text=True, cwd=nodes[0].data_dir.parent, timeout=2 * TIMEOUT, check=False)
    return done.returncode, done.stdout


def lose_primary(east: Cluster, west: Cluster) -> None:
    put_all(east, "old")
    copy_once(east, west)
    put_all(east, "new")
    put_all(east, "new", "added")
    east[0].kill()


def test_commands() -> None:
    with Cluster() as east, Cluster() as west:
        lose_primary(east, west)
        both = east.nodes + west.nodes
        for protocol in "http", "grpc":
            for line in ("get app/go/k", "get app/go/added", "list", "list --all", "list --count", "history", "export",
                         "txn -", "lease list", "snapshot save file"):
                equal((line, *run(protocol, both, line, 0.5 * OVERHEAD)), (line, 3, ""))
            equal(run(protocol, both, "get app/go/k --consistency stale"), (0, "old\n"))
            equal(run(protocol, west.nodes, "get app/go/k"), (0, "old\n"))
            equal(run(protocol, both, "put k v")[0], 5)


def test_libraries() -> None:
    with Cluster() as east, Cluster() as west:
        lose_primary(east, west)
        with Clients(west, east, timeout=1) as clients:
            for call, key in ("get", "k"), ("get", "added"), ("list", ""), ("count", ""), ("history", "k"), ("view", ""):
                clients.call(call, key, fails=["unavailable"])
        with Clients(east, west, CONSISTENCY="stale") as clients:
            clients.call("get", returns="old")
            clients.call("put", fails=["standby"])
        with Clients(east, west, timeout=60) as clients:
            clients.start("get")
            east[0].restart()
            clients.finish(returns="new")


def test_a_standby_with_a_stopped_member_answers_its_own_clients() -> None:
    with Cluster() as east, Cluster(3) as west:
        lose_primary(east, west)
        west.followers()[0].kill()
        with Clients(west) as clients:
            clients.call("get", returns="old")
        for protocol in "http", "grpc":
            equal(run(protocol, west.nodes, "get app/go/k"), (0, "old\n"))
            equal(run(protocol, west.nodes + east.nodes, "get app/go/k", OVERHEAD), (3, ""))


def test_a_standby_behind_a_tunnel_does_not_own_the_primary_s_address() -> None:
    with Cluster() as east, Cluster() as west:
        lose_primary(east, west)
        west[0].settings["apis.0.advertise"] = f"127.0.0.1:{east[0].http_port}"
        west[0].restart()
        with Clients(west, east, timeout=1) as clients:
            clients.call("get", fails=["unavailable"])
        equal(run("http", west.nodes + east.nodes, "get app/go/k", OVERHEAD), (3, ""))


def test_a_copy_of_prefixes_is_a_standby() -> None:
    with Cluster() as east, Cluster() as west:
        put_all(east, "old")
        with Mirror(east, west, "--prefix", "app/"):
            wait_for("the base", lambda: status(west)["role"] == "standby")
        ok(east[0], "DELETE", "/kv?prefix=app/")
        with Clients(west, east, timeout=1) as clients:
            clients.call("get", fails=["unavailable", "wrong_cluster"])
        with Clients(west) as clients:
            clients.call("get", returns="old")
