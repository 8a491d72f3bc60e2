"""Goal: root manages users, roles, service keys and quotas, and other users only their own.

Method: enters hostile text in every field, and compares the result with the API.
"""
from urllib.parse import quote

from cluster.security.accounts import secured
from console import (HOSTILE, SETTINGS, audit, check_quiet, confirm, console, ok, put, refused,
                     url_of)
from harness import basic, equal
from routes.api import call
from users_test import log_in

USER, ROLE = (f"/auth/{kind}/{quote(HOSTILE, safe='')}" for kind in ("users", "roles"))


def test_users_roles_keys_and_quotas():
    with secured(3, SETTINGS) as cluster, console(url_of(cluster[1])) as browser:
        log_in(browser, "root", "root secret")
        browser.click("link", "Access")
        for check in (roles, users, service_keys, quotas, own_account, removal):
            check(browser, cluster[1])
            check_quiet(browser, "status of 400", "status of 401", "status of 404", "status of 409")


def roles(browser, node):
    browser.click("link", "Roles")
    browser.click("button", "New role")
    for name, message in (("..", "cannot address"), ("app", "exists")):
        browser.fill("Name", name)
        refused(browser, "Save", message)
    browser.fill("Name", HOSTILE)
    browser.click("checkbox", "members: add and remove members")
    confirm(browser, "Save")
    browser.find("heading", "Role " + HOSTILE)
    for kind, fields in (("Prefix", {"Prefix": HOSTILE}), ("Key", {"Key": r"\xff"}), ("All keys", {}),
                         ("Range", {"First key": HOSTILE,
                                    "End (not included), or empty for no end": "z" + HOSTILE})):
        browser.click("button", "Add permission")
        browser.choose("Applies to", kind)
        for name, text in fields.items():
            browser.fill(name, text)
        if kind == "Range":
            browser.click("checkbox", "Write")
            audit(browser, "permission")
        confirm(browser, "Add")
    browser.see("Permissions\n4")
    audit(browser, "role")
    granted = ok(node, "GET", ROLE)["permissions"]
    assert {"start": HOSTILE, "end": "z" + HOSTILE, "access": ["read", "write"]} in granted, granted
    assert {"key_base64": "/w==", "access": ["read"]} in granted, granted
    for name in (r"\xff", "All keys", f"{HOSTILE} ... z{HOSTILE}"):
        browser.click("button", "Revoke: " + name)
        confirm(browser, "Revoke")
    # Adding removes no access, and saving does not bring back what was revoked meanwhile.
    ok(node, "POST", ROLE + "/permissions", {"prefix": HOSTILE, "access": ["write"]})
    browser.click("button", "Add permission")
    browser.fill("Prefix", HOSTILE)
    confirm(browser, "Add")
    equal(ok(node, "GET", ROLE)["capabilities"], ["members"])
    browser.click("button", "Edit capabilities")
    ok(node, "PUT", ROLE, {"capabilities": []})
    browser.click("checkbox", "backup: download all keys and password hashes")
    confirm(browser, "Save")
    equal(ok(node, "GET", ROLE), {"name": HOSTILE, "capabilities": ["backup"],
                                  "permissions": [{"prefix": HOSTILE, "access": ["read", "write"]}]})
    browser.click("link", "Roles")
    browser.find("link", HOSTILE)
    audit(browser, "roles")


def users(browser, node):
    browser.click("link", "Users")
    browser.click("button", "New user")
    browser.fill("Name", "app")
    browser.fill("New password", HOSTILE)
    refused(browser, "Save", "The passwords differ")
    browser.fill("Repeat the password", HOSTILE)
    refused(browser, "Save", "exists")
    browser.fill("Name", HOSTILE)
    browser.click("checkbox", "root")
    audit(browser, "new-user")
    confirm(browser, "Save")
    equal(ok(node, "GET", USER)["roles"], ["root"])

    # Saving keeps the password, and does not bring back a role that was revoked meanwhile.
    browser.click("button", "Edit: " + HOSTILE)
    ok(node, "DELETE", USER + "/roles/root")
    browser.click("checkbox", HOSTILE)
    confirm(browser, "Save")
    equal(ok(node.using(authorization=basic(HOSTILE, HOSTILE)), "GET", "/auth")["roles"], [HOSTILE])
    browser.find("link", HOSTILE)
    audit(browser, "users")


def service_keys(browser, node):
    browser.click("link", "Service keys")
    browser.click("button", "New service key")
    browser.fill("User", "no " + HOSTILE)
    refused(browser, "Create", "no <img")
    browser.fill("User", HOSTILE)
    browser.fill("Label", HOSTILE)
    browser.click("button", "Create")
    program = node.using(authorization="Bearer " + browser.value("Service key"))
    equal(ok(program, "GET", "/auth")["user"], HOSTILE)
    audit(browser, "secret")
    confirm(browser, "Close")
    [key] = ok(node, "GET", "/auth/keys")["keys"]
    equal((key["label"], "expires_ms" in key), (HOSTILE, True))
    browser.see(HOSTILE, ("table", "Service keys"))
    audit(browser, "service-keys")
    browser.click("button", "Revoke: " + HOSTILE)
    confirm(browser, "Revoke")
    equal(call(program, "GET", "/auth")[0], 401)


def quotas(browser, node):
    keys, size = "Maximum number of keys", "Maximum size, such as 1GiB"
    put(node, HOSTILE + "a", "")
    browser.click("link", "Quotas")
    browser.click("button", "New quota")
    for name in ("Prefix", keys, size):
        browser.fill(name, HOSTILE)
    refused(browser, "Save", "is not a number of keys")
    browser.fill(keys, "5")
    refused(browser, "Save", "bytes_max")
    browser.fill(size, "1025")
    confirm(browser, "Save")
    browser.click("button", "Edit: " + HOSTILE)
    equal(browser.value(size), "1025")
    ok(node, "PUT", "/namespaces/" + quote(HOSTILE, safe=""), {"keys_max": 5, "bytes_max": 1026})
    browser.fill(keys, "1")
    confirm(browser, "Save")
    browser.click("button", "New quota")
    browser.fill("Prefix", HOSTILE)
    refused(browser, "Save", "already has a quota")
    confirm(browser, "Cancel")
    [quota] = ok(node, "GET", "/namespaces")["namespaces"]
    equal((quota["prefix"], quota["keys_max"], quota["bytes_max"]), (HOSTILE, 1, 1026))
    browser.see("1 / 1 Full")
    audit(browser, "quotas")
    browser.click("button", "Remove: " + HOSTILE)
    confirm(browser, "Remove")
    equal(ok(node, "GET", "/namespaces")["namespaces"], [])


def own_account(browser, node):
    browser.click("link", "Users")
    browser.click("button", "Log out")
    log_in(browser, HOSTILE, HOSTILE)
    browser.find("table", "Users")
    equal(browser.names("link", ("navigation", "Access")), ["Users", "Service keys"])
    equal(browser.names("button", ("main", None)), ["Edit: " + HOSTILE])
    browser.click("button", "Edit: " + HOSTILE)
    for name in ("New password", "Repeat the password"):
        browser.fill(name, "another secret")
    confirm(browser, "Save")
    browser.see("Your session has ended.")
    ok(node.using(authorization=basic(HOSTILE, "another secret")), "GET", "/auth")
    log_in(browser, "root", "root secret")


def removal(browser, node):
    for tab, path in (("Users", USER), ("Roles", ROLE)):
        browser.click("link", tab)
        browser.click("button", "Delete: " + HOSTILE)
        browser.fill(f"Type {HOSTILE} to confirm", HOSTILE)
        confirm(browser, "Delete")
        equal(call(node, "GET", path)[0], 404)
