"""Goal: kvstore-etcd guards a cluster against the same mistakes as etcd, and works with its scripts.

Method: real members, and a real etcd on their directories.
"""
import subprocess

from harness import BUILD, TIMEOUT, Etcd, equal, wait_for
from replacement import members, run, start


def check_etcd_refuses(etcd):
    done = subprocess.run(etcd.command(), capture_output=True, text=True, timeout=TIMEOUT)
    assert done.returncode != 0 and "not a directory" in done.stderr, done


def test_etcd_refuses_the_directory():
    with members() as (node,), Etcd() as etcd:
        etcd.kv.Put(key=b"k", value=b"v")
        etcd.stop()
        for _ in range(2):
            subprocess.run([BUILD / "bin/kvstore-client", "snapshot", "restore", etcd.data_dir, "--force",
                            "--data-dir", node.data_dir], check=True)
        etcd.data_dir, guard = node.data_dir, node.data_dir / "member"
        for _ in range(2):
            check_etcd_refuses(etcd)
            guard.unlink()  # as an earlier version leaves it
            start(node)
            node.stop()

        guard.unlink()
        etcd.start()
        wait_for("etcd", lambda: etcd.kv.Put(key=b"k", value=b"of etcd"))
        assert "set_etcd_data_aside=true" in run(*node.command()[2:], code=1)[1]
        node.flags["set"] = "set_etcd_data_aside=true"
        assert "etcd is using" in run(*node.command()[2:], code=1)[1]
        etcd.stop()
        start(node)
        equal(node.kv.Range(key=b"k").kvs[0].value, b"v")
        assert (node.data_dir / "member.etcd-1/snap/db").exists()
        check_etcd_refuses(etcd)
