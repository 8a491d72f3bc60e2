"""Goal: a user, root's password and the state of auth exist once, and cover every keyspace.

Method: real servers at their defaults, with the commands of the manual.
"""
import json
import time

from harness import Cluster, equal, wait_for
from harness.api import ok, refusal, request, turn_auth_on
from harness.keyspaces import add_host, await_agreement, create, secure_alone
from harness.pki import Pki
from harness.programs import client
from harness.servers import basic

QUICK = {"auth.hash_cost": 1}
EVERYTHING = {"permissions": [{"access": ["read", "write"], "all": True}]}


def status_in(node, keyspace, authorization):
    return request(node.using(authorization=authorization), "PUT", f"/keyspaces/{keyspace}/kv/k", "v")[0]


def as_root(cluster, password="secret"):
    file = cluster.dir / "password"
    file.touch(0o600)
    file.write_text(password)
    return "--user=root", "--password-file", file


def test_auth_and_the_password_of_root_cover_every_keyspace():
    with Cluster(3, settings=QUICK) as cluster:
        node, host = cluster[0], add_host(cluster)
        create(node, "early", nodes=[one.name for one in cluster.nodes[:3]])
        create(node, "remote", nodes=[host.name])
        turn_auth_on(cluster)
        create(node, "late", nodes=[one.name for one in cluster.nodes[:3]])
        places = [(cluster[1], "early"), (host, "remote"), (cluster[2], "late")]
        for at, name in places:
            equal([status_in(at, name, one) for one in (None, basic("root", "secret"))], [401, 200])
        ok(node, "PUT", "/auth/users/root", {"password": "new"})
        cluster.use(authorization=basic("root", "new"))
        for at, name in places:
            equal([status_in(at, name, basic("root", one)) for one in ("secret", "new")], [401, 200])
        equal(refusal(node, "PUT", "/keyspaces/late/auth", {"state": "off"})[0], 409)
        await_agreement(node, "late")
        ok(node, "PUT", "/auth", {"state": "off"})
        equal([status_in(at, name, None) for at, name in places], [200] * 3)


def test_one_command_ends_all_credentials_of_a_person():
    pki = Pki()
    with Cluster(1, pki=pki, settings=QUICK) as cluster:
        node, names = cluster[0], ["shop", "jobs"]
        turn_auth_on(cluster)
        ok(node, "PUT", "/auth/users/bob", {"password": "his"})
        for name in [*names, "other"]:
            create(node, name)
        for name in names:
            ok(node, "PUT", f"/keyspaces/{name}/auth/users/bob/roles/root")
        session = ok(node, "POST", "/keyspaces/shop/auth/login", {"user": "bob", "password": "his"})["token"]
        key = ok(node, "POST", "/auth/keys", {"user": "bob"})["key"]
        bobs = [node.using(authorization=one) for one in (basic("bob", "his"), "Bearer " + session, "Bearer " + key)]
        bobs.append(node.using(authorization=None, tls=pki.user("bob")))

        def statuses(name):
            return {request(bob, "PUT", f"/keyspaces/{name}/kv/k", "v")[0] for bob in bobs}

        equal([statuses(name) for name in [*names, "other", "default"]], [{200}, {200}, {403}, {403}])
        lease = ok(bobs[0], "POST", "/keyspaces/shop/leases", {"ttl": "1h"})["id"]
        equal(ok(node, "GET", "/keyspaces/shop/history?key=k&limit=1")["events"][0]["user"], "bob")
        ok(node, "DELETE", "/auth/users/bob")
        equal([statuses(name) for name in names], [{401}, {401}])
        wait_for("his lease to end", lambda: request(node, "GET", f"/keyspaces/shop/leases/{lease}")[0] == 404)
        ok(node, "PUT", "/auth/users/bob", {"password": "his"})
        equal(status_in(node, "shop", basic("bob", "his")), 403)


def test_a_team_manages_only_its_keyspace():
    with Cluster(1, settings=QUICK) as cluster:
        node = cluster[0]
        create(node, "shop", keys_max=9)
        ok(node, "PUT", "/auth/users/alice", {"password": "hers"})
        ok(node, "PUT", "/keyspaces/shop/auth/users/alice/roles/root")
        turn_auth_on(cluster)
        ok(node, "PUT", "/auth/roles/agent", EVERYTHING | {"cluster_wide": True})
        ok(node, "PUT", "/auth/users/agent", {"roles": ["agent"], "password": "of the agent"})
        alice, base = node.using(authorization=basic("alice", "hers")), "/keyspaces/shop/auth"
        equal(ok(alice, "GET", "/keyspaces/shop/cluster/status")["keys_max"], 9)
        equal(refusal(alice, "DELETE", base + "/users/agent"), (404, "user_not_found"))
        equal(refusal(alice, "POST", base + "/keys", {"user": "agent"}), (404, "user_not_found"))
        equal(refusal(alice, "PUT", base + "/roles/mine", {"cluster_wide": True})[0], 400)
        equal(refusal(alice, "PUT", "/auth/users/x", {})[0], 403)
        ok(alice, "PUT", base + "/users/agent", {"password": "of the team"})
        equal([status_in(node, "shop", basic("agent", one)) for one in ("of the agent", "of the team", "x")],
              [200, 403, 401])
        agent = node.using(authorization=basic("agent", "of the agent"))
        equal(ok(agent, "GET", base + "/roles/agent")["cluster_wide"], True)
        equal(refusal(agent, "PUT", base + "/users/agent", {"password": "taken"})[0], 403)
        assert b"$y$" not in ok(node, "GET", "/keyspaces/" + create(node, "new")["name"] + "/admin/snapshot")
        equal(status_in(node, "new", agent.authorization), 200)
        ok(node, "PUT", "/auth/roles/agent", {"cluster_wide": False})
        equal(status_in(node, "new", agent.authorization), 403)


def test_a_delegate_cannot_change_a_cluster_wide_role():
    with Cluster(1, settings=QUICK) as cluster:
        node, grant = cluster[0], {"access": ["read"], "prefix": "app/"}
        turn_auth_on(cluster)
        ok(node, "PUT", "/auth/roles/wide", {"cluster_wide": True})
        ok(node, "PUT", "/auth/roles/lead", {"permissions": [{"access": ["grant"], "prefix": "app/"}]})
        ok(node, "PUT", "/auth/users/lead", {"roles": ["lead", "wide"], "password": "hers"})
        lead = node.using(authorization=basic("lead", "hers"))
        ok(lead, "POST", "/auth/roles/lead/permissions", grant | {"prefix": "app/x"})
        equal(refusal(lead, "POST", "/auth/roles/wide/permissions", grant)[0], 403)


def test_a_revocation_names_the_keyspace_that_has_missed_it():
    with Cluster(1, settings=QUICK) as cluster:
        node, host = cluster[0], add_host(cluster)
        create(node, "remote", nodes=[host.name])
        turn_auth_on(cluster)
        ok(node, "PUT", "/auth/users/bob", {"roles": ["root"], "password": "his"})
        host.kill()
        ok(node, "PUT", "/auth/users/new", {})
        ok(node, "PUT", "/auth/roles/local", {})
        ok(node, "DELETE", "/auth/roles/local")
        for _ in range(2):
            status, _, body = request(node, "DELETE", "/auth/users/bob?timeout=2s")
            equal((status, body["error"]["code"]), (409, "pending"))
            assert "'remote'" in body["error"]["message"], body
        host.restart()
        wait_for("the keyspace", lambda: refusal(node, "DELETE", "/auth/users/bob")[1] == "user_not_found")
        node.kill()
        host.kill()
        host.start()
        wait_for("root without 'default'", lambda: status_in(host, "remote", basic("root", "secret")) == 200)
        equal(status_in(host, "remote", basic("bob", "his")), 401)


def test_a_keyspace_that_has_secured_itself_stays_separate_until_it_agrees():
    with Cluster(1, settings=QUICK) as cluster:
        node = cluster[0]
        ok(node, "PUT", "/auth/users/early", {})
        create(node, "own")
        team = secure_alone(node, "own", "of the team")
        equal(refusal(team, "POST", "/keyspaces/own/auth/unify", {})[0], 409)
        turn_auth_on(cluster)
        equal(status_in(node, "own", basic("root", "secret")), 401)
        assert b"early" not in ok(team, "GET", "/keyspaces/own/admin/snapshot")
        status, _, body = request(node, "PUT", "/auth/users/root", {"password": "secret"})
        assert status == 409 and "'own'" in body["error"]["message"], body
        assert "on,separate" in client(node, *as_root(cluster), "keyspace", "list")
        assert "keyspace 'own'" in client(node, *as_root(cluster), "auth", "unify", "--yes", code=6)
        client(node, *as_root(cluster, "of the team"), "--keyspace=own", "auth", "unify", "--yes")
        wait_for("the cluster's root", lambda: status_in(node, "own", basic("root", "secret")) == 200)
        equal(status_in(node, "own", team.authorization), 200)
        ok(node, "PUT", "/auth/users/root", {"password": "secret"})


def test_deleting_a_user_names_its_local_namesakes():
    with Cluster(1, settings=QUICK) as cluster:
        node = cluster[0]
        turn_auth_on(cluster)
        for name in "a", "b", "c":
            create(node, name)
        for base in "", "/keyspaces/a", "/keyspaces/c":
            ok(node, "PUT", base + "/auth/users/bob", {"roles": ["root"], "password": "his"})
        delete = [*as_root(cluster), "user", "delete", "bob"]
        assert "remains in a, c" in client(node, *delete, code=5)
        equal([status_in(node, name, basic("bob", "his")) for name in "abc"], [200, 401, 200])
        assert "deleted in a, c" in client(node, *delete, "--everywhere")
        equal([status_in(node, name, basic("bob", "his")) for name in "abc"], [401] * 3)
        assert "there is no user" in client(node, *delete, code=1)


def test_grants_survive_a_restore_but_revoked_users_do_not():
    with Cluster(1, settings=QUICK) as cluster:
        node, file = cluster[0], cluster.dir / "snapshot"
        turn_auth_on(cluster)
        create(node, "shop")
        for name in "ann", "bob":
            ok(node, "PUT", "/auth/users/" + name, {"password": "theirs"})
            ok(node, "PUT", f"/keyspaces/shop/auth/users/{name}/roles/root")
        client(node, *as_root(cluster), "--keyspace=shop", "snapshot", "save", file)
        ok(node, "DELETE", "/auth/users/bob")
        client(node, "snapshot", "restore", file, "--data-dir", node.data_dir, "--as-keyspace=copy")
        create(node, "copy", restore_on=node.name)
        equal([status_in(node, "copy", one) for one in (None, basic("ann", "theirs"), basic("bob", "theirs"))],
              [401, 200, 401])


def test_the_audit_log_names_the_user_of_a_refused_credential():
    with Cluster(1, settings=QUICK) as cluster:
        node, file = cluster[0], cluster.dir / "audit"
        node.settings["audit.file"] = str(file)
        node.restart()
        turn_auth_on(cluster)
        create(node, "shop")
        for user in "root", "a password, typed as the name":
            equal(status_in(node, "shop", basic(user, "wrong")), 401)
        wait_for("the lines", lambda: file.read_text().count("login_failed") == 2)
        lines = [json.loads(line) for line in file.read_text().splitlines() if "login_failed" in line]
        equal([line.get("claimed_user") for line in lines], ["root", None])


def test_top_covers_every_keyspace():
    with Cluster(1) as cluster:
        node = cluster[0]
        create(node, "events")

        def has_the_load():
            ok(node, "PUT", "/keyspaces/events/kv/flood/k", "v")
            time.sleep(0.2)
            rows = json.loads(client(node, "--format=json", "top"))["prefixes"]
            return any(row["keyspace"] == "events" and row["prefix"] == "flood/" for row in rows)

        wait_for("the load", has_the_load)
        assert "KEYSPACE" in client(node, "top")


def test_keys_end_with_the_password_that_made_them_in_any_keyspace():
    with Cluster(1, settings=QUICK) as cluster:
        node, file = cluster[0], cluster.dir / "new"
        turn_auth_on(cluster)
        file.touch(0o600)
        file.write_text("hers")
        client(node, *as_root(cluster), "keyspace", "create", "shop", "--admin=ann", "--new-password-file", file)
        ann = node.using(authorization=basic("ann", "hers"))

        def new_key(maker, path="/keyspaces/shop"):
            return "Bearer " + ok(maker, "POST", path + "/auth/keys", {"user": "root" if path else "ann"})["key"]

        of_root = new_key(node)
        for command in ["passwd", "ann", "--new-password-file", file], ["delete", "ann"]:
            keys = [new_key(ann), new_key(node.using(authorization=new_key(ann, "")))]
            keys.append(new_key(node.using(authorization=keys[0])))
            ok(ann, "POST", "/auth/logout")
            ok(node, "PUT", "/auth/users/ann", {"password": "hers", "keep_keys": True})
            equal({status_in(node, "shop", key) for key in keys}, {200})
            equal(client(node, *as_root(cluster), "user", *command).count("of user root in shop"), 3)
            equal([status_in(node, "shop", key) for key in [of_root, *keys]], [200, 401, 401, 401])


def test_keys_end_with_the_user_whose_certificate_made_them():
    pki = Pki()
    with Cluster(1, pki=pki, settings=QUICK) as cluster:
        node = cluster[0]
        turn_auth_on(cluster)
        ok(node, "PUT", "/auth/users/ann", {"password": None, "roles": ["root"]})
        create(node, "shop")
        keys = {name: ["Bearer " + ok(node.using(authorization=None, tls=pki.user(name)), "POST", path + "/auth/keys",
                                      {"user": "root"})["key"] for path in ("", "/keyspaces/shop")]
                for name in ("ann", "root")}
        equal([status_in(node, "shop", key) for key in keys["ann"]], [200, 200])
        ok(node, "DELETE", "/auth/users/ann")
        equal([status_in(node, "shop", key) for key in keys["ann"]], [401, 401])
        ok(node, "PUT", "/auth/users/root", {"password": "new"})
        equal([status_in(node, "shop", key) for key in keys["root"]], [200, 200])


def test_only_the_leader_unifies_without_forwarding():
    with Cluster(2, settings={"raft.election_timeout_ms": 3000}) as cluster:
        create(cluster[0], "shop")
        leader = wait_for("a leader", lambda: ok(cluster[0], "GET", "/keyspaces/shop")["leader"])
        follower = next(node for node in cluster.nodes if node.name != leader)
        equal(refusal(follower, "POST", "/keyspaces/shop/auth/unify?forward=false", {})[0], 421)
        equal(ok(follower, "POST", "/keyspaces/shop/auth/unify", {})["was_unified"], False)
