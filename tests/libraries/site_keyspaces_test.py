"""Goal: a client finds the primary of its keyspace, wherever the sites place it, and before the standby has it.

Method: as in sites_test.py, with one mirror for each keyspace.
"""
import contextlib
import json
import subprocess
import uuid

from harness import TIMEOUT, Cluster, equal, wait_for
from harness.keyspaces import add_host, secure_alone
from harness.relay import Link, Relay
from harness.servers import Node
from sites_test import LANGUAGES, TTL, Clients, put_all

from mirror.mirrors import CLIENT, Mirror, copy_once, create, keys, mirror, ok, request, status, urls

NOT_FOUND = ["keyspace_not_found"]
PATIENT = 300  # with this timeout, a client that waited for it would fail the case


def address(node: Node) -> str:
    return f"127.0.0.1:{node.http_port}"


def only(keyspace: str) -> tuple[str, str]:
    return f"--from-keyspace={keyspace}", f"--to-keyspace={keyspace}"


def pair(source: Cluster, target: Cluster, keyspace: str) -> None:
    with Mirror(source, target, *only(keyspace)):
        wait_for("the base", lambda: status(target, keyspace)["role"] == "standby")


def await_catalog(node: Node, keyspace: str, code: str) -> None:
    wait_for(code, lambda: request(node, "GET", f"/keyspaces/{keyspace}/kv/k")[2]["error"]["code"] == code)


def test_the_standby_lacks_the_keyspace() -> None:
    with Cluster() as east, Cluster() as west:
        pair(east, west, "default")
        await_catalog(host_only := add_host(west), "shop", "keyspace_not_found")
        create(east[0], "shop")
        put_all(east, "old", keyspace="shop")
        for first in west[0], host_only:
            for call, key, arguments in (("get", "k", {"returns": "old"}), ("put", "other", {}), ("try_lock", "job", {"returns": True}),
                                         ("watch", "k", {"revision": 2, "count": 1})):
                with Clients(address(first), east, KEYSPACE="shop") as clients:
                    clients.call(call, key, **arguments)
        secure_alone(east[0], "shop", "root secret")
        with Clients(west, east, KEYSPACE="shop", USER="root", PASSWORD="root secret") as clients:
            clients.call("get", returns="old")


def test_the_standby_lacks_the_keyspace_during_an_outage() -> None:
    with (Cluster() as east, Cluster() as west, Clients(east, west, timeout=2, KEYSPACE="shop") as readers,
          Clients(east, west, timeout=2, KEYSPACE="shop") as watchers):
        pair(east, west, "default")
        create(east[0], "shop")
        readers.call("put", value="old")
        watchers.call("get", returns="old")
        watchers.start("watch", "news", revision=2, count=1)
        east[0].kill()
        for _ in range(2):  # longer than the timeout of the watches
            readers.call("get", fails=["unavailable"])
        east[0].restart()
        status(east, "shop")
        put_all(east, "new", "news", "shop")
        watchers.finish()


def test_no_site_has_the_keyspace() -> None:
    with Cluster() as east, Cluster(3) as west:
        pair(east, west, "default")
        west.followers()[0].kill()
        for sites in [west], [west, east], [address(west.leader())]:
            with Clients(*sites, timeout=PATIENT, KEYSPACE="shop") as clients:
                for call in "get", "put", "watch", "lock":
                    clients.call(call, count=1, fails=NOT_FOUND)


def test_a_deletion_ends_the_watches_of_a_standby() -> None:
    with Cluster() as east, Cluster() as west, Clients(west, timeout=PATIENT, KEYSPACE="shop") as clients:
        create(west[0], "shop")
        pair(east, west, "default")
        clients.call("put")
        clients.start("watch", "news", revision=2, count=1)
        ok(west[0], "DELETE", "/keyspaces/shop")
        clients.finish(fails=NOT_FOUND)
        clients.call("get", fails=NOT_FOUND)


def follow_through(east: Cluster, west: Cluster, keyspace: str) -> None:
    """The first node of each site hosts the keyspace, and the clients list only the last."""
    for site in east, west:
        await_catalog(site[-1], keyspace, "not_hosted")
    pair(east, west, keyspace)
    sites = address(east[-1]), address(west[-1])
    with contextlib.ExitStack() as stack:
        holders, waiters, writers, readers, watchers, idle = (
            stack.enter_context(Clients(*sites, KEYSPACE=keyspace)) for _ in range(6))
        with Clients(*reversed(sites), KEYSPACE=keyspace) as standby_first:
            standby_first.call("put", value="old")
        for clients in writers, readers, watchers, idle:
            clients.call("get", returns="old")
        watchers.start("watch", "news", revision=2, count=1)
        holders.call("lock", "job", "first", ttl=TTL)
        waiters.start("lock", "job", "second", ttl=TTL)
        wait_for("the contenders", lambda: sum("job/" in key for key in keys(east, keyspace)) == 2 * len(LANGUAGES))
        own, peer = status(east, keyspace), {"cluster_id": status(west, keyspace)["cluster_id"], "address": urls(west)}
        ok(east[0], "POST", f"/keyspaces/{keyspace}/mirror/demote", {"version": own["version"], "epoch": own["epoch"], "peer": peer})
        writers.start("put", "other")
        readers.call("get", returns="old")
        mirror("switch", east, west, *only(keyspace))
        writers.finish()
        put_all(west, "new", keyspace=keyspace)
        readers.call("get", returns="new")
        for node in east.nodes:
            node.kill()
        idle.call("get", returns="new")
        put_all(west, "moved", "news", keyspace)
        watchers.finish()
        holders.call("guarded_put", returns=True)
        holders.call("unlock", returns=True)
        assert max(waiters.finish()) <= status(west, keyspace)["handover"]["revision"], "a waiter has lost its place"


def test_the_listed_voters_do_not_host_the_keyspace() -> None:
    with Cluster(2) as east, Cluster(2) as west:
        for site in east, west:
            create(site[0], "shop", replicas=1, nodes=[site[0].name])
        follow_through(east, west, "shop")


def test_the_listed_nodes_are_host_only() -> None:
    with Cluster() as east, Cluster() as west:
        for site in east, west:
            add_host(site)
        follow_through(east, west, "default")


def test_a_read_waits_for_the_silent_hosts_of_the_primary() -> None:
    with Cluster() as east, Cluster() as west:
        await_catalog(host_only := add_host(east), "default", "not_hosted")
        put_all(east, "old")
        pair(east, west, "default")
        put_all(east, "new")
        east[0].kill()
        with Clients(west, address(host_only), timeout=1) as clients:
            clients.call("get", fails=["unavailable"])
        east[0].restart()
        with Clients(west, address(host_only)) as clients:
            clients.call("get", returns="new")


def test_a_read_leaves_an_empty_copy() -> None:
    with Cluster() as east, Cluster() as west:
        for site in east, west:
            create(site[0], "shop")
        put_all(east, "old", keyspace="shop")
        source = status(east, "shop")
        ok(west[0], "POST", "/keyspaces/shop/mirror/follow", {
            "version": status(west, "shop")["version"], "epoch": source["epoch"], "lineage": source["lineage"],
            "position": source["head"], "peer": {"cluster_id": source["cluster_id"], "address": urls(east)}})
        equal(status(west, "shop")["role"], "copying")
        for consistency in "linearizable", "stale":
            with Clients(west, east, KEYSPACE="shop", CONSISTENCY=consistency) as clients:
                clients.call("get", returns="old")


def test_a_copy_without_a_role_does_not_decide_the_cluster() -> None:
    body = json.dumps({"error": {"code": "unreachable", "message": "not yet", "retryable": True, "committed": "no"}})
    response = (f"HTTP/1.1 503 No\r\nConnection: close\r\nX-Kvstore-Cluster: {uuid.uuid4()}\r\n"
                f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}")

    def refuse(link: Link) -> None:
        link.read_request()
        link.client.sendall(response.encode())

    with Cluster() as east, Relay(None, refuse) as west, Clients(west.address, east) as clients:
        clients.call("put", value="new")
        clients.call("get", returns="new")


def test_a_refused_management_call_goes_to_the_primary() -> None:
    with Cluster() as east, Cluster() as west:
        copy_once(east, west)
        done = subprocess.run([CLIENT, "--server", f"{urls(west)},{urls(east)}", "keyspace", "create", "shop"],
                              capture_output=True, timeout=TIMEOUT, check=False)
        assert done.returncode == 0, done
        equal([request(site[0], "GET", "/keyspaces/shop")[0] for site in (east, west)], [200, 404])


def test_the_header_of_a_node_without_the_keyspace() -> None:
    def site(node: Node, keyspace: str, headers: dict[str, str] | None = None) -> tuple[int, str | None, bool]:
        code, fields, _ = request(node, "GET", f"/keyspaces/{keyspace}/kv", headers=headers)
        return code, fields["X-Kvstore-Site"], "X-Kvstore-Cluster" in fields

    with Cluster() as east, Cluster() as west:
        pair(east, west, "default")
        await_catalog(host_only := add_host(east), "shop", "keyspace_not_found")
        equal([site(node, "shop") for node in (east[0], west[0], host_only)],
              [(404, None, False), (404, "absent", False), (404, "absent", False)])
        equal(site(host_only, "default"), (421, None, True))
        equal(site(host_only, "default", {"X-Kvstore-Cluster": status(west)["cluster_id"]}),
              (421, f"elsewhere {address(east[0])}", True))
