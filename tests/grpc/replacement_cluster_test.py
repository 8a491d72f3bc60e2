"""Goal: kvstore-etcd guards a cluster against the same mistakes as etcd, and works with its scripts.

Method: real members, and a real etcd on their directories.
"""
import os
import subprocess

from harness import CLIENT, ROOT, TIMEOUT, Etcd, basic, equal, fails, wait_for
from replacement import get, members, run, start


def check_etcd_refuses(etcd):
    done = subprocess.run(etcd.command(), capture_output=True, text=True, timeout=TIMEOUT)
    assert done.returncode != 0 and "not a directory" in done.stderr, done


def test_etcd_refuses_the_directory():
    with members() as (node,), Etcd() as etcd:
        etcd.kv.Put(key=b"k", value=b"v")
        etcd.stop()
        for _ in range(2):
            subprocess.run([CLIENT, "snapshot", "restore", etcd.data_dir, "--force",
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


def test_auth_without_tls():
    """The steps of Bitnami's start script, on an address that is not a loopback one."""
    if not (host := os.environ.get("KVS_OWN_ADDRESS")):
        script = 'ip link set lo up; ip address add $KVS_OWN_ADDRESS dev lo; exec "$@"'
        subprocess.run(["env", "KVS_OWN_ADDRESS=10.0.0.1", "unshare", "--map-root-user", "--net", "sh", "-c", script,
                        "sh", ROOT / "tests/run", "grpc", "replacement-cluster-auth-without-tls"], check=True)
        return
    with members() as (node,):
        for flag in "listen-client-urls", "listen-peer-urls":
            node.flags[flag] = node.flags[flag].replace("127.0.0.1", "0.0.0.0")
        node.address = f"{host}:{node.grpc_port}"
        start(node)
        assert "TLS" in node.etcdctl("user", "add", "root:secret", ok=False)
        node.stop()
        node.variables = ["KVSTORE_SET=auth.allow_plaintext=true"]
        start(node)
        for command in ["user", "add", "root:secret"], ["user", "grant-role", "root", "root"], ["auth", "enable"]:
            node.etcdctl(*command)
        node.using(authorization=basic("root", "secret")).etcdctl("put", "k", "v")
        with fails("INVALID_ARGUMENT", "etcdserver: user name is empty"):
            node.kv.Range(key=b"k")


def test_auth_status_needs_no_user():
    with members() as (node,):
        start(node)
        node.etcdctl("user", "add", "root", "--no-password")
        assert "user passwd root" in node.etcdctl("auth", "enable", ok=False)
        node.auth.UserChangePassword(name="root", password="secret")
        node.etcdctl("auth", "enable")
        assert node.auth.AuthStatus().enabled
        assert '"enabled":true' in get(node.grpc_port, "/v3/auth/status", b"{}")[1]
        with fails("UNAUTHENTICATED", "etcdserver: invalid auth token"):
            node.auth.AuthStatus(metadata=[("token", "wrong")])


def test_no_member_is_added_while_one_of_three_is_down():
    with members(3) as nodes:
        start(*nodes)
        cluster, new = nodes[0].cluster, {"peerURLs": ["http://127.0.0.1:1"]}
        added = wait_for("a stable cluster", lambda: cluster.MemberAdd(**new, isLearner=True))
        cluster.MemberRemove(ID=added.member.ID)
        nodes[2].stop()
        wait_for("a leader", lambda: nodes[0].kv.Put(key=b"k"))
        for is_learner in True, False:
            with fails("UNAVAILABLE", "etcdserver: unhealthy cluster"):
                cluster.MemberAdd(**new, isLearner=is_learner)


def test_a_new_cluster_needs_equal_tokens():
    with members(2, {"initial-cluster-token": "one"}) as nodes:
        first, second = nodes
        second.flags["initial-cluster-token"] = "two"
        for node in nodes:
            node.start()
        wait_for("the explanation", lambda: "another initial cluster token" in first.log())
        for token in "one", "no longer matters":
            second.stop()
            second.flags["initial-cluster-token"] = token
            start(second)
            second.kv.Put(key=b"k")
