"""Goal: the console works with TLS and users, and offers each user only what they may do.

Method: logs in as root and as the user app, who may read and write the keys below app/.
"""
from cluster.security.accounts import secured
from cluster_test import check_snapshot_download
from console import SETTINGS, audit, console, ok, put, see_links, stored, url_of
from harness import equal
from harness.pki import Pki

STORED = "return [localStorage.length, sessionStorage.length, document.cookie]"


def test_login_and_permissions():
    with (secured(3, SETTINGS, pki=Pki()) as cluster,
          console(url_of(cluster[1]), "status of 401", "status of 403") as browser):
        put(cluster[0], "app/setting", "old")
        put(cluster[0], "payroll", "secret")
        for check in (as_root, as_restricted_user, session_ends):
            check(browser, cluster)


def log_in(browser, user, password):
    browser.fill("User", user)
    browser.fill("Password", password)
    browser.click("button", "Log in")


def as_root(browser, cluster):
    log_in(browser, "root", "wrong")
    browser.see("The user name or the password is wrong.", ("alert", None))
    audit(browser, "login")
    log_in(browser, "root", "root secret")
    browser.click("link", "Members")
    check_snapshot_download(browser, cluster)
    # The token lasts as long as the tab, and no other tab has it.
    browser.driver.refresh()
    browser.find("button", "Add member")
    equal(browser.run(STORED), [0, 1, ""])
    browser.click("button", "Log out")
    browser.find("button", "Log in")
    equal(browser.run(STORED), [0, 0, ""])


def as_restricted_user(browser, cluster):
    log_in(browser, "app", "app secret")
    browser.see('This needs a role with the capability "backup".')
    equal(browser.names("button", ("main", None)), [])
    browser.click("link", "Keys")
    browser.find("heading", "Your access is limited")
    browser.find("link", "app/")
    assert "payroll" not in browser.text()
    audit(browser, "limited")
    browser.click("link", "app/")
    see_links(browser, "Keys", ["setting"])
    browser.go("#/key/payroll")
    browser.find("alert")
    assert "secret" not in browser.text()


def session_ends(browser, cluster):
    node = cluster[1]
    browser.go("#/key/app/setting")
    browser.see("Changed by\nroot")
    browser.click("button", "Edit")
    browser.fill("Value", "new")
    ok(node, "PUT", "/auth/users/app", {"password": "another secret"})
    browser.see("Your session has ended. Your unsaved changes are kept.")
    browser.click("button", "With a service key")
    browser.fill("Service key", ok(node, "POST", "/auth/keys", {"user": "app"})["key"])
    browser.click("button", "Log in")
    browser.click("button", "Save")
    browser.see("Changed by\napp")
    equal(stored(node, "app/setting"), b"new")
    equal(browser.run(STORED), [0, 0, ""])  # a service key is only in memory
