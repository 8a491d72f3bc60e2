"""Goal: a folder shows what it contains, and its export, import and undo keep every byte.

Method: fills a folder that has a hostile name with odd keys.  Compares the files with those of
kvstore-client, and the keys with the API.
"""
import re
import subprocess
from urllib.parse import quote

from cluster.security.accounts import secured
from console import (HOSTILE, audit, check_quiet, confirm, console, ok, put, refused, see_links,
                     stored, three_nodes, url_of)
from harness import CLIENT, MIB, TIMEOUT, basic, equal
from routes.api import put_all
from users_test import log_in

NAME = HOSTILE.replace("/", "")
FOLDER = NAME.encode() + b"/"
PAGE = "#/keys/" + quote(FOLDER)
LEASE = 2 ** 63 - 1
VALUES = {NAME.encode(): HOSTILE.encode(), b"\xff": b"\x00\xff", b"sub/empty": b"",
          "sub/Ärger".encode(): b"x" * 300_000, b"large": bytes(range(256)) * (MIB // 256) + b"!",
          b"timed": b"t", b"leased": b"l"}
EXPIRY = {b"timed": {"ttl": "1h"}, b"leased": {"lease": LEASE}}


def test_contents_files_and_undo():
    with three_nodes() as cluster, console(url_of(cluster[1])) as browser:
        node = cluster[0]
        ok(node, "POST", "/leases", {"id": LEASE, "ttl": "1h"})
        for key, value in VALUES.items():
            put(node, FOLDER + key, value, **EXPIRY.get(key, {}))
        for check in (contents, typing, undo, export_and_import, bad_files, undo_of_many):
            check(browser, node)
            check_quiet(browser, "status of 404", "status of 412", "status of 410")


def test_undo_within_limits():
    """One key has another user's lease, one is a lock's, and the server accepts only small batches."""
    with secured(1, {"apis.0.options.max_batch_operations": 10}) as [node], console(url_of(node)) as browser:
        ok(node, "POST", "/leases", {"id": LEASE, "ttl": "1h"})
        put(node, "app/d/0", "", lease=LEASE)
        for number in range(1, 26):
            put(node, f"app/d/{number}", "")
        app = node.using(authorization=basic("app", "app secret"))
        put(app, "app/d/lock/7", "", lease=ok(app, "POST", "/leases", {"id": 7, "ttl": "1h"})["id"])
        log_in(browser, "app", "app secret")
        browser.find("button", "Log out")
        delete_all(browser, "app/d/")
        browser.click("button", "Undo")
        confirm(browser, "Undo")
        browser.see("Wrote 25 keys. Skipped 2 keys")
        equal(ok(node, "GET", "/kv", prefix="app/d/", count_only=1)["count"], 25)
        check_quiet(browser, "status of 400", "status of 401", "status of 403")


def check_values(node, changed):
    equal([key for key, value in (VALUES | changed).items() if stored(node, FOLDER + key) != value], [])
    equal(ok(node, "GET", "/kv", prefix=FOLDER + b"timed")["items"][0]["ttl_ms"], 3_600_000)


def delete_all(browser, prefix):
    browser.go("#/keys/" + quote(prefix))
    browser.click("button", "Delete all below")
    browser.fill(f"Type {prefix} to confirm", prefix)
    confirm(browser, "Delete")


def contents(browser, node):
    browser.see("Keys\n7", ("region", "Health"))
    browser.go(PAGE)
    for text in (HOSTILE, "00 ff", "Large value", "2 keys", "7 keys at all levels"):
        browser.see(text)
    browser.wait("the time left", lambda: re.search(r"in \d+ min", browser.text()))
    audit(browser, "folder")
    browser.click("link", "Usage")
    see_links(browser, "Largest keys", ["large", "sub/Ärger", NAME, "sub/empty", "leased", "timed", r"\xff"])
    see_links(browser, "Largest prefixes", ["sub/"])
    browser.see("2\t293 KiB", ("table", "Largest prefixes"))
    audit(browser, "usage")


def typing(browser, node):
    browser.go(PAGE)
    browser.press("/")
    browser.press("R", "G")
    see_links(browser, "Keys", ["large", "sub/Ärger"])
    browser.press("ER")
    see_links(browser, "Keys", ["sub/Ärger"])
    browser.fill("Search", HOSTILE.upper(), "searchbox")
    browser.choose("Search in", "Values")
    see_links(browser, "Keys", [NAME])
    browser.fill("Search", "nothing", "searchbox")
    browser.click("link", "Clear the search")
    browser.see("7 keys at all levels")


def undo(browser, node):
    delete_all(browser, FOLDER.decode())
    browser.see(f"Deleted 7 keys below {NAME}/.")
    audit(browser, "undo")
    newer = {b"sub/empty": b"newer", b"large": b"newer"}
    put_all(node, {FOLDER + key: value for key, value in newer.items()})
    browser.click("button", "Undo")
    confirm(browser, "Undo")
    browser.see("Wrote 5 keys. Kept 2 existing keys unchanged.")
    check_values(node, newer)
    equal(len(ok(node, "GET", f"/leases/{LEASE}")["keys"]), 1)
    for key in newer:
        put(node, FOLDER + key, VALUES[key])


def export_and_import(browser, node):
    browser.go(PAGE)
    browser.click("button", "Export")
    exported = browser.download()[1]
    listed = subprocess.run(
        [CLIENT, f"--server=127.0.0.1:{node.http_port}", "export"],
        capture_output=True, timeout=TIMEOUT, check=True).stdout
    assert exported == listed, [[line[-150:] for line in file.splitlines()] for file in (exported, listed)]

    ok(node, "DELETE", "/kv", prefix=FOLDER)
    put(node, FOLDER + b"\xff", "mine")
    browser.click("button", "Import")
    browser.upload(exported)
    browser.see("The file has 7 keys.")
    audit(browser, "import")
    confirm(browser, "Import")
    browser.see("Wrote 5 keys. Kept 1 existing key unchanged. Skipped 1 key")
    check_values(node, {b"\xff": b"mine", b"leased": None})

    browser.click("button", "Import")
    browser.upload(exported[:exported.rindex(b"\n{")])
    browser.see("The export is truncated")
    browser.upload(exported.decode().replace("\n", "\r\n").encode("utf-16"))  # as PowerShell saves it
    browser.see("The file has 7 keys.")
    browser.click("checkbox", "Replace keys that exist")
    confirm(browser, "Import")
    check_values(node, {b"leased": None})


def bad_files(browser, node):
    good = b'{"key":"in/a","text":"1"}\n'
    browser.go("#/keys/in/")
    browser.click("button", "Import")
    for content, message in (
            (b"\n", "The file is empty"),
            (good + HOSTILE.encode(), "Line 2: expected one JSON object"),
            (good + b'{"key":"in/b"}', "one key and one value"),
            (good + b'{"key":"in/b","value":"<b>"}', "must be base64"),
            (good + b'{"key":"in/b","value":null}', 'the field "value"'),
            (good + b'{"key":"in/b","text":"","<b>":1}', 'the field "<b>"'),
            (good + b'{"key":"in/b","key":"in/c","text":""}', "occurs twice"),
            (good + b'{"key":"<b>","text":""}', "The key <b> is outside"),
            (good + b'{"key":"in/\xe4","text":""}', "not Unicode"),
            (good.ljust(64 * MIB + 1), "up to 64 MiB")):
        browser.upload(content)
        browser.see(message)
        refused(browser, "Import", "Nothing was written")
    equal(stored(node, "in/a"), None)

    ok(node, "PUT", "/namespaces/in%2f", {"keys_max": 1})
    browser.upload(good + good.replace(b"in/a", b"in/b"))
    browser.see("The file has 2 keys.")
    refused(browser, "Import", "quota")
    browser.see("Wrote 1 key.", ("dialog", None))
    confirm(browser, "Cancel")


def undo_of_many(browser, node):
    """The deletion needs two transactions."""
    put_all(node, {b"many/%05d" % number: b"" for number in range(10_001)})
    put(node, "many/leased", "", lease=LEASE)
    delete_all(browser, "many/")
    ok(node, "DELETE", f"/leases/{LEASE}")
    browser.click("button", "Undo")
    confirm(browser, "Undo")
    browser.see("Wrote 10,001 keys. Skipped 1 key")
    equal(ok(node, "GET", "/kv", prefix="many/", count_only=1)["count"], 10_001)

    delete_all(browser, "in/")
    ok(node, "POST", "/admin/compact", {"revision": put(node, "later", "")})
    browser.click("button", "Undo")
    refused(browser, "Undo", "compacted")
