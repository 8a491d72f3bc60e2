"""Goal: the console works by keyboard, in both languages and behind a proxy, and stays still.

Method: uses the console only through a proxy that adds a path prefix.  Sends real key strokes, and
observes layout shifts while the data changes.
"""
import itertools

from selenium.webdriver import Keys

from console import (audit, check_quiet, console, ok, put, see_links, stored, theme_of,
                     three_nodes)
from harness import equal
from proxy import Proxy

TABS_MAX = 60
FOCUS_IS_VISIBLE = """
    const outlined = (element) => getComputedStyle(element).outlineStyle !== "none";
    return outlined(document.activeElement) || outlined(document.activeElement.parentElement)"""
OBSERVE_SHIFTS = """
    window.shifts = [];
    window.observer?.disconnect();
    window.observer = new PerformanceObserver((list) => shifts.push(...list.getEntries().flatMap(
        (entry) => entry.sources.map(({ node }) => node?.outerHTML?.slice(0, 200) ?? node?.data))));
    observer.observe({ type: "layout-shift" })"""
AFTER_PAINT = "return new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))"
TEXT_KEYS = """
    const keys = (texts, path) => Object.entries(texts).flatMap(([name, text]) =>
        typeof text === "object" ? keys(text, `${path}${name}.`) : `${path}${name}: ${typeof text}`);
    return import(new URL(`lang/${arguments[0]}.js`, location)).then((file) => keys(file.default, ""))"""


def test_keyboard_layout_languages_and_proxy():
    with three_nodes() as cluster, Proxy(cluster[1]) as proxy, console(proxy.url + "/") as browser:
        browser.find("heading", "The cluster is healthy")
        for check in (keys_by_keyboard, other_pages_by_keyboard, no_layout_shift, languages, themes):
            check(browser, cluster[0])
        for check in (lost_response, unknown_outcome, no_cancel_while_writing):
            check(browser, proxy)
        equal(proxy.outside, [])


def see_focus(browser, *control):
    browser.wait(f"the focus on {control}", lambda: browser.call("focused") == list(control))


def tab_to(browser, *control):
    browser.find(*control)
    for _ in range(TABS_MAX):
        if browser.call("focused") == list(control):
            assert browser.run(FOCUS_IS_VISIBLE), f"the focus on {control} is not visible"
            return
        browser.press(Keys.TAB)
    raise AssertionError(f"Tab does not reach {control}")


def activate(browser, *control):
    tab_to(browser, *control)
    browser.press(Keys.ENTER)


def keys_by_keyboard(browser, node):
    browser.press("gk")
    browser.find("heading", "No keys here")
    browser.press("n")
    see_focus(browser, "textbox", "Name")
    browser.press("typed")
    tab_to(browser, "textbox", "Value")
    browser.press("one")
    activate(browser, "button", "Save")
    browser.find("button", "Edit")
    browser.press("e")
    see_focus(browser, "textbox", "Value")
    browser.press(Keys.END, " more")
    browser.press(Keys.ENTER, holding=Keys.CONTROL)
    see_focus(browser, "button", "Edit")
    equal(stored(node, "typed"), b"one more")

    put(node, "other", "")
    browser.press("/")
    see_focus(browser, "searchbox", "Search")
    browser.press("yp", Keys.ENTER)
    see_links(browser, "Keys", ["typed"])
    activate(browser, "link", "typed")
    activate(browser, "button", "Delete")
    browser.find("dialog", "Delete key")
    browser.press(Keys.ESCAPE)
    browser.gone("dialog")
    see_focus(browser, "button", "Delete")
    browser.press(Keys.ENTER)
    browser.find("dialog", "Delete key")
    activate(browser, "button", "Delete")
    activate(browser, "link", "Show history")
    activate(browser, "button", "Restore deleted value")
    browser.see("Current version")
    equal(stored(node, "typed"), b"one more")


def other_pages_by_keyboard(browser, node):
    browser.press("gw")
    activate(browser, "button", "Pause")
    see_focus(browser, "button", "Resume")
    browser.press("gl")
    activate(browser, "button", "New lease")
    see_focus(browser, "textbox", "TTL, such as 30s or 2h")
    browser.press("a", holding=Keys.CONTROL)
    browser.press("1h", Keys.ENTER)
    browser.find("button", "Revoke")
    browser.press("gm")
    activate(browser, "button", "Add member")
    see_focus(browser, "textbox", "Name")
    browser.press(Keys.ESCAPE)
    browser.gone("dialog")
    browser.press("go")
    activate(browser, "button", "Requests per second as a table")
    tab_to(browser, "group", "Requests per second")
    browser.press("?")
    browser.find("dialog", "Keyboard shortcuts")
    audit(browser, "shortcuts")
    browser.press(Keys.ESCAPE)
    browser.gone("dialog")


def no_layout_shift(browser, node):
    numbers = itertools.count(1)

    def shifts_during(refresh):
        """Writes until the page has finished another request whose address contains `refresh`."""
        def count():
            put(node, "typed", "x" * next(numbers))
            return sum(refresh in url for url in browser.call("requests"))

        browser.run(AFTER_PAINT)
        browser.run(OBSERVE_SHIFTS)
        before = count()
        browser.wait(f"a request for {refresh}", lambda: count() > before)
        browser.run(AFTER_PAINT)
        return browser.run("return shifts")

    for fragment, table, refresh in (("#/keys", "Keys", "/kv?"), ("#/leases", "Leases", "/leases"),
                                     ("#/overview", "Members", "/stats")):
        before = len(browser.call("requests"))
        browser.go(fragment)
        browser.find("table", table)
        browser.wait("the first request", lambda: any(
            refresh in url for url in browser.call("requests")[before:]))
        # An election adds a notice to the page.  A fault shifts the layout in every attempt.
        for _ in range(4):
            if not (shifts := shifts_during(refresh)):
                break
        equal((fragment, shifts), (fragment, []))


def languages(browser, node):
    english, chinese = (set(browser.run(TEXT_KEYS, language)) for language in ("en", "zh"))
    assert "errors.offline: string" in english
    equal(english ^ chinese, set())
    browser.click("button", "中文")
    browser.find("button", "English")
    equal(browser.run("return document.documentElement.lang")[:2], "zh")
    audit(browser, "overview-chinese")
    browser.open(browser.driver.current_url)
    browser.click("button", "English")


def themes(browser, node):
    browser.click("button", "Dark theme")
    browser.open(browser.driver.current_url)
    browser.find("button", "Light theme")
    equal(theme_of(browser), "dark")


def lost_response(browser, proxy):
    """The page repeats a save whose response was lost.  The save takes effect once."""
    browser.go("#/new")
    browser.fill("Name", "once")
    proxy.faults = ["lose"]
    browser.click("button", "Save")
    browser.find("button", "Edit")
    equal((proxy.faults, ok(proxy.node, "GET", "/kv/once")["version"]), ([], 1))
    check_quiet(browser, "net::ERR_CONTENT_LENGTH_MISMATCH")


def unknown_outcome(browser, proxy):
    """After a lost response, the page does not report a plain failure."""
    put(proxy.node, "unknown", "")
    browser.go("#/key/unknown")
    browser.click("button", "Delete")
    proxy.faults = ["lose", "refuse"]
    browser.click("button", "Delete", ("dialog", "Delete key"))
    browser.see("refused here")
    browser.see("may have taken effect")
    browser.click("button", "Cancel")

    browser.go("#/leases")
    browser.click("button", "New lease")
    proxy.faults = ["lose"]
    browser.click("button", "Create")
    browser.see("may have taken effect")
    browser.click("button", "Cancel")
    check_quiet(browser, "net::ERR_CONTENT_LENGTH_MISMATCH", "status of 403")


def no_cancel_while_writing(browser, proxy):
    """A write that has begun cannot be cancelled, so the page waits for its result."""
    put(proxy.node, "held", "old")
    browser.go("#/key/held")
    browser.click("button", "Edit")
    browser.fill("Value", "new")
    proxy.writes_pass.clear()
    browser.click("button", "Save")
    equal(browser.call("click", "button", "Cancel", None), None)
    proxy.writes_pass.set()
    browser.find("button", "Edit")

    browser.click("button", "Delete")
    proxy.writes_pass.clear()
    proxy.faults = ["refuse"]
    browser.click("button", "Delete", ("dialog", "Delete key"))
    equal(browser.call("click", "button", "Cancel", None), None)
    browser.press(Keys.ESCAPE, Keys.ESCAPE, Keys.ESCAPE)  # a page cannot prevent a repeated Escape
    proxy.writes_pass.set()
    browser.see("refused here", ("dialog", "Delete key"))
    assert "may have taken effect" not in browser.text()
    browser.click("button", "Cancel")
    equal(stored(proxy.node, "held"), b"new")
    check_quiet(browser, "status of 403")
