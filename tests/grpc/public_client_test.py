"""Goal: Debian's python3-etcd3 works with kvstore.  Method: the scenario of tests/clients."""
import sys

from harness import ROOT, TIMEOUT, Cluster, Program, equal


def run_with_failures(command):
    """Runs a program of tests/clients, whose README describes the dialogue."""
    with Cluster(3) as cluster:
        nodes = [cluster.leader(), *cluster.followers()]
        with Program([*command, *(node.address for node in nodes)]) as program:
            equal(program.receive(8 * TIMEOUT), "ok")  # Java compiles the program first
            for node in nodes:
                node.kill()
                program.send("step")
                equal(program.receive(2 * TIMEOUT), "ok")
                node.restart()
            program.process.stdin.close()
            equal(program.process.wait(2 * TIMEOUT), 0)
        equal(cluster.etcdctl("get", "", "--prefix"), "counter\n4\n")


def test_python():
    run_with_failures([sys.executable, ROOT / "tests/clients/python/failover.py"])
