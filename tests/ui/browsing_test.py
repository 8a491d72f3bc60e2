"""Goal: lists, searches, watches and leases show the data of the cluster, and stay current.

Method: writes through the API, and waits for the result in the browser.
"""
from selenium.webdriver import Keys

from console import audit, check_quiet, console, ok, put, see_links, stored, three_nodes, url_of
from harness import equal
from routes.api import put_all


def test_lists_watches_and_leases():
    with three_nodes() as cluster, console(url_of(cluster[1])) as browser:
        for check in (levels, watch, leases, many_keys, usage, search, delete_below_a_prefix):
            check(browser, cluster[0])


def levels(browser, node):
    browser.click("link", "Keys")
    browser.find("heading", "No keys here")
    put_all(node, {b"app/config": b"1", b"app/db/host": b"a needle", b"app/db/port": b"2",
                   b"apple": b"3", b"long/" + b"n" * 300: b"4"})
    see_links(browser, "Keys", ["app/", "apple", "long/"])
    browser.click("link", "app/")
    see_links(browser, "Keys", ["config", "db/"])
    browser.click("link", "db/")
    see_links(browser, "Keys", ["host", "port"])
    browser.click("link", "app", ("navigation", "Path"))
    see_links(browser, "Keys", ["config", "db/"])
    browser.fill("Go to key or prefix/", "long/")
    browser.click("button", "Go")
    see_links(browser, "Keys", ["n" * 300])
    audit(browser, "keys")


def watch(browser, node):
    put(node, "jobs/old", "before")
    browser.click("link", "Watch")
    browser.fill("Prefix", "jobs/")
    browser.click("button", "Watch this prefix")
    browser.find("heading", "Watch Live")
    put(node, "other", "")
    put(node, "jobs/1", "queued\u202e".encode())
    ok(node, "DELETE", "/kv/jobs/1")
    browser.see("Deleted", ("table", "Changes"))
    browser.see(r"queued\u202e", ("table", "Changes"))
    for zone, shown in ("America/St_Johns", "08:30:00 -03:30"), ("UTC", "12:00:00 UTC"):
        browser.devtools("Emulation.setTimezoneOverride", timezoneId=zone)
        equal(browser.run("return import('./format.js').then((m) => m.dateTime(1772366400000))"),
              "2026-03-01 " + shown)
    audit(browser, "watch")

    browser.click("button", "Pause")
    put(node, "jobs/2", "while paused")
    browser.click("button", "Resume")
    browser.see("while paused")
    # The watch starts at the revision of its node, which may not have applied jobs/old yet.
    equal([name for name in browser.names("link", ("table", "Changes")) if name != "jobs/old"],
          ["jobs/2", "jobs/1", "jobs/1"])
    browser.click("button", "Clear")
    browser.find("heading", "Waiting for changes")
    browser.click("checkbox", "Include past changes")
    see_links(browser, "Changes", ["jobs/2", "jobs/1", "jobs/1", "jobs/old"])


def leases(browser, node):
    browser.click("link", "Leases")
    browser.click("button", "New lease")
    browser.fill("TTL, such as 30s or 2h", "2h")
    browser.click("button", "Create")
    browser.find("heading", "This lease has no keys")
    [lease] = ok(node, "GET", "/leases")["leases"]
    equal(lease["ttl_ms"], 7_200_000)
    put(node, "session", "", lease=lease["id"])
    see_links(browser, "Keys", ["session"])
    audit(browser, "lease")
    browser.click("link", "Leases", ("navigation", "Path"))
    browser.see("session (1 key)", ("table", "Leases"))
    audit(browser, "leases")
    browser.click("link", str(lease["id"]))
    browser.click("button", "Revoke")
    browser.see("deletes 1 key.", ("dialog", None))
    browser.click("button", "Revoke")
    browser.find("heading", "No leases")
    equal(stored(node, "session"), None)
    check_quiet(browser, "status of 404")  # the page may have polled the revoked lease


def many_keys(browser, node):
    put_all(node, {b"many/%06d" % number: b"" for number in range(100_000)} | {b"many/z": b"last"})

    def lists(prefix):
        return [url for url in browser.call("requests") if f"/kv?consistency=linearizable&prefix={prefix}" in url]

    def see_page(number):
        browser.see(f"Page {number} ")
        equal(browser.names("link", ("table", "Keys")),
              ["%06d" % key for key in range(200 * number - 200, 200 * number)])

    browser.go("#/keys")
    see_links(browser, "Keys", ["app/", "apple", "jobs/", "long/", "many/", "other"])
    browser.click("link", "many/")
    see_page(1)
    equal(len(browser.wait("the request", lambda: lists("many"))), 1)
    browser.click("button", "Next")
    see_page(2)
    browser.click("button", "Previous")
    see_page(1)


def usage(browser, node):
    browser.go("#/usage")
    browser.see("only the first 100,000 keys")
    browser.click("button", "Continue")
    browser.see("100,001", ("table", "Largest prefixes"))
    browser.gone("button", "Continue")
    largest = browser.names("link", ("table", "Largest keys"))
    equal((len(largest), largest[0]), (20, "long/" + "n" * 300))


def search(browser, node):
    def find(fragment, text):
        browser.go(fragment)
        browser.fill("Search", text, "searchbox")
        browser.press(Keys.ENTER)

    find("#/keys/many/", "z")  # the first response has no match
    see_links(browser, "Keys", ["z"])
    find("#/keys/app/", "needle")
    browser.find("heading", "No matches")
    browser.click("link", "Search in values")
    see_links(browser, "Keys", ["db/host"])
    browser.choose("Search in", "Names")
    browser.find("heading", "No matches")
    browser.fill("Search", "port", "searchbox")
    browser.click("button", "Search")
    see_links(browser, "Keys", ["db/port"])


def delete_below_a_prefix(browser, node):
    browser.go("#/keys/app/")
    browser.click("button", "Delete all below")
    browser.see("This deletes 3 keys below app/", ("dialog", None))
    browser.fill("Type app/ to confirm", "app")
    equal(browser.call("click", "button", "Delete", None), None)
    audit(browser, "delete-below")
    browser.fill("Type app/ to confirm", "app/")
    browser.click("button", "Delete")
    browser.gone("dialog")
    equal([item["key"] for item in ok(node, "GET", "/kv", prefix="app")["items"]], ["apple"])
