"""Goal: the console explains each role other than primary, and shows a mirror's texts as text.

Method: Chromium and a real node.  The test takes the steps of a mirror itself, in a keyspace.
"""
import base64
import struct

from console import audit, console, ok, url_of
from harness import Cluster, equal

KEYSPACE = "/keyspaces/copy"
ADDRESS = '<img src=x onerror="alert(1)">:8081'
ERROR = "</code><script>alert(2)</script>\u202e" + "long" * 60
PEER = {"cluster_id": "east", "address": ADDRESS}
# One pair: the machine record of an empty store at revision 50.
BASE = struct.pack("<BII7sB5Q", 1, 7, 41, b"machine", 3, 50, 0, 50, 51, 0)


def step(node, name, **fields):
    version = ok(node, "GET", KEYSPACE + "/mirror")["version"]
    ok(node, "POST", f"{KEYSPACE}/mirror/{name}", {"version": version, **fields})


def report_until(browser, node, text, **report):
    def is_shown():
        step(node, "report", report={"mirror": "m1", **report})
        return text in browser.text()
    browser.wait(text, is_shown)


def test_roles_and_a_refused_write():
    with Cluster() as cluster:
        node = cluster[0]
        ok(node, "POST", "/keyspaces", {"name": "copy", "replicas": 1})
        with console(url_of(node) + "?keyspace=copy", "status of 404", "status of 409") as browser:
            for check in (following, refused_write, former_primary):
                check(browser, node)


def following(browser, node):
    step(node, "follow", peer=PEER, position={"revision": 50})
    browser.see(f"waiting for its first copy. Source: {ADDRESS}")
    report_until(browser, node, "Copying a base: 3 MiB so far.", copied_bytes=3 << 20)
    ok(node, "POST", KEYSPACE + "/mirror/upload",
       {"upload_id": 1, "data_base64": base64.b64encode(BASE).decode()})
    step(node, "install", upload_id=1, upload_bytes=len(BASE))
    report_until(browser, node, "Lag: 2 h, 1,200 revisions.", lag_ms=7_200_000, source_revision=1250)
    browser.see(f"Read-only standby. Source: {ADDRESS}")
    audit(browser, "standby")
    report_until(browser, node, "Last error: " + ERROR.replace("\u202e", r"\u202e"), error=ERROR)
    browser.see("No mirror has reported for")
    equal(browser.run("return document.querySelector('main img, main script')"), None)


def refused_write(browser, _):
    browser.go("#/new/greeting")
    browser.click("button", "Save")
    browser.find("alert")
    equal(browser.text(("alert", None)), "This copy is read-only. Make the change on the primary.")
    audit(browser, "standby-refusal")
    browser.click("button", "中文")
    browser.see(f"只读备集群。源集群：{ADDRESS}")
    audit(browser, "standby-chinese")
    browser.click("button", "English")


def former_primary(browser, node):
    for epoch, role in ((1, "demoted by a switch"), (9, "fenced after a failover")):
        step(node, "promote", promotion="detach")
        browser.wait("no notice", lambda: ADDRESS not in browser.text())
        step(node, "demote", peer=PEER, epoch=epoch)
        browser.see(f"{role}. New primary: {ADDRESS}")
        assert "Lag:" not in browser.text()
