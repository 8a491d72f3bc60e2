"""Goal: the console writes exactly the bytes that the user entered, and loses no other edit.

Method: edits keys in the browser, then reads them through the API.  Each check uses its own keys.
"""
from urllib.parse import quote

from selenium.webdriver import Keys

from console import (HOSTILE, audit, check_quiet, confirm, console, ok, put, see_links, stored,
                     three_nodes, url_of)
from harness import MIB, equal

VALUE = ("region", "Value")
BIG_NUMBER = 2 ** 63 - 1  # JavaScript rounds it


def test_values_conflicts_and_history():
    with three_nodes() as cluster, console(url_of(cluster[1])) as browser:
        for check in (create_and_delete, two_users, conflict_choices, rename_after_conflict,
                      expiry_in_conflict, expiry_is_kept, exact_values, code, white_space,
                      odd_names, history, long_history):
            check(browser, cluster[0])


def edit(browser, key, text):
    browser.go("#/key/" + quote(key))
    browser.click("button", "Edit")
    browser.fill("Value", text)


def save(browser, button="Save"):
    """Returns when the page shows the value again."""
    browser.click("button", button)
    browser.find("button", "Edit")


def save_in_conflict(browser):
    browser.click("button", "Save")
    browser.see("Not saved.")
    check_quiet(browser, "status of 412")


def create_and_delete(browser, node):
    browser.go("#/keys/app/")
    browser.click("link", "New key")
    equal(browser.value("Name"), "app/")
    browser.fill("Name", "app/greeting")
    browser.fill("Value", "héllo 世界")
    audit(browser, "new-key")
    save(browser)
    equal(stored(node, "app/greeting").decode(), "héllo 世界")

    # A new key does not replace an existing one.
    browser.go("#/new/app/")
    browser.fill("Name", "app/greeting")
    save_in_conflict(browser)
    browser.see("already exists")
    browser.click("button", "Take theirs")

    # Leaving the editor asks first.
    browser.click("button", "Edit")
    browser.fill("Value", "unsaved")
    browser.click("link", "Leases")
    browser.click("button", "Cancel", ("dialog", "Discard your changes?"))
    equal(browser.value("Value"), "unsaved")
    browser.click("button", "Cancel")
    browser.click("button", "Discard")
    equal(stored(node, "app/greeting").decode(), "héllo 世界")

    browser.click("button", "Delete")
    browser.click("button", "Delete", ("dialog", "Delete key"))
    browser.find("heading", "This key does not exist")
    equal(stored(node, "app/greeting"), None)


def two_users(browser, node):
    put(node, "shared", "a\nb\nc\nd")
    edit(browser, "shared", "mine\nb\nc\nd")
    url = browser.driver.current_url
    with browser.other_window() as other:
        other.open(url)
        edit(other, "shared", "a\nb\nc\ntheirs")
        save(other)
    browser.see("Another client has changed this key")
    save_in_conflict(browser)
    browser.see("theirs", ("region", "Their change"))
    browser.see("mine", ("region", "Your change"))
    equal(stored(node, "shared"), b"a\nb\nc\ntheirs")
    audit(browser, "conflict")
    browser.click("button", "Merge in the editor")
    save(browser)
    equal(stored(node, "shared"), b"mine\nb\nc\ntheirs")


def conflict_choices(browser, node):
    def collide(key):
        put(node, key, "base")
        edit(browser, key, "mine")
        put(node, key, "theirs")
        save_in_conflict(browser)

    collide("take")
    save(browser, "Take theirs")
    browser.see("theirs", VALUE)
    equal(stored(node, "take"), b"theirs")

    # Saving over their change is conditional, too.
    collide("overwrite")
    put(node, "overwrite", "third")
    browser.click("button", "Save mine over theirs")
    browser.see("third", ("region", "Their change"))
    check_quiet(browser, "status of 412")
    equal(stored(node, "overwrite"), b"third")
    save(browser, "Save mine over theirs")
    equal(stored(node, "overwrite"), b"mine")

    collide("overlap")
    browser.click("button", "Merge in the editor")
    equal(browser.value("Value"), "<<<<<<< yours\nmine\n=======\ntheirs\n>>>>>>> theirs")
    browser.click("button", "Save")
    browser.see("The changes overlap", ("alert", None))
    browser.fill("Value", "both")
    save(browser)
    equal(ok(node, "GET", "/kv/overlap")["version"], 3)


def rename_after_conflict(browser, node):
    """Keys from one transaction have the same revision.  One must not stand in for the other."""
    ok(node, "POST", "/txn",
       {"then": [{"op": "put", "key": key, "value": ""} for key in ("twin1", "twin2")]})
    browser.go("#/new/twin1")
    browser.fill("Value", "mine")
    save_in_conflict(browser)
    browser.click("button", "Merge in the editor")
    browser.fill("Name", "twin2")
    save_in_conflict(browser)
    browser.see("already exists")
    save(browser, "Take theirs")
    equal(stored(node, "twin2"), b"")


def expiry_in_conflict(browser, node):
    """Their TTL is shown.  Only a merge, which the user checks, takes it over."""
    for key, choices, ttl_ms in (("replaced", ["Save mine over theirs"], None),
                                 ("merged", ["Merge in the editor", "Save"], 3_600_000)):
        put(node, key, "base")
        edit(browser, key, "mine")
        put(node, key, "base", ttl="1h")
        save_in_conflict(browser)
        browser.see("Expires: TTL 1 h")
        for choice in choices:
            browser.click("button", choice)
        browser.find("button", "Edit")
        equal(ok(node, "GET", "/kv/" + key).get("ttl_ms"), ttl_ms)


def expiry_is_kept(browser, node):
    ok(node, "POST", "/leases", {"id": BIG_NUMBER, "ttl": "1h"})
    for key, query, field, expected in (("timed", {"ttl": "3600500ms"}, "ttl_ms", 3_600_500),
                                        ("leased", {"lease": BIG_NUMBER}, "lease", BIG_NUMBER)):
        put(node, key, "old", **query)
        edit(browser, key, "new")
        save(browser)
        equal((stored(node, key), ok(node, "GET", "/kv/" + key).get(field)), (b"new", expected))
    browser.find("link", f"Lease {BIG_NUMBER}")
    browser.click("button", "Edit")
    browser.choose("Expires", "Never")
    save(browser)
    equal(ok(node, "GET", "/kv/leased").get("lease"), None)


def exact_values(browser, node):
    put(node, "json", f'{{"id":{BIG_NUMBER},"ratio":1.10}}')
    indented = f'{{\n  "id": {BIG_NUMBER},\n  "ratio": 1.10\n}}'
    browser.go("#/key/json")
    browser.see(indented, VALUE)
    audit(browser, "key")
    browser.click("button", "Edit")
    browser.click("button", "Indent JSON")
    save(browser)
    equal(stored(node, "json").decode(), indented)

    markup = '<img src=x onerror="console.error(1)">'
    put(node, markup, markup)
    browser.go("#/key/" + quote(markup))
    browser.find("heading", markup + " Copy the name")
    browser.see(markup, VALUE)
    equal(browser.run("return document.querySelector('main img')"), None)

    put(node, "crlf", "a\r\nb\r\n")
    edit(browser, "crlf", "a\nc\n")
    save(browser)
    equal(stored(node, "crlf"), b"a\r\nc\r\n")

    put(node, "binary", b"\x00\xff\x80")
    browser.go("#/key/binary")
    browser.see("00 ff 80", VALUE)
    edit(browser, "binary", "00 fe 0")
    browser.click("button", "Save")
    browser.see("two hex digits")
    browser.fill("Value", "00 fe 0d")
    save(browser)
    equal(stored(node, "binary"), b"\x00\xfe\r")

    large = bytes(range(256)) * (MIB // 256) + b"!"
    put(node, "large", large)
    browser.go("#/key/large")
    browser.see("can only be downloaded")
    browser.click("button", "Download")
    assert browser.download()[1] == large


def code(browser, node):
    def see_parts(selector, texts):
        browser.wait(f"{selector} to be {texts}", lambda: texts == browser.run(
            "return [...document.querySelectorAll(arguments[0])].map((part) => part.innerText)"
            ".filter(Boolean)", selector))

    put(node, "yaml", f"# {HOSTILE}\nroutes:\n  - path: '/cart'".encode())
    browser.go("#/key/yaml")
    see_parts(".code .tok-propertyName", ["routes", "path"])
    browser.click("button", "Edit")
    see_parts(".editor .tok-comment", ["# " + HOSTILE])
    see_parts(".cm-gutterElement", ["1", "2", "3"])
    audit(browser, "editor")
    browser.press("a", holding=Keys.CONTROL)
    browser.press("[gk]", Keys.ENTER, "n=/e?")  # neither shortcuts nor JSON
    save(browser)
    equal(stored(node, "yaml"), b"[gk]\nn=/e?")

    put(node, "checked", "{}")
    edit(browser, "checked", '{"a": 1,}')
    see_parts(".editor .tok-number", ["1"])
    browser.click("button", "Save")
    browser.find("dialog", "Not valid JSON")
    confirm(browser, "Cancel")
    browser.fill("Value", HOSTILE)
    browser.press(Keys.ENTER, holding=Keys.CONTROL)
    browser.find("dialog", "Not valid JSON")
    audit(browser, "broken-json")
    equal(stored(node, "checked"), b"{}")
    save(browser, "Save anyway")
    equal(stored(node, "checked").decode(), HOSTILE)

    # The editor draws only the visible lines, but saves all.  Deep nesting gets no colours.
    for value in ("a: \u202e\t\n" * 300, "a: " + "[" * 20_000):
        put(node, "long", value.encode())
        browser.go("#/keys")
        browser.go("#/key/long")
        browser.click("button", "Edit")
        equal(browser.run("return !document.querySelector('[data-language]')"), "[" in value)
        browser.press(" ")
        save(browser)
        equal(stored(node, "long").decode(), " " + value)


def white_space(browser, node):
    """Enter repeats the line's indentation, and no key removes any."""
    for number, (before, after, keys, added) in enumerate((
            ("db:\n    ", "host: x", Keys.ENTER, "\n    "), ("all:\n", "\tcc", Keys.ENTER, "\n"),
            ("\tcc", "", Keys.ENTER, "\n\t"), ("s: |\n  a\n    ", "", "}", "}"))):
        put(node, f"space{number}", before + after)
        browser.go(f"#/key/space{number}")
        browser.click("button", "Edit")
        browser.find("textbox", "Value")
        browser.press(Keys.RIGHT * len(before), keys)
        save(browser)
        equal(stored(node, f"space{number}").decode(), before + added + after)


def odd_names(browser, node):
    names = {b" %2f?#&+=": r"\x20%2f?#&+=", b"a\x00\n": r"a\x00\x0a", "键".encode(): "键",
             b"\xff\xfe": r"\xff\xfe", "a  b\xa0c".encode(): r"a\x20 b\xc2\xa0c"}
    for name in [*names, b"\xff/inner"]:
        put(node, b"odd/" + name, "old")
    for name, shown in names.items():
        browser.go("#/keys/odd/")
        browser.click("link", shown)
        browser.click("button", "Edit")
        browser.fill("Value", "new")
        browser.press(Keys.ENTER, holding=Keys.CONTROL)
        browser.find("button", "Edit")
        equal(stored(node, b"odd/" + name), b"new")
    browser.go("#/keys/odd/")
    browser.click("link", r"\xff/")
    see_links(browser, "Keys", ["inner"])

    # Without a name, these pages would watch all keys as if they were one.
    for page in ("key", "history"):
        browser.go(f"#/{page}/")
        browser.find("heading", "All keys Live")

    # A browser removes dot segments from the path of a request.
    for name in ("..", "odd/../dots", "odd//"):
        browser.go("#/new")
        browser.fill("Name", name)
        browser.fill("Value", "dots")
        save(browser)
        equal(stored(node, name), b"dots")


def history(browser, node):
    first, second = put(node, "versions", "same\nfirst"), put(node, "versions", "same\nsecond")
    deleted = ok(node, "DELETE", "/kv/versions")["revision"]
    browser.go("#/key/versions")
    browser.click("link", "Show history")

    def select(revision):
        browser.click("button", browser.wait(f"revision {revision}", lambda: [
            name for name in browser.names("button", ("list", "History"))
            if name.startswith(f"Revision {revision} ")])[0])

    browser.click("button", "Restore deleted value")
    browser.see("Current version")
    equal(stored(node, "versions"), b"same\nsecond")
    equal([int(name.split()[1]) for name in browser.names("button", ("list", "History"))],
          [deleted + 1, deleted, second, first])

    select(second)
    browser.see("first", ("deletion", None))
    browser.see("second", ("insertion", None))
    audit(browser, "history")
    browser.see("+ second", ("list", "History"))
    select(first)
    browser.click("button", "Restore this version")
    browser.see("second", ("deletion", None))
    browser.see("first", ("insertion", None))
    audit(browser, "restore")
    equal(stored(node, "versions"), b"same\nsecond")
    browser.click("button", "Restore", ("dialog", f"Restore revision {first}"))
    browser.gone("dialog")
    browser.see("Current version")
    equal(stored(node, "versions"), b"same\nfirst")

    ok(node, "POST", "/admin/compact", {"revision": deleted + 1})
    browser.wait("the compaction", lambda: browser.run(
        "return fetch('../api/v1/cluster/status').then((response) => response.json())"
    )["compacted_revision"] == deleted + 1)
    browser.go("#/key/versions")
    browser.click("link", "History")
    browser.see(f"Changes before revision {deleted + 1} are compacted")
    equal(len(browser.names("button", ("list", "History"))), 2)


def long_history(browser, node):
    """The history has several pages.  After a compaction, the current version keeps its time."""
    last = [put(node, "busy", str(number)) for number in range(501)][-1]
    browser.go("#/history/busy")
    browser.see("These are the newest 500 changes.")
    equal([int(line.split()[1]) for line in browser.text(("list", "History")).splitlines()
           if line.startswith("Revision")], list(range(last, last - 500, -1)))
    browser.go("#/key/busy")
    changed = browser.wait("the time", lambda: browser.text(("time", None)))
    ok(node, "POST", "/admin/compact", {"revision": put(node, "later", "")})
    browser.click("link", "History")
    browser.see("are compacted")
    browser.see(changed, ("list", "History"))
    browser.click("link", "Value")
    browser.see("Changed\n" + changed)
