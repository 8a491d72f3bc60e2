"""Goal: a restore has the users, roles, service keys and quotas of its moment, or fails.

Method: changes the rules of a real server, and compares them with those of restored servers.  Agents
are killed, because a clean stop stores a base that has the rules.
"""
import json
from typing import Any

from agent import CALM, Agent, call, client, new_key, put
from cluster.security.guarded import ROOT_PASSWORD, Guarded
from harness import Cluster, Node, equal
from restoring import LIGHT, restore, running

SETTINGS = CALM | LIGHT | {"auth.hash_cost": 1}


def rules_of(node: Node) -> list[Any]:
    return [call(node, "GET", path)[path.rpartition("/")[2]]
            for path in ("/auth/users", "/auth/roles", "/auth/keys", "/namespaces")]


def check_restore(agent: Agent, rules: list[Any], *flags: object, is_complete: bool = True) -> None:
    node = agent.cluster.make_node("--bootstrap")
    report = restore(agent.destination, node, *flags)
    with running(node):
        equal(rules_of(node), rules)
        put(node, "writable", "v")
    agent.cluster.nodes.remove(node)
    equal(report["rules_complete"], is_complete)


def add_user(node: Node, name: str) -> int:
    """Returns a revision that has the user."""
    call(node, "PUT", f"/auth/users/{name}", {})
    return int(put(node, "app/" + name, "v"))


def test_a_revoked_key_stays_revoked() -> None:
    with Cluster(settings=SETTINGS) as cluster:
        node = cluster[0]
        add_user(node, "app")
        key = call(node, "POST", "/auth/keys", {"user": "app"})["id"]
        with Agent(cluster, cluster.dir / "to") as agent:
            agent.wait_saved()
            call(node, "DELETE", f"/auth/keys/{key}")
            agent.wait_saved(node.status()["revision"] + 1)  # only the status key changes
            agent.kill()
        check_restore(agent, rules_of(node))


def test_each_moment_while_the_agent_was_down() -> None:
    with Cluster(settings=SETTINGS) as cluster:
        node, agent, moments = cluster[0], Agent(cluster, cluster.dir / "to"), {}
        with agent:
            agent.wait_saved(add_user(node, "first"))
        for method, path, body in (("PUT", "/auth/roles/app", {}),
                                   ("PUT", "/auth/users/app", {"roles": ["app"]}),
                                   ("PUT", "/namespaces/app", {"keys_max": 50}),
                                   ("DELETE", "/auth/users/first", None),
                                   ("DELETE", "/namespaces/app", None)):
            call(node, "POST", "/leases", {"ttl": "1h"})
            call(node, method, path, body)
            revision = put(node, f"app/{len(moments)}", "v")
            moments[revision] = rules_of(node)
        with agent:
            agent.wait_log("stored a base", 2)
        for revision, rules in moments.items():
            check_restore(agent, rules, "--revision", revision, "--allow-revoked")


def test_overlapping_files_of_two_agents() -> None:
    with Cluster(settings=SETTINGS) as cluster, Agent(cluster, cluster.dir / "to") as first:
        node = cluster[0]
        first.wait_saved()
        with Agent(cluster, first.destination, "--name", "second", changes="250ms") as second:
            second.wait_log("stored a base")
            for number in range(12):
                call(node, "POST", "/leases", {"ttl": "1h"})
                first.wait_saved(add_user(node, f"user{number}"))
        first.stop()
        for base in first.catalog()["bases"][1:]:
            (first.destination / base["path"]).unlink()
        check_restore(first, rules_of(node))


def test_compacted_events() -> None:
    """The watch has delivered all revisions, so only the rules have a gap."""
    with Cluster(settings=SETTINGS) as cluster, Agent(cluster, cluster.dir / "to", changes="1s") as agent:
        node = cluster[0]
        agent.wait_saved()
        agent.wait_saved(add_user(node, "first"))
        names = (f"user{number}" for number in range(1000))

        def lose_an_event() -> bool:
            add_user(node, next(names))
            revisions = [put(node, "k", "v") for _ in range(2)]
            call(node, "POST", "/admin/compact", {"revision": revisions[-1] - 1})
            agent.wait_saved(revisions[-1])
            return "gap: changes of users" in agent.log()
        agent.wait_until("a lost event", lose_an_event)
        agent.wait_log("stored a base (gap)")
        agent.wait_saved(add_user(node, "last"))
        agent.kill()
        check_restore(agent, rules_of(node))


def test_auth_that_is_turned_on_after_the_base() -> None:
    """The base has no session secret, and a trial restore does not know the password."""
    with Cluster(settings=SETTINGS) as cluster:
        key = new_key(cluster.dir / "key")
        agent = Agent(cluster, cluster.dir / "to", "--key-file", key)
        with agent:
            agent.wait_saved()
        root, login = Guarded(cluster).root, {"user": "root", "password": ROOT_PASSWORD}
        session = call(root, "POST", "/auth/login", login)["token"]
        call(root, "PUT", "/namespaces/app", {"keys_max": 5})
        agent.env["KVSTORE_TOKEN"] = cluster.authorization.split()[1]
        with agent:
            agent.wait_log("stored a base", 2)
        (agent.destination / agent.catalog()["bases"][-1]["path"]).unlink()
        client("backup", "verify", "--from", agent.destination, "--key-file", key, "--restore")

        node = cluster.make_node("--bootstrap")
        node.settings["encryption.restore_key"] = f"file:{key}"
        restore(agent.destination, node, "--key-file", key)
        equal(json.loads((node.data_dir / "restore.json").read_text())["format"], 2)
        with running(node):
            equal(rules_of(node), rules_of(root))
            for token, status in ((call(node, "POST", "/auth/login", login)["token"], 200), (session, 401)):
                equal(node.using(authorization="Bearer " + token).http("GET", "/api/v1/kv")[0], status)
