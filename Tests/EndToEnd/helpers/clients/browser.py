"""Debian's chromium, without a window, for what looks at the page for people."""
import os
import shutil
import time

from selenium import webdriver
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By

WAIT_SECONDS = 60
# A notice is gone after some seconds, so what could be seen of each is kept.
KEEP_NOTICES = """
    window.seenNotices = [];
    addEventListener("DOMContentLoaded", () => {
      const notice = document.getElementById("notice");
      if (!notice) return;
      new MutationObserver(() => {
        // It is hidden until its transition has begun.
        for (const transition of notice.getAnimations()) transition.finish();
        seenNotices.push(notice.checkVisibility() ? notice.innerText : "");
      }).observe(notice, { childList: true });
    });"""


class Browser:
    """A browser at a page of a node. Whatever its console complains of is an error in the end."""

    def __init__(self, url, width=1280, height=900, dark=False, downloads=None, arguments=()):
        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        for argument in ("headless=new", "no-sandbox", "disable-dev-shm-usage", "disable-gpu", "hide-scrollbars",
                         "window-size=%d,%d" % (width, height), *arguments):
            options.add_argument("--" + argument)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.driver = webdriver.Chrome(service=Service(shutil.which("chromedriver")), options=options)
        self.driver.set_script_timeout(WAIT_SECONDS)
        self.command("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=width < 600)
        self.prefer("dark" if dark else "light")
        if downloads:
            self.command("Browser.setDownloadBehavior", behavior="allow", downloadPath=os.path.abspath(downloads))
        self.command("Page.addScriptToEvaluateOnNewDocument", source=KEEP_NOTICES)
        self.driver.get(url)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        if kind:
            print(self.text("body")[-2000:])
        try:
            complaints = self.complaints()
            assert kind or not complaints, complaints
        finally:
            self.driver.quit()

    def complaints(self):
        """What the console has said. An answer that is no success is told there too, and is often expected."""
        return [entry["message"] for entry in self.driver.get_log("browser") if "Failed to load resource" not in entry["message"]]

    def command(self, name, **arguments):
        return self.driver.execute_cdp_cmd(name, arguments)

    def prefer(self, scheme):
        self.command("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def connect(self, is_connected, upload_bytes_per_second=-1):
        """Takes the network away, or gives it back, perhaps a slow one."""
        self.command("Network.enable")
        self.command("Network.emulateNetworkConditions", offline=not is_connected, latency=0, downloadThroughput=-1,
                     uploadThroughput=upload_bytes_per_second)

    def run(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def all(self, selector):
        return self.driver.find_elements(By.CSS_SELECTOR, selector)

    def text(self, selector):
        """The text that can be seen of the first such element; nothing where there is none."""
        # Of an element that is hidden itself, innerText is all that it holds.
        return self.run("""
            const found = document.querySelector(arguments[0]);
            return found?.checkVisibility() ? found.innerText : '';""", selector)

    def until(self, what, condition):
        """Waits for something, and returns it."""
        deadline = time.monotonic() + WAIT_SECONDS
        while True:
            result = condition()
            if result:
                return result
            assert time.monotonic() < deadline, "this has not come true in time: " + what
            time.sleep(0.05)

    def until_text(self, selector, text):
        self.until("%r in %s" % (text, selector), lambda: text in self.text(selector))

    def until_notice(self, text):
        self.until("the notice %r" % text, lambda: any(text in notice for notice in self.run("return seenNotices")))

    def click(self, selector, text=""):
        """Clicks what can be seen of these elements and has the text, once there is one."""
        def clicked():
            return self.run("""
                const found = Array.from(document.querySelectorAll(arguments[0]))
                    .find((each) => each.checkVisibility() && each.innerText.includes(arguments[1]));
                found?.click();
                return found !== undefined;""", selector, text)
        self.until("%s with %r" % (selector, text), clicked)

    def type(self, selector, text):
        self.until(selector, lambda: self.all(selector) and self.all(selector)[0].is_displayed())
        self.all(selector)[0].send_keys(text)

    def search(self, text):
        """Types into the empty search field, and waits until the page searches for all of it, not for its first letters."""
        self.type("#search", text)
        self.until("the search for " + text, lambda: self.run("return values.search") == text)

    def names(self):
        """The names that are listed."""
        return self.run("return Array.from(document.querySelectorAll('#value-rows th'), (cell) => cell.innerText)")
