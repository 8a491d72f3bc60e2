"""Goal: over gRPC, which has no redirects, a client finds a keyspace's host behind a load balancer.

Method: a relay passes each connection to the next node.  Another counts those of the second server in the list.
"""
import itertools
import time

from backup.agent import client
from harness import Cluster, equal
from harness.relay import Link, Relay
from harness.api import ok
from harness.keyspaces import add_host


def connections_for_a_read(choose_nodes, delay_seconds=0):
    """Returns the number of connections to the balancer, and to the next server."""
    def balance(link):
        time.sleep(delay_seconds)
        Link(link.client, next(nodes).grpc_port).forward()

    with Cluster(1) as cluster:
        ok(cluster[0], "PUT", "/kv/k", b"v")
        nodes = itertools.cycle(choose_nodes(cluster[0], [add_host(cluster), add_host(cluster)]))
        with Relay(0, balance) as balancer, Relay(cluster[0].grpc_port) as other:
            client(f"--server={balancer.address},{other.address}", "--protocol=grpc", "--timeout=15s", "get", "k")
            return len(balancer.accepted), len(other.accepted)


def test_a_client_connects_again_until_it_reaches_a_host():
    equal(connections_for_a_read(lambda voter, hosts: [*hosts, voter]), (3, 0))


def test_a_client_leaves_an_address_with_one_node():
    equal(connections_for_a_read(lambda voter, hosts: hosts[:1]), (2, 1))


def test_a_slow_balancer_leaves_time_for_other_servers():
    balancer, other = connections_for_a_read(lambda voter, hosts: hosts, delay_seconds=2)
    assert balancer <= 3 and other == 1, (balancer, other)
