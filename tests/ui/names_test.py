"""Goal: the console uses a name as it was typed, or first shows the difference.

Method: Chromium and one real node.
"""
from console import audit, confirm, console, ok, stored, url_of
from harness import Cluster, equal

PLAIN, AMBIGUOUS = r"C:\x64\lib", r"C:\x86\lib"


def type_ambiguous(browser, field):
    browser.fill(field, AMBIGUOUS)
    browser.see(r"C:<86>\lib")
    browser.click("button", "Use as plain text")
    browser.gone("button", "Use as plain text")


def save_key(browser):
    browser.fill("Value", "v")
    browser.click("button", "Save")
    browser.find("button", "Edit")


def test_backslashes():
    with Cluster() as cluster, console(url_of(cluster[0]), "status of 404") as browser:
        node = cluster[0]
        browser.go("#/new")
        browser.fill("Name", PLAIN)
        save_key(browser)
        browser.see(PLAIN)
        browser.go("#/new")
        type_ambiguous(browser, "Name")
        save_key(browser)
        browser.go("#/new")
        browser.fill("Name", AMBIGUOUS)
        audit(browser, "escapes")
        save_key(browser)
        equal([stored(node, key) for key in (PLAIN, AMBIGUOUS, b"C:\x86\\lib")], [b"v"] * 3)

        for page, field in ("#/keys", "Go to key or prefix/"), ("#/watch", "Prefix"):
            browser.go(page)
            type_ambiguous(browser, field)

        ok(node, "PUT", "/auth/roles/r", {})
        browser.go("#/roles/r")
        browser.click("button", "Add permission")
        browser.choose("Applies to", "Range")
        type_ambiguous(browser, "End (not included), or empty for no end")
        type_ambiguous(browser, "First key")
        browser.fill("First key", PLAIN)
        confirm(browser, "Add")
        equal(ok(node, "GET", "/auth/roles/r")["permissions"],
              [{"start": PLAIN, "end": AMBIGUOUS, "access": ["read"]}])

        browser.click("link", "Quotas")
        browser.click("button", "New quota")
        type_ambiguous(browser, "Prefix")
        confirm(browser, "Save")
        equal([quota["prefix"] for quota in ok(node, "GET", "/namespaces")["namespaces"]], [AMBIGUOUS])
