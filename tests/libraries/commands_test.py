"""Goal: the long-running commands of kvstore-client survive what the libraries do.  Method: as in scenarios_test.py."""
from faulty_proxy import Proxies
from harness import BUILD, Cluster, Program, equal, wait_for
from network import Peers, balancer

CLIENT = BUILD / "bin/kvstore-client"


def test_a_waiter_leaves_a_cut_off_node():
    cluster = Cluster(3)
    with Peers(cluster) as peers, cluster, Proxies(cluster.nodes) as proxies, balancer(cluster.dir, proxies.urls) as url:
        cluster[0].http("POST", "/api/v1/leases", {"id": 7, "ttl": "1h"})
        cluster[0].http("PUT", "/api/v1/kv/job/7?lease=7", "holder")
        with Program([CLIENT, "--server", url, "lock", "job", "--ttl=1m", "--", "echo", "mine"]) as waiter:
            name = wait_for("the watch", lambda: [node for node, request in proxies.requests if "/watch" in request])[-1]
            peers.cut_off = next(node for node in cluster.nodes if node.name == name)
            wait_for("the cut", lambda: not peers.cut_off.is_ready())
            cluster.leader().http("DELETE", "/api/v1/leases/7")
            equal(waiter.receive(), "mine")


def test_a_mirror_outlasts_a_proxy_that_refuses():
    with (Cluster() as (source,), Cluster() as (standby,), Proxies([source]) as proxies,
          Program([CLIENT, "mirror", "run", "--from", proxies.urls[0], "--to", f"127.0.0.1:{standby.http_port}"])):
        for key in "abc":
            source.http("PUT", f"/api/v1/kv/{key}", "1")
            wait_for(key, lambda key=key: standby.http("GET", f"/api/v1/kv/{key}")[0] == 200)
            proxies.faults += [("/mirror", "foreign_refusal", 0)] * 3
