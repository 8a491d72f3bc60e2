"""Goal: a value of 64 MiB goes up and down with less than 32 MiB of extra memory, also if retried.

Method: compares the client's peak memory with its memory after a small transfer.
"""
import filecmp
import os

from faulty_proxy import Proxies
from harness import MIB, Cluster, Server, equal
from languages import Driver


def check(language):
    with (Cluster() as cluster, Proxies(cluster.nodes) as proxies,
          Driver(language, 60, SERVER=proxies.urls[0]) as driver):
        def transfer(size):
            source, copy = cluster.dir / "source", cluster.dir / "copy"
            source.write_bytes(os.urandom(size))
            revision = driver.call("upload", key="large", value=str(source))
            driver.call("download", key="large", value=str(copy))
            assert filecmp.cmp(source, copy, shallow=False)
            return revision

        equal(transfer(0), 2)
        before = Server.rss(driver, "VmRSS")
        proxies.faults += [("PUT", "drop", 0), ("GET /api/v1/kv/", "cut", 40), ("GET /api/v1/kv/", "cut", 20 * MIB)]
        equal((transfer(64 * MIB), proxies.faults), (3, []))
        extra = Server.rss(driver, "VmHWM") - before
        print(f"{extra / MIB:.1f} MiB of extra memory")
        assert extra < 32 * MIB


def test_python():
    check("python")


def test_go():
    check("go")


def test_typescript():
    check("typescript")


def test_cpp():
    check("cpp")
