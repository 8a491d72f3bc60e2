"""A browser that shows the console of a real cluster, and the checks that apply to every page."""
import contextlib
import re
from pathlib import Path
from urllib.parse import quote, urlsplit

from browser import chromium
from harness import BUILD, OVERHEAD, Cluster, equal
from routes.api import ok

SETTINGS = {"raft.election_timeout_ms": 5000, "limits.request_timeout_ms": 5000 * OVERHEAD}
HOSTILE = """<img src=x onerror="console.error(1)"></p>'&amp;%2f?#键"""
SCREENSHOTS = BUILD / "tests/ui/screenshots"
AUDIT_SCRIPT = Path(__file__).with_name("audit.js").read_text()


def three_nodes():
    return Cluster(3, settings=SETTINGS)


def url_of(node):
    return f"{'https' if node.tls else 'http'}://127.0.0.1:{node.http_port}/ui/"


@contextlib.contextmanager
def console(url, *expected):
    """Returns a Browser that has opened the console.  See check_quiet() for `expected`."""
    with chromium() as browser:
        browser.open(url)
        try:
            yield browser
        except Exception:
            browser.screenshot(SCREENSHOTS / "failure.png")
            raise
        check_quiet(browser, *expected)


def put(node, key, value, **query):
    """Returns the revision.  The key is text or bytes."""
    return ok(node, "PUT", "/kv/" + quote(key, safe=""), value, **query)["revision"]


def stored(node, key):
    """Returns the value as bytes, or None."""
    status, value = node.http("GET", f"/api/v1/kv/{quote(key, safe='')}?raw=true")
    assert status in (200, 404), (status, value)
    return value if status == 200 else None


def check_quiet(browser, *expected):
    """Checks that the page has logged nothing and has used no other origin.

    Chromium logs every failed request.  `expected` are texts that such a message may contain.  A
    node returns 503 during an election, which can happen at any time.
    """
    allowed = "|".join(map(re.escape, ["status of 503", *expected]))
    equal([entry for entry in browser.messages()
           if entry["source"] != "network" or not re.search(allowed, entry["message"])], [])
    origin = urlsplit(browser.driver.current_url).netloc
    equal([url for url in browser.call("requests") if urlsplit(url).netloc != origin], [])


def unnamed_controls(browser):
    """Returns the focusable nodes of Chromium's accessibility tree that lack a role or a name."""
    def lacks_a_name(node):
        focusable = any(entry["name"] == "focusable" for entry in node.get("properties", []))
        role, name = (node.get(field, {}).get("value", "") for field in ("role", "name"))
        # The page moves the focus to these containers.  They are not in the tab order.
        is_container = role in ("main", "generic")
        return focusable and not node["ignored"] and not is_container and not name.strip()

    return list(filter(lacks_a_name, browser.devtools("Accessibility.getFullAXTree")["nodes"]))


def audit(browser, name):
    """Checks the current view in both themes and at two widths.  Saves screenshots."""
    equal(unnamed_controls(browser), [])
    equal(browser.run("return document.querySelector('[onerror]')"), None)
    for theme, width in (("dark", 1280), ("dark", 360), ("light", 360), ("light", 1280)):
        browser.resize(width)
        browser.wait(f"{name} to fit into {width} pixels", lambda: browser.run(
            "const page = document.documentElement; return page.scrollWidth <= page.clientWidth"))
        browser.prefer(theme)
        browser.wait(f"the {theme} theme", lambda: theme_of(browser) == theme)
        equal((name, theme, browser.run(AUDIT_SCRIPT)), (name, theme, []))
        browser.screenshot(SCREENSHOTS / f"{name}-{theme}-{width}.png")


def theme_of(browser):
    return browser.run("return getComputedStyle(document.documentElement).colorScheme")


def see_links(browser, table, names):
    """Waits until a table has exactly these links."""
    browser.wait(f"the links {names}", lambda: browser.names("link", ("table", table)) == names)


def confirm(browser, button):
    browser.click("button", button, ("dialog", None))
    browser.gone("dialog")


def refused(browser, button, message):
    """Clicks a button of the dialog, which must stay open and show the message."""
    browser.click("button", button, ("dialog", None))
    browser.see(message, ("dialog", None))
