"""Goal: each revocation in etcd reaches its standby.

Method: changes the users of the real etcd of $ETCD, and reads the standby with their sessions.
"""
import contextlib
import os
import re
import subprocess
from pathlib import Path

import grpc
from etcd_test import TlsEtcd
from harness import TIMEOUT, Cluster, Etcd, Stream, basic, equal, wait_for
from harness.pki import Pki
from mirrors import Mirror, as_root, await_copy, command, copy_once, create, keys, mirror, ok, request, status


def run(etcd, *lines):
    for line in lines:
        etcd.etcdctl(*line.split())


def secure(etcd, target, *names):
    """Turns auth on.  Each user can read the key k through a role of the same name."""
    for name in names:
        run(etcd, f"user add {name}:old", f"role add {name}", f"role grant-permission {name} read k",
            f"user grant-role {name} {name}")
    run(etcd, "user add root:secret", "auth enable", "--user=root:secret put k v")
    etcd.use(authorization=basic("root", "secret"))
    return logins(target)


def logins(target):
    return [*as_root(target, "from", "secret"), *as_root(target, "to", "secret")]


def session(target, name, password="old"):
    token = ok(target[0], "POST", "/auth/login", {"user": name, "password": password})["token"]
    return target[0].using(authorization="Bearer " + token)


def await_read(user, code, key="k"):
    wait_for(f"status {code}", lambda: request(user, "GET", "/kv/" + key)[0] == code)


def named_login(output):
    return re.search(r"--to-user root --to-password-file \S+\.password", output)[0].split()


def check_closed(etcd, target, *flags, code=6):
    """Runs a mirror that must close its standby with a new password.  Returns the flags that it names."""
    output = mirror("run", etcd, target, "--keep-dir", target.dir / "kept", *flags, code=code)
    equal(request(target[0], "GET", "/kv/k")[0], 401)
    login = named_login(output)
    file = Path(login[-1])
    equal((file.parent.parent, file.stat().st_mode & 0o777), (target.dir / "kept", 0o600))
    assert file.read_text() not in output
    target.use(authorization=basic("root", file.read_text()))
    return login


def check_move_continues(etcd, target, login):
    run(etcd, "user add later:old", "user grant-role later root", "put later v")
    flags = *as_root(target, "from", "secret"), *login
    with Mirror(etcd, target, *flags) as running:
        await_copy(etcd, target)
        mirror("switch", etcd, target, *flags)
        equal(running.bases(), 0)
    await_read(session(target, "later"), 200, "later")
    equal(request(target[0].using(authorization=None), "GET", "/kv/later")[0], 401)


def test_revocations_arrive():
    names = ["deleted", "demoted", "limited", "changed", "again", "offline", "kept"]
    with Etcd("--bcrypt-cost=4") as etcd, Cluster() as target:
        flags = secure(etcd, target, *names)
        with Mirror(etcd, target, "--allow-open-raft-port", *flags) as running:
            running.await_log("copying changes")
            users = {name: session(target, name) for name in names}
            run(etcd, "user delete deleted", "user revoke-role demoted demoted", "role revoke-permission limited k")
            for name, code in ("deleted", 401), ("demoted", 403), ("limited", 403):
                await_read(users[name], code)
            etcd.etcdctl("user", "passwd", "changed", "--interactive=false", input="new\n")
            await_read(users["changed"], 401)
            await_read(session(target, "changed", "new"), 200)
        run(etcd, "user delete offline", "user delete again", "user add again:old", "user grant-role again again")
        with Mirror(etcd, target, *flags) as running:
            for name, code in ("offline", 401), ("again", 401), ("kept", 200):
                await_read(users[name], code)
            equal(running.bases(), 0)


def test_auth_is_turned_on_later():
    pki = Pki()
    root = pki.user("root")  # with this certificate, no call of the mirror fails
    tls = [f"--from-cacert={root}/ca.crt", f"--from-cert={root}/client.crt", f"--from-key={root}/client.key"]
    for source, flags in (Etcd("--bcrypt-cost=4"), []), (TlsEtcd(pki), tls):
        with source as etcd, Cluster() as target, Mirror(etcd, target, *flags, *logins(target)) as running:
            running.await_log("copying changes")
            with Stream(target[0].watch.Watch) as anyone:
                anyone.send(create_request={"key": b"k"})
                assert anyone.receive().created
                secure(etcd, target)
                with contextlib.suppress(grpc.RpcError):
                    assert anyone.receive().canceled
            await_read(target[0], 401)
            target.use(authorization=basic("root", "secret"))
            await_read(target[0], 200)
            reported = status(target)["report_time_ms"]
            wait_for("a report", lambda target=target, reported=reported: status(target)["report_time_ms"] > reported)


def test_the_last_user_and_a_mirror_without_a_login():
    with Etcd("--bcrypt-cost=4") as etcd, Cluster() as target:
        run(etcd, "user add last:x")
        copy_once(etcd, target)
        run(etcd, "user delete last", "put earlier v")
        copy_once(etcd, target)
        equal(target.etcdctl("user", "list"), "")
        secure(etcd, target)
        login = check_closed(etcd, target)
        equal(keys(target), ["earlier"])
        check_move_continues(etcd, target, login)


def test_a_root_that_has_arrived_in_part():
    for before, after in (("user add root:secret", "user grant-role root root"),
                          ("role add root", "user add root:secret;user grant-role root root"),
                          ("user add root --no-password", "user delete root;user add root:secret")):
        with Etcd("--bcrypt-cost=4") as etcd, Cluster() as target:
            run(etcd, before)
            copy_once(etcd, target)
            run(etcd, *after.split(";"), "auth enable")
            etcd.use(authorization=basic("root", "secret"))
            if before.endswith(":secret"):
                assert "the last password of root that arrived" in mirror("run", etcd, target, code=6)
                equal(request(target[0], "GET", "/kv/k")[0], 401)
                target.use(authorization=basic("root", "secret"))
                login = as_root(target, "to", "secret")
            else:
                login = check_closed(etcd, target)
            check_move_continues(etcd, target, login)


def test_a_mirror_with_a_useless_login_closes_its_standby():
    for user, password, code in ("root", "wrong", 6), ("reader", "old", 7):
        with Etcd("--bcrypt-cost=4") as etcd, Cluster() as target:
            copy_once(etcd, target)
            secure(etcd, target, "reader")
            run(etcd, "role grant-permission reader read health")
            file = as_root(target, "from", password)[1]
            check_move_continues(etcd, target, check_closed(etcd, target, "--from-user", user, file, code=code))


def test_a_running_mirror_closes_its_standby_despite_a_bad_keep_dir():
    with Etcd("--bcrypt-cost=4") as etcd, Cluster() as target:
        (target.dir / "file").touch()
        run(etcd, "user add root --no-password", "user grant-role root root")
        with subprocess.Popen(command("run", etcd, target, "--keep-dir", target.dir / "file"), text=True,
                              stderr=subprocess.PIPE, env=os.environ | {"TMPDIR": str(target.dir)}) as running:
            await_copy(etcd, target)
            etcd.auth.AuthEnable()
            output = running.communicate(timeout=TIMEOUT)[1]
        equal(request(target[0], "GET", "/kv/k")[0], 401)
        assert f"--to-password-file {target.dir}/kvstore-mirror-" in output, output


def test_a_copy_of_prefixes_is_closed_too():
    for has_login in False, True:
        with Etcd("--bcrypt-cost=4") as etcd, Cluster() as target:
            copy_once(etcd, target, "--prefix=k")
            from_root = secure(etcd, target)[:2]
            mirror("run", etcd, target, "--prefix=k", "--allow-open-standby", code=6)
            equal(keys(target), [])
            login = check_closed(etcd, target, "--prefix=k", *from_root * has_login, code=5 if has_login else 6)
            copy_once(etcd, target, "--prefix=k", *from_root, *login)
            equal(keys(target), ["k"])


def test_only_the_standby_of_this_etcd_is_closed():
    with Etcd("--bcrypt-cost=4") as etcd, Etcd("--bcrypt-cost=4") as other, Cluster() as target:
        create(target[0], "copy")
        with Mirror(etcd, target, "--to-keyspace=copy"):
            await_copy(etcd, target, "copy")
        secure(other, target)
        mirror("run", other, target, "--to-keyspace=copy", code=6)
        equal(keys(target, "copy"), [])
        from_root = secure(etcd, target)[:2]
        output = mirror("run", None, target, "--to-keyspace=copy", "--keep-dir", target.dir / "kept",
                        f"--from-etcd={etcd.address},{etcd.address}", code=6)
        equal(request(target[0], "GET", "/keyspaces/copy/kv/k")[0], 401)
        equal(keys(target), [])
        mirror("switch", etcd, target, "--to-keyspace=copy", *from_root, *named_login(output))


def test_a_mirror_without_a_login_closes_its_standby():
    with Etcd("--bcrypt-cost=4") as etcd, Cluster() as target:
        run(etcd, "user add root:secret", "user grant-role root root")
        copy_once(etcd, target)
        run(etcd, "auth enable")
        assert "now has auth on" in mirror("run", etcd, target, code=6)
        await_read(target[0], 401)
        etcd.etcdctl("--user=root:secret", "user", "passwd", "root", "--interactive=false", input="new\n")
        flags = *as_root(target, "from", "new"), *as_root(target, "to", "secret")
        assert "root has another password" in mirror("switch", etcd, target, *flags)


def test_a_user_that_cannot_be_converted():
    with Etcd("--bcrypt-cost=4") as etcd, Cluster() as target:
        flags = secure(etcd, target, "deleted")
        with Mirror(etcd, target, "--allow-open-raft-port", *flags) as running:
            running.await_log("copying changes")
            user = session(target, "deleted")
            run(etcd, f"user add {'a' * 129}:x", "user delete deleted")
            await_read(user, 401)
            running.await_log("not copied to the standby: user 'aaa")
            assert "change or delete it" in mirror("switch", etcd, target, *flags, code=5)


def test_unchanged_users_need_no_snapshot():
    with Etcd("--bcrypt-cost=4") as etcd, Cluster() as target:
        flags = secure(etcd, target)
        with Mirror(etcd, target, "--allow-open-raft-port", *flags) as running:
            running.await_log("copying changes")
            root = session(target, "root", "secret")
            for number in range(10):
                run(etcd, f"put {number} v")
                await_read(root, 200, str(number))
            metrics = etcd.request("GET", "/metrics")[1].decode()
            equal(re.findall(r'grpc_server_started_total\{grpc_method="Snapshot".* (\d+)', metrics), ["1"])
