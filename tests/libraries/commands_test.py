"""Goal: the commands of kvstore-client survive what the libraries do.  Method: as in scenarios_test.py."""
import subprocess

from faulty_proxy import PATIENT_NODE, Proxies
from harness import CLIENT, OVERHEAD, TIMEOUT, Cluster, Program, equal, wait_for
from network import Peers, balancer



def exit_code(urls, *arguments, timeout=9 * OVERHEAD):
    return subprocess.run([CLIENT, "--server", ",".join(urls), f"--timeout={timeout}s", *arguments], timeout=TIMEOUT).returncode


def test_slow_responses_succeed():
    with Cluster(3, settings=PATIENT_NODE) as cluster, Proxies(cluster.nodes) as proxies:
        proxies.delay = 3.1 * OVERHEAD
        equal(exit_code(proxies.urls, "lease", "list"), 0)


def test_a_put_passes_a_silent_node_behind_one_address():
    with Cluster() as cluster, Proxies(cluster.nodes) as proxies:
        proxies.faults.append(("PUT", "hold", 0))
        equal(exit_code(proxies.urls, "put", "a", "1", timeout=5), 0)  # then the server closes a silent connection


def test_a_foreign_response_is_no_revocation():
    with Cluster() as cluster, Proxies(cluster.nodes) as proxies:
        proxies.faults.append(("DELETE", "foreign_ok", 0))
        equal(exit_code(proxies.urls, "lease", "revoke", "7"), 4)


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
