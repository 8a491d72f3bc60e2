"""Drives Debian's Chromium.  Finds elements by role and accessible name, and waits for them."""
import base64
import contextlib
import os
import tempfile
from pathlib import Path

from selenium import webdriver
from selenium.common.exceptions import WebDriverException
from selenium.webdriver.chrome.service import Service

from harness import TIMEOUT, free_port, wait_for

PAGE_SCRIPT = Path(__file__).with_name("page.js").read_text()
PATIENCE = 2 * TIMEOUT  # seconds
FLAGS = [
    "--headless=new", "--disable-background-networking", "--disable-component-update",
    "--disable-sync", "--no-first-run", "--disable-gpu", "--disable-quic", "--no-proxy-server",
    "--disable-dev-shm-usage",
    "--remote-debugging-pipe",  # Chromium exits when chromedriver does
    # These provide Element.computedRole and Element.computedName.
    "--enable-blink-features=ComputedAccessibilityInfo", "--force-renderer-accessibility",
]


class _Driver(Service):
    """A chromedriver that is killed when the calling thread ends."""

    def command_line_args(self):
        # As root, Chromium would raise its priority above that of the servers and of other tests.
        same_priority = ["--bounding-set=-sys_nice"] if os.geteuid() == 0 else []
        return ["--pdeathsig", "KILL", *same_priority, "chromedriver", *super().command_line_args()]


@contextlib.contextmanager
def chromium(width=1280, height=900, theme="light", scale=1):
    """Returns a Browser with an empty profile.  It accepts every server certificate."""
    with tempfile.TemporaryDirectory(prefix="kvs-ui.", ignore_cleanup_errors=True) as folder:
        options = webdriver.ChromeOptions()
        as_root = ["--no-sandbox"] if os.geteuid() == 0 else []
        for flag in [*FLAGS, *as_root, f"--user-data-dir={folder}/profile"]:
            options.add_argument(flag)
        options.accept_insecure_certs = True
        options.ignore_local_proxy_environment_variables()
        options.add_experimental_option("prefs", {"intl.accept_languages": "en"})
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        environment = os.environ | {"HOME": folder, "TMPDIR": folder}
        service = _Driver("/usr/bin/setpriv", port=free_port(), env=environment)
        driver = webdriver.Chrome(options=options, service=service)
        try:
            downloads = f"{folder}/downloads"
            browser = Browser(driver, Path(downloads))
            browser.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=downloads)
            browser.resize(width, height, scale)
            browser.prefer(theme)
            yield browser
        finally:
            driver.quit()


class Browser:
    """One window.  Only the content of a modal dialog can be found while it is open.

    `within` is the role and the name of the element to search in.  The name None matches any name.
    """

    def __init__(self, driver, downloads):
        self.driver, self._downloads = driver, downloads
        driver.set_script_timeout(PATIENCE)
        self.devtools("Page.addScriptToEvaluateOnNewDocument", source=PAGE_SCRIPT)

    @contextlib.contextmanager
    def other_window(self):
        """Returns a new window.  This one cannot be used until the block ends."""
        first = self.driver.current_window_handle
        self.driver.switch_to.new_window("window")
        yield Browser(self.driver, self._downloads)
        self.driver.close()
        self.driver.switch_to.window(first)

    def devtools(self, command, **parameters):
        return self.driver.execute_cdp_cmd(command, parameters)

    def run(self, script, *arguments):
        """Runs the body of a JavaScript function.  Waits if it returns a promise."""
        return self.driver.execute_script(script, *arguments)

    def call(self, function, *arguments):
        """Calls a function of page.js."""
        return self.run(f"return testing.{function}(...arguments)", *arguments)

    def wait(self, what, condition):
        """Like harness.wait_for(), but a failure shows the page and the browser's console."""
        def attempt():
            try:
                return condition()
            except WebDriverException as error:  # for example, while the page is being replaced
                raise OSError(error.msg) from None

        try:
            return wait_for(what, attempt, PATIENCE)
        except AssertionError as error:
            error.add_note(f"{self.driver.current_url}\n{self.text()[:3000]}\n{self.messages()}")
            raise

    def resize(self, width, height=900, scale=1):
        self.devtools("Emulation.setDeviceMetricsOverride", width=width, height=height,
                      deviceScaleFactor=scale, mobile=False)
        self.wait(f"the width {width}", lambda: self.run("return innerWidth") == width)

    def prefer(self, theme, motion="reduce"):
        """Sets the preferences of the operating system: "light" or "dark", and reduced motion."""
        self.devtools("Emulation.setEmulatedMedia", features=[
            {"name": "prefers-color-scheme", "value": theme},
            {"name": "prefers-reduced-motion", "value": motion}])

    def open(self, url):
        """Loads the page anew, even if only the fragment of the address differs."""
        self.driver.get("about:blank")
        self.driver.get(url)

    def go(self, fragment):
        """Changes the fragment of the address, and returns when the page has handled that."""
        self.call("go", fragment)

    def names(self, role, within=None):
        """Returns the names of the visible elements with this role, without waiting."""
        return self.call("names", role, within)

    def text(self, within=None):
        """Returns the visible text, without waiting."""
        return self.call("text", within)

    def find(self, role, name=None, within=None):
        self.wait(f"the {role} {name!r}", lambda: self.call("exists", role, name, within))

    def gone(self, role, name=None):
        self.wait(f"no {role} {name!r}", lambda: not self.call("exists", role, name, None))

    def see(self, text, within=None):
        self.wait(f"the text {text!r}", lambda: text in self.text(within))

    def click(self, role, name, within=None):
        """Waits until both the mouse and the keyboard can operate the control, and clicks it."""
        self.wait(f"to click the {role} {name!r}", lambda: self.call("click", role, name, within))

    def fill(self, name, text, role="textbox"):
        """Replaces the text of a field, which then has the focus."""
        self.wait(f"to fill {name!r}", lambda: self.call("fill", role, name, text))

    def choose(self, name, option):
        self.wait(f"to choose {option!r} in {name!r}", lambda: self.call("choose", name, option))

    def value(self, name, role="textbox"):
        return self.wait(f"the {role} {name!r}", lambda: self.call("value", role, name))[0]

    def press(self, *keys, holding=None):
        """Sends key strokes to the focused element.  See selenium.webdriver.Keys."""
        actions = webdriver.ActionChains(self.driver, duration=0)
        if holding:
            actions.key_down(holding).send_keys(*keys).key_up(holding).perform()
        else:
            actions.send_keys(*keys).perform()

    def download(self):
        """Waits for a complete download.  Removes it, and returns its name and content."""
        file = self.wait("a download", lambda: [
            file for file in self._downloads.glob("[!.]*") if file.suffix != ".crdownload"
            and file.stat().st_size])[0]
        content = file.read_bytes()
        file.unlink()
        return file.name, content

    def upload(self, content):
        """Chooses a new file with these bytes in the page's file field."""
        with tempfile.NamedTemporaryFile(dir=self._downloads.parent, delete=False) as file:
            file.write(content)
        self.driver.find_element("css selector", "[type=file]").send_keys(file.name)

    def messages(self):
        """Returns the new messages of the browser's console."""
        return self.driver.get_log("browser")

    def screenshot(self, file):
        """Saves the visible part of the page as PNG."""
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(base64.b64decode(self.devtools("Page.captureScreenshot")["data"]))
