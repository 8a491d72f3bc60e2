"""Goal: the console creates, opens and deletes keyspaces, and shows only the keys of the open one.

Method: Chromium and three real nodes.
"""
import json

from console import audit, confirm, console, put, refused, see_links, stored, three_nodes, url_of
from harness import equal, wait_for
from harness.api import ok
from harness.keyspaces import create, encrypted_node
from harness.programs import client


def test_create_open_and_delete():
    with three_nodes() as cluster, console(url_of(cluster[0]), "status of 404") as browser:
        node = cluster[0]
        put(node, "of-default", "")
        browser.click("link", "Keyspaces")
        browser.click("button", "New keyspace")
        browser.fill("Name", "events")
        browser.click("button", "Create", ("dialog", None))
        see_links(browser, "Keyspaces", ["default", "events"])
        browser.see("Not running", ("table", "Keyspaces"))
        audit(browser, "keyspaces")

        equal(node.http("PUT", "/api/v1/keyspaces/events/kv/of-events", "")[0], 200)
        browser.click("link", "events")
        browser.see("events", ("banner", None))
        browser.find("heading", "The cluster is healthy")
        browser.gone("region", "Requests per second")
        audit(browser, "keyspace-overview")
        browser.click("link", "Keys")
        see_links(browser, "Keys", ["of-events"])

        browser.click("link", "Keyspaces")
        browser.click("button", "Delete: events")
        browser.fill("Type events to confirm", "events")
        browser.click("button", "Delete", ("dialog", None))
        see_links(browser, "Keyspaces", ["default"])
        equal(stored(node, "of-default"), b"")


def test_the_download_has_all_of_them() -> None:
    with encrypted_node() as cluster:
        node, file = cluster[0], cluster.dir / "downloaded"
        create(node, "pay", keys_max=9)
        ok(node, "PUT", "/keyspaces/pay/auth/roles/root", {})
        ok(node, "PUT", "/keyspaces/pay/auth/users/root", {"roles": ["root"], "password": "secret"})
        ok(node, "PUT", "/keyspaces/pay/auth", {"state": "on", "force": True})
        restore = ["--format=json", "snapshot", "restore", file, "--data-dir", cluster.dir / "new"]
        with console(url_of(node), "status of 401") as browser:
            browser.click("link", "Members")
            browser.click("button", "Download snapshot")
            browser.see("The cluster is encrypted", ("dialog", None))
            refused(browser, "Download without encryption", "were not saved (pay:")
            file.write_bytes(browser.download()[1])
            assert "keyspace 'pay'" in client(node, *restore, code=5)
            browser.fill("User", "root")
            browser.fill("Password", "secret")
            confirm(browser, "Download without encryption")
            file.write_bytes(browser.download()[1])
        equal(sorted(one["name"] for one in json.loads(client(node, *restore))["keyspaces"]), ["default", "pay"])
        status = json.loads(client(node, "--format=json", "snapshot", "status", file))
        equal(status["keyspaces"][1]["settings"]["keys_max"], 9)


def test_the_overview_names_a_lost_one():
    with three_nodes() as cluster:
        create(cluster[0], "events", nodes=["node2", "node3"])
        client(cluster[0], "member", "remove", "node3", "--force")
        cluster[2].stop()
        client(cluster[0], "keyspace", "list")
        wait_for("node2 to report it", lambda: "'events' has no leader" in json.dumps(ok(cluster[0], "GET", "/cluster/status?health=true")))
        with console(url_of(cluster[0])) as browser:
            browser.find("heading", "A keyspace is unavailable")
            browser.see("'events' has lost too many replicas")
            assert "'events' has no leader" not in browser.text()
            audit(browser, "lost-keyspace")
            client(cluster[0], "keyspace", "delete", "events", "--force")
            browser.find("heading", "The cluster is healthy")
