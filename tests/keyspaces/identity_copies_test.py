"""Goal: no restore, switch or failover gives anyone access that the cluster's users do not have.

Method: snapshots and mirrors of single keyspaces, between real servers.
"""
from backup.agent import Agent
from harness import Cluster, basic, equal, wait_for
from harness.api import ok, refusal, turn_auth_on
from harness.keyspaces import create
from harness.programs import client, run_client
from identity_test import QUICK, as_root, status_in
from mirror.mirrors import Mirror, mirror, status


def save(cluster, keyspace):
    client(cluster[0], *as_root(cluster), "--keyspace", keyspace, "snapshot", "save", cluster.dir / keyspace)
    return cluster.dir / keyspace


def restore_as(node, file, name):
    client(node, "snapshot", "restore", file, "--data-dir", node.data_dir, "--as-keyspace", name)
    create(node, name, restore_on=node.name)


def add_administrator(node, name, keyspace="shop"):
    ok(node, "PUT", "/auth/users/" + name, {"password": "theirs"})
    ok(node, "PUT", f"/keyspaces/{keyspace}/auth/users/{name}/roles/root")
    return basic(name, "theirs")


def test_a_copy_of_default_is_separate():
    with Cluster(1, settings=QUICK) as cluster:
        node = cluster[0]
        turn_auth_on(cluster)
        restore_as(node, save(cluster, "default"), "copy")
        assert "root's inherited password stops working" in client(node, *as_root(cluster), "auth", "unify", "--yes")
        equal(status_in(node, "copy", "Bearer " + ok(node, "POST", "/auth/keys", {})["key"]), 200)
        ok(node, "PUT", "/auth/users/root", {"password": "new"})
        equal([status_in(node, "copy", basic("root", one)) for one in ("secret", "new")], [401, 200])


def test_a_new_user_inherits_nothing_of_one_whom_a_restore_has_lost():
    with Cluster(1, settings=QUICK) as cluster:
        turn_auth_on(cluster)
        early, new = save(cluster, "default"), Cluster(1, settings=QUICK)
        create(cluster[0], "shop")
        bob = add_administrator(cluster[0], "bob")
        client(new[0], "snapshot", "restore", early, "--data-dir", new[0].data_dir)
        new.use(authorization=basic("root", "secret"))
        with new:
            ok(new[0], "PUT", "/auth/users/bob", {"password": "theirs"})
            restore_as(new[0], save(cluster, "shop"), "shop")
            wait_for("root's access", lambda: status_in(new[0], "shop", basic("root", "secret")) == 200)
            equal(status_in(new[0], "shop", bob), 403)


def test_a_restore_revives_no_key_and_no_password():
    with Cluster(1, settings=QUICK) as cluster:
        node = cluster[0]
        turn_auth_on(cluster)
        create(node, "shop")
        ann = node.using(authorization=add_administrator(node, "ann"))
        key = "Bearer " + ok(ann, "POST", "/keyspaces/shop/auth/keys", {"user": "root"})["key"]
        file = save(cluster, "shop")
        ok(node, "DELETE", "/auth/users/ann")
        restore_as(node, file, "copy")
        wait_for("root's access", lambda: status_in(node, "copy", basic("root", "secret")) == 200)
        equal(status_in(node, "copy", key), 401)

        root = ok(node, "POST", "/auth/keys", {})["key"]
        ok(node, "PUT", "/auth/users/root", {"password": None, "keep_keys": True})
        file.write_bytes(ok(node.using(authorization="Bearer " + root), "GET", "/admin/snapshot"))
        new = Cluster(1, settings=QUICK | {"auth.required": True, "auth.root_password_file": str(as_root(cluster)[-1])})
        client(new[0], "snapshot", "restore", file, "--data-dir", new[0].data_dir)
        new.use(authorization="Bearer " + root)
        with new:
            equal(status_in(new[0], "default", basic("root", "secret")), 401)


def root_key(node, authorization, keyspace="shop"):
    return "Bearer " + ok(node.using(authorization=authorization), "POST", f"/keyspaces/{keyspace}/auth/keys", {"user": "root"})["key"]


def restored(file, authorization, **settings):
    new = Cluster(1, settings=QUICK | settings)
    client(new[0], "snapshot", "restore", file, "--data-dir", new[0].data_dir)
    new.use(authorization=authorization)
    return new


def test_a_new_password_ends_keys_that_are_newer_than_the_restored_users():
    with Cluster(1, settings=QUICK) as cluster:
        node, root = cluster[0], basic("root", "secret")
        turn_auth_on(cluster)
        create(node, "shop")
        add_administrator(node, "ann")
        users = save(cluster, "default")
        ok(node, "PUT", "/auth/users/ann", {"password": "second"})
        key = root_key(node, basic("ann", "second"))
        with restored(users, root) as new:
            restore_as(new[0], save(cluster, "shop"), "shop")
            wait_for("the key's access", lambda: status_in(new[0], "shop", key) == 200)
            ok(new[0], "PUT", "/auth/users/ann", {"password": "third"})
            equal(status_in(new[0], "shop", key), 401)


def test_keys_that_outlive_a_password_still_end_with_their_maker():
    with Cluster(1, settings=QUICK) as cluster:
        node = cluster[0]
        turn_auth_on(cluster)
        create(node, "shop")
        ok(node, "PUT", "/auth/users/eve", {"password": "hers", "roles": ["root"]})
        old = root_key(node, basic("eve", "hers"), "default")
        ok(node, "PUT", "/auth/users/eve", {"password": None, "keep_keys": True})
        key = root_key(node, old)
        ok(node, "PUT", "/auth/users/root", {"password": "secret", "keep_keys": True})  # waits for the keyspace
        equal(status_in(node, "shop", key), 200)
        ok(node, "DELETE", "/auth/users/eve")
        equal([status_in(node, "shop", one) for one in (old, key)], [401, 401])


def test_a_keyspace_gets_the_first_password_once():
    with Cluster(1, settings=QUICK) as cluster:
        node, root, folder = cluster[0], basic("root", "secret"), cluster.dir / "backup"
        create(node, "shop")
        ok(node, "PUT", "/auth/roles/root", {})
        ok(node, "PUT", "/auth/users/root", {"roles": ["root"], "password": "secret"})
        # Only the replayed changes have the keyspace's root.
        with Agent(cluster, folder, *as_root(cluster)) as agent:
            agent.wait_log("stored a base", 2)
            cluster.use(authorization=root)
            ok(node, "PUT", "/auth", {"state": "on", "force": True})
            revision = ok(node, "PUT", "/keyspaces/shop/kv/k", "v")["revision"]
            selection = "--from", folder, "--keyspace=shop", f"--revision={revision}"
            wait_for("its change file", lambda: run_client(node, "backup", "export", *selection, code=None).returncode == 0)
            agent.kill()  # a stop could take another base
        settings = {"auth.required": True, "auth.root_password_file": str(as_root(cluster)[-1])}
        first = Cluster(1, settings=QUICK | settings)
        client(first[0], "backup", "restore", *selection, "--data-dir", first[0].data_dir)
        first.use(authorization=root)
        with first:
            equal(ok(first[0], "GET", "/kv/k")["value"], "dg==")
            key = root_key(first[0], root, "default")
            ok(first[0], "PUT", "/auth/users/root", {"password": None, "keep_keys": True})
            file = cluster.dir / "second"
            file.write_bytes(ok(first[0].using(authorization=key), "GET", "/admin/snapshot"))
        with restored(file, key, **settings) as second:
            equal([status_in(second[0], "default", one) for one in (key, root)], [200, 401])


def test_a_keyspace_stays_closed_elsewhere_and_gets_a_root():
    with Cluster(1, settings=QUICK) as cluster, Cluster(1) as other:
        turn_auth_on(cluster)
        create(cluster[0], "shop")
        file = save(cluster, "shop")
        restore_as(other[0], file, "shop")
        for state in "observe", "off":
            ok(other[0], "PUT", "/auth", {"state": state})
            equal(status_in(other[0], "shop", None), 401)
        alone = Cluster(1, settings=QUICK | {"auth.required": True, "auth.root_password_file": str(as_root(cluster)[-1])})
        client(alone[0], "snapshot", "restore", file, "--data-dir", alone[0].data_dir)
        alone.use(authorization=basic("root", "secret"))
        with alone:
            equal(status_in(alone[0], "default", basic("root", "secret")), 200)


def test_a_switch_takes_the_revocations_along_and_is_not_for_a_team():
    with Cluster(1, settings=QUICK) as east, Cluster(1, settings=QUICK) as west:
        turn_auth_on(east)
        for cluster in east, west:
            create(cluster[0], "shop")
        ann, file = add_administrator(east[0], "ann"), as_root(east)[-1]
        equal(refusal(east[0].using(authorization=ann), "POST", "/keyspaces/shop/mirror/demote", {})[0], 403)
        login = [flag for side in ("from", "to") for flag in (f"--{side}-user=root", f"--{side}-password-file={file}")]
        west.use(authorization=basic("root", "secret"))
        for name in "default", "shop":
            flags = *login, "--from-keyspace=" + name, "--to-keyspace=" + name
            with Mirror(east, west, "--allow-open-raft-port", *flags):
                wait_for("the copy", lambda name=name: status(west, name)["role"] == "standby")
        ok(east[0], "DELETE", "/auth/users/ann")
        mirror("switch", east, west, *flags)
        equal(status_in(west[0], "shop", ann), 401)
