"""Goal: the console reports the state of the cluster, changes its members and survives failures.

Method: kills and starts real nodes.  Compares the pages with the API.
"""
import contextlib
import json
import re
import shutil
import subprocess
import threading
import time

from console import HOSTILE, audit, check_quiet, confirm, console, put, see_links, three_nodes, url_of
from harness import CLIENT, TIMEOUT, equal

HEALTHY = "The cluster is healthy"
RESERVE_MAX = 1 << 40


def test_members_and_failures():
    with three_nodes() as cluster:
        node = cluster.followers()[0]
        with console(url_of(node)) as browser:
            for check in (overview, charts, load, leader_is_killed, runbook, own_node_is_killed,
                          full_disk, members, maintenance):
                check(browser, cluster, node)


def load(browser, cluster, node):
    def is_listed():
        put(cluster.leader(), "<b>/busy/1", "v")
        return "<b>/busy/*" in browser.text(("table", "Prefixes"))

    def has_total():
        leader.pause()
        resume = threading.Timer(0.3, leader.resume)
        resume.start()
        put(node, "slow", "v")
        resume.join()
        return re.search(r"B\s+[\d,.]+ ms", browser.text(("table", "Slow requests")))  # follows the size

    leader = cluster.leader()
    browser.click("link", "Sources of load")
    browser.click("button", "Calls")
    browser.wait("the prefix", is_listed)
    browser.wait("the total of a slow request", has_total)
    audit(browser, "load")
    browser.click("link", "Overview", ("navigation", "Path"))


def see_member(browser, name, text):
    """Waits until the row of a member contains a text."""
    browser.wait(f"{name} to be shown with {text!r}", lambda: any(
        row.startswith(name) and text in row for row in browser.text(("table", "Members"))
        .replace("\n\t", "\t").replace("\t\n", "\t").split("\n")))


def overview(browser, cluster, node):
    backup = {"destination": "/backups", "changes_time_ms": int(time.time() - 5 * 86_400) * 1000}
    put(node, "_kvstore/backup/daily", json.dumps(backup))
    # JavaScript throws if it converts this object to text or to a number.
    for name in ("destination", "base_time_ms"):
        put(node, "_kvstore/backup/" + name, json.dumps({name: {"toString": 1}}))
    browser.find("heading", HEALTHY)
    browser.see("3 of 3 members responding. The cluster tolerates the loss of 1 voter.")
    browser.wait("the leader", lambda: f"Leader\n{cluster.leader().name}" in browser.text())
    browser.see("5 d ago")
    browser.see("kvstore_http_requests_total", ("region", "Requests per second"))
    equal(browser.run("return [...document.querySelectorAll('table a')].map((a) => a.href)"),
          [url_of(other) for other in cluster.nodes if other is not node])
    browser.click("button", "Memory as a table")
    browser.see("MiB", ("group", "Memory"))
    audit(browser, "overview")


def charts(browser, cluster, node):
    other = next(other for other in cluster.nodes if other is not node)
    with contextlib.closing(other.connect(other.http_port)) as connection:
        connection.request("GET", "/api/v1/watch")
        for choice, watches in ((other.name, 1), (node.name, 0), ("Whole cluster", 1)):
            browser.choose("Activity of", choice)
            browser.see(f"Open\n{watches}\n", ("region", "Watches"))
    members = [{"series": {"watches": [value] * 720, "put_p99_ms": [value] * 720}} for value in (2, 3, None)]
    equal(browser.run("return import('./stats.js').then((m) => m.combine(arguments[0], 5000).series)", members),
          {"watches": [5], "put_p99_ms": [3]})


def leader_is_killed(browser, cluster, node):
    while (leader := cluster.leader()) is node:
        node.http("POST", "/api/v1/cluster/leader", {"node_id": cluster.followers()[0].name})
    leader.kill()
    # Screen readers announce the changes of an element with the role "status".
    browser.see("The cluster needs attention", ("status", None))
    browser.see("2 of 3 members responding. If another voter fails, the cluster stops.")
    see_member(browser, leader.name, "No response")
    see_member(browser, cluster.leader().name, "Leader")
    audit(browser, "overview-degraded")
    browser.see(f"The charts lack the current figures of {leader.name}.")
    browser.see(f"{cluster.leader().name} is the elected leader", ("table", "Recent events"))
    browser.run("(onresize = () => scrollTo(0, document.body.scrollHeight))()")
    audit(browser, "events")
    browser.run("onresize = null")
    browser.find("link", "Open Members")
    browser.click("link", "What to do")
    browser.find("heading", "Runbook: KvstorePeerDown")
    browser.click("link", "remove it")
    browser.see("kvstore-client member remove")
    audit(browser, "runbook")
    browser.click("link", "Overview")
    leader.restart()
    browser.find("heading", HEALTHY)


def runbook(browser, cluster, node):
    """Every remedy leads to a section."""
    sections = browser.run("""return (async () => {
        const [{ problemsOf }, { t }] = [await import("./health.js"), await import("./settings.js")];
        const checks = Object.fromEntries(Object.keys(t.states)
            .filter((kind) => kind === "space" || !t.causes[kind]).map((kind) => [kind, {}]));
        return [{ health: { checks } }, { role: "pending" }, { state: "reverted" }, { state: "snapshot" }]
            .flatMap(problemsOf).map(({ section }) => section) })()""")
    assert "space" in sections and "kvstorepeerlags" in sections, sections
    for section in sections:
        browser.go("#/help/" + section)
        browser.see("Do:", ("article", None))
    browser.go("#/help/" + HOSTILE)
    browser.see("The runbook has no such section.")


def own_node_is_killed(browser, cluster, node):
    other = next(other for other in cluster.nodes if other is not node)
    browser.go("#/watch/jobs/")
    browser.find("heading", "Watch Live")
    put(other, "jobs/before", "")
    see_links(browser, "Changes", ["jobs/before"])
    node.kill()
    browser.see(f"No connection to {node.name}")
    browser.wait("a write", lambda: other.http(
        "PUT", "/api/v1/kv/jobs/during", "", {"Idempotency-Key": "during"})[0] == 200)
    node.restart()
    see_links(browser, "Changes", ["jobs/during", "jobs/before"])
    browser.go("#/overview")
    browser.find("heading", HEALTHY)
    check_quiet(browser, "net::ERR_")


def full_disk(browser, cluster, node):
    if shutil.disk_usage(cluster.dir).free >= RESERVE_MAX:
        print("skipped full_disk: the free space exceeds the largest reserve")
        return
    full = next(other for other in cluster.followers() if other is not node)
    full.settings["limits.disk_reserve_bytes"] = RESERVE_MAX
    full.restart()
    browser.find("heading", "The cluster rejects writes")
    browser.see(f"{full.name} has too little free disk space.")
    audit(browser, "overview-full-disk")
    browser.click("link", "Members")
    browser.see("The cluster rejects writes", ("main", None))
    browser.see("Cluster", ("banner", None))
    del full.settings["limits.disk_reserve_bytes"]
    full.restart()
    browser.click("link", "Overview")
    browser.find("heading", HEALTHY)


def members(browser, cluster, node):
    def role_of(name):
        return {member["node_id"]: member["role"] for member in node.status()["members"]}.get(name)

    new = cluster.add_node(admit=False)
    browser.click("link", "Members")
    browser.click("button", "Add member")
    browser.fill("Name", new.name)
    browser.fill("Raft address", new.raft_address)
    browser.click("checkbox", "Add as a learner, which does not vote")
    confirm(browser, "Add")
    see_member(browser, new.name, "Learner")
    equal(role_of(new.name), "learner")
    audit(browser, "members")

    browser.click("button", f"Promote: {new.name}")
    confirm(browser, "Promote")
    see_member(browser, new.name, "Voter")

    target = cluster.followers()[0]
    browser.click("button", f"Make leader: {target.name}")
    confirm(browser, "Make leader")
    see_member(browser, target.name, "Leader")
    equal(cluster.leader().name, target.name)

    browser.click("button", f"Remove: {new.name}")
    browser.see("3 voters will remain. The cluster tolerates the loss of 1 voter.")
    equal(browser.call("click", "button", "Remove", None), None)
    browser.fill(f"Type {new.name} to confirm", new.name)
    confirm(browser, "Remove")
    browser.gone("button", f"Remove: {new.name}")
    equal(role_of(new.name), None)
    new.process.kill()  # a removed node may already have exited
    new.wait_exit()


def maintenance(browser, cluster, node):
    browser.click("button", "Compare states")
    browser.see("All members have the same state.")
    check_snapshot_download(browser, cluster)


def check_snapshot_download(browser, cluster):
    revision = put(cluster[0], "before-the-snapshot", "")
    browser.click("button", "Download snapshot")
    file = cluster.dir / "downloaded"
    file.write_bytes(browser.download()[1])
    done = subprocess.run([CLIENT, "--format=json", "snapshot", "status", file],
                          capture_output=True, timeout=TIMEOUT)
    assert done.returncode == 0, done
    equal(json.loads(done.stdout)["revision"], revision)
