#!/usr/bin/python3
"""Finds, selects and moves files with a browser, as with a file manager: page_files.py TEST ARGUMENT..., as page_cluster.py"""
import os
import sys

from browser import Browser
from page import NODE, exchange, fetch, store
from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.keys import Keys

PDF = b"""%PDF-1.4
1 0 obj<</Type/Catalog/Pages 2 0 R>>endobj
2 0 obj<</Type/Pages/Kids[3 0 R]/Count 1>>endobj
3 0 obj<</Type/Page/Parent 2 0 R/MediaBox[0 0 300 200]>>endobj
trailer<</Root 1 0 R>>
"""


def links():
    """Every place has an address. Back, Reload and a link that was sent lead to it, with its order and as far as it was scrolled."""
    for number in range(100):
        store(b"photos/%03d.txt" % number, b"text " * number, "text/plain")
    store(b"photos/2026/summer.txt", b"sun", "text/plain")
    with Browser(NODE + "/photos") as page:
        page.until("the folder", lambda: page.driver.current_url.startswith(NODE + "/photos/"))
        page.command("Browser.grantPermissions", permissions=["clipboardReadWrite", "clipboardSanitizedWrite"])
        page.until("the names", lambda: len(page.names()) > 40)
        assert page.driver.title == "photos – kvnode", page.driver.title
        page.click("[data-sort=size]")
        page.until("the largest first", lambda: page.names()[1] == "099.txt")
        page.click(".name", "098.txt")
        page.until_text("#preview", "text text")
        assert page.driver.current_url == NODE + "/photos/#values?open=098.txt&sort=-size"
        assert page.driver.title == "098.txt – kvnode"
        page.click(".name", "097.txt")
        page.until_text("#details-name", "097.txt")
        page.driver.back()
        page.until("no value", lambda: not page.text("#details"))
        assert page.names()[1] == "099.txt"
        page.run("scrollTo(0, 1500)")
        page.until("the place noted", lambda: page.run("return history.state.scroll") == 1500)
        page.click("nav a", "Cluster")
        page.until_text("#alarm-summary", "All is well")
        page.driver.back()
        page.until("the same rows", lambda: page.run("return scrollY") == 1500)
        page.driver.refresh()
        page.until("the same rows again", lambda: page.run("return scrollY") == 1500)
        # The page holds only the rows near the view.
        page.run("scrollTo(0, 0)")
        page.click(".folder a", "2026/")
        page.click(".name", "summer.txt")
        page.click("#details-link")
        page.until_notice("Link copied")
        address = page.run("return navigator.clipboard.readText()")
    with Browser(address) as page:
        page.until_text("#preview", "sun")
        page.click("#details-close")
        page.until("its folder", lambda: not page.text("#details") and page.names() == ["summer.txt"])


def searching():
    """A part of a name is found in the folder and below it, in folders' names too, and it is said whether all was searched."""
    for key in (b"beach.txt", b"in/a beach", b"in/old/2025/Beaches.jpg", b"in/beach house/plan", b"in/other", b"in/x/y"):
        store(key)
    with Browser(NODE + "/in/") as page:
        page.until("the names", lambda: len(page.names()) == 5)
        page.search("beach")
        page.until_text("#search-progress", "All 5 keys below this folder were searched")
        assert page.names() == ["beach house/", "a beach", "old/2025/Beaches.jpg"], page.names()
        page.click(".name", "old/2025/Beaches.jpg")
        page.until_text("#details-name", "in/old/2025/Beaches.jpg")
        page.driver.back()
        page.until("what was found", lambda: not page.text("#details") and len(page.names()) == 3)
        page.driver.refresh()
        page.until("what was found, again", lambda: len(page.names()) == 3)
        page.run("searched.countMax = 0")
        page.run("forgetSearched(); searched.countMax = 0; search('each')")
        page.until_text("#search-progress", "Not everything was searched")
        page.click("#search-on")
        page.until_text("#search-progress", "All 5 keys below this folder were searched")
        assert len(page.names()) == 3


def many(folder):
    """What is done to many values shows how far it is, can be stopped, and is not left without a warning."""
    names = ["%02d" % number for number in range(60)]
    for name in names:
        store(b"many/" + name.encode())
        with open(os.path.join(folder, name), "w", encoding="utf-8") as file:
            file.write("new")
    with Browser(NODE + "/many/") as page:
        page.until("the names", lambda: page.names() == names)
        files = "\n".join(os.path.abspath(os.path.join(folder, name)) for name in names[:4])
        page.all("#files")[0].send_keys(files)
        page.until_text("#uploads-sum", "0 of 4 files uploaded · 4 not uploaded")
        assert warns(page)
        page.click("#skip-uploads")
        page.until_text("#upload-rows", "skipped")
        assert not warns(page) and fetch(b"many/00") == b"value"
        page.click("#clear-uploads")
        page.all("#files")[0].send_keys(files)
        page.until_text("#uploads-sum", "4 not uploaded")
        page.click("#replace-uploads")
        page.until_text("#uploads-sum", "4 of 4 files uploaded")
        assert fetch(b"many/00") == b"new"
        cancel_all(page, folder, names[4:9])
        page.until("the new versions", lambda: page.run("return !values.loading"))
        page.click("#choose-all")
        page.click("#chosen-delete")
        page.until_text("#question", "Delete 60 values?")
        # Eight deletions are sent, and the others wait until they are aborted.
        page.run("""
            const send = ask;
            window.deletions = 0;
            window.ask = (path, options) => (options?.method !== "DELETE" || ++deletions <= 8 ? send(path, options)
              : new Promise((_, reject) => options.signal.addEventListener("abort", () => reject(options.signal.reason))));""")
        page.click("#question-yes")
        page.until_text("#jobs", "of 60 values")
        page.until("all that are sent", lambda: page.run("return deletions === 8 + workersPerJob"))
        assert warns(page)
        page.click("#jobs button", "Stop")
        page.until_text("#jobs", "Stopped: ")
        assert not warns(page)
        left = [name for name in names if fetch(b"many/" + name.encode())]
        assert left == names[8:], left
        page.until("what is left", lambda: page.names() == left)


def cancel_all(page, folder, names):
    """Of five uploads, "Cancel all" ends the three in flight and the two that wait. All can be retried."""
    page.click("#clear-uploads")
    page.click("#replaces")
    # Each upload stays in flight until it is aborted.
    page.run("""
        const send = put;
        window.signals = [];
        window.put = (upload, path, signal) => new Promise((resolve) => {
          signals.push(signal);
          signal.addEventListener("abort", () => resolve({ status: 0 }));
        });
        window.mend = () => { window.put = send; };""")
    page.all("#files")[0].send_keys("\n".join(os.path.abspath(os.path.join(folder, name)) for name in names))
    page.until_text("#upload-rows", "waiting")
    assert warns(page)
    page.click("#cancel-uploads")
    page.until_text("#uploads-sum", "0 of 5 files uploaded · 5 not uploaded")
    assert page.run("return signals.map((signal) => signal.aborted)") == [True] * 3
    assert page.text("#upload-rows").count("cancelled") == 5 and not page.text("#cancel-uploads") and not warns(page)
    page.run("mend()")
    page.click("#retry-uploads")
    page.until_text("#uploads-sum", "5 of 5 files uploaded")
    assert all(fetch(b"many/" + name.encode()) == b"new" for name in names)


def warns(page):
    """Whether the browser would ask before the page is left."""
    return page.run("const event = new Event('beforeunload', { cancelable: true }); dispatchEvent(event); return event.defaultPrevented")


def renaming():
    """Values and folders get other names, with all that is kept beside them, but never one that is taken."""
    exchange("PUT", b"old/name.txt", b"text", {"Content-Type": "text/x-own", "Kvnode-Meta-Colour": "red"})
    for key in (b"old/deep/er", b"old/taken"):
        store(key)
    with Browser(NODE + "/old/") as page:
        page.click(".name", "name.txt")
        page.until_text("#preview", "text")
        answer(page, "#details-move", "old/taken")
        page.until_text("#jobs", "old/name.txt: old/taken already exists")
        assert fetch(b"old/name.txt") == b"text" and fetch(b"old/taken") == b"value"
        page.click("#jobs button", "Close")
        page.click(".name", "name.txt")
        answer(page, "#details-move", "old/näme.txt")
        page.until("the new name", lambda: "näme.txt" in page.names())
        assert fetch(b"old/name.txt") is None and fetch("old/näme.txt".encode()) == b"text"
        kept = page.run("return ask('/old/n%C3%A4me.txt').then((answer) => [answer.headers.get('Content-Type'), answer.headers.get('Kvnode-Meta-Colour')])")
        assert kept == ["text/x-own", "red"], kept
        page.click("#choose-all")
        answer(page, "#chosen-move", "new")
        page.until_text("#empty-text", "There is nothing here yet")
        assert fetch(b"new/deep/er") == fetch(b"new/taken") == b"value"


def answer(page, button, text):
    """Presses a button that asks for a name, and gives that one."""
    page.click(button)
    page.until("the question", lambda: page.text("#question-field"))
    page.run("byID('question-input').value = arguments[0]", text)
    page.click("#question-yes")


def keys():
    """The first file is two keys away. Arrows go on from there, and with Shift they select, as the mouse does."""
    for number in range(300):
        store(b"%03d" % number)
    with Browser(NODE + "/#values") as page:
        page.until("the names", lambda: page.names()[:1] == ["000"])
        press = lambda *pressed: ActionChains(page.driver).send_keys(*pressed).perform()
        press(Keys.TAB, Keys.ENTER)
        assert focused(page) == "000"
        press(Keys.ARROW_DOWN, Keys.ARROW_DOWN)
        ActionChains(page.driver).key_down(Keys.SHIFT).send_keys(Keys.ARROW_DOWN, Keys.ARROW_DOWN, Keys.ARROW_UP).key_up(Keys.SHIFT).perform()
        assert focused(page) == "003" and selected(page) == ["002", "003"], selected(page)
        press(Keys.END)
        assert focused(page) == "299"
        press(Keys.SPACE)
        assert selected(page) == ["002", "003", "299"]
        press("/")
        assert page.run("return document.activeElement.id") == "search"
        press("01")
        page.until("what is found", lambda: len(page.names()) == 13)
        page.until_text("#search-progress", "were searched")
        press(Keys.ARROW_DOWN, Keys.ENTER)
        page.until_text("#details-name", "010")
        press(Keys.ESCAPE)
        page.until("the name again", lambda: focused(page) == "010")
        page.run("chooseAll(false)")
        boxes = page.all("#value-rows input")
        boxes[1].click()
        ActionChains(page.driver).key_down(Keys.SHIFT).click(page.all("#value-rows input")[3]).key_up(Keys.SHIFT).perform()
        assert len(selected(page)) == 3


def focused(page):
    return page.run("return document.activeElement.innerText")


def selected(page):
    return page.run("return [...values.chosen.keys()].sort()")


def previews():
    """PDFs are shown by the browser, and text that is not in UTF-8 is text all the same."""
    store(b"paper.pdf", PDF, "application/pdf")
    store(b"scan", PDF, "application/x-pdf")
    store(b"letter.txt", "Grüße aus Köln".encode("latin-1"), "text/plain")
    store(b"bytes", bytes(range(256)))
    with Browser(NODE + "/#values") as page:
        for name in ("paper.pdf", "scan"):
            page.click(".name", name)
            page.until("the document", lambda: page.run("return document.querySelector('#preview iframe')?.src.startsWith('blob:')"))
        page.click(".name", "letter.txt")
        page.until_text("#preview", "Grüße aus Köln")
        page.click(".name", "bytes")
        page.until_text("#preview", "This kind of value has no preview")


def resuming(node, path):
    """A large file arrives through a link that is cut, without a click."""
    with Browser(node + "/#values") as page:
        page.until("the page", lambda: page.all("#files"))
        page.all("#files")[0].send_keys(path)
        while "1 of 1 file uploaded" not in (shown := page.text("#uploads-sum")):
            assert "not uploaded" not in shown, page.text("#upload-rows")
            page.until("more of the file", lambda: page.text("#uploads-sum") != shown)
        page.until("no note", lambda: page.run("return localStorage.length") == 0)


def forecasts():
    """A PUT of 100 MB is abandoned only if its rest would take long, judged without the bytes that fill buffers."""
    with Browser(NODE + "/#values") as page:
        page.until("the page", lambda: page.all("#files"))

        def abandons(*samples):
            return page.run("""
                const forecast = uploadForecast(100e6);
                return arguments[0].map(([megabytes, seconds]) => forecast(megabytes * 1e6, seconds).abandons);""", samples)

        assert abandons((20, 0.1), (22, 2), (23, 3)) == [False, False, True]
        assert abandons((4, 1), (12, 3), (100, 25)) == [False, False, False]
        assert abandons((60, 1), (61, 100)) == [False, False]


def uploading_fast(folder, *paths):
    """The page's clock runs a thousand times slower, so that the page measures a fast link however busy the machine is."""
    uploading(folder, *paths, clock_rate=0.001)


def uploading(folder, *paths, clock_rate=1):
    """Large files arrive one after the other, without a click."""
    with Browser(folder) as page:
        page.until("the page", lambda: page.all("#files"))
        page.run("const [now, rate] = [performance.now.bind(performance), arguments[0]]; performance.now = () => now() * rate", clock_rate)
        for count, path in enumerate(paths, 1):
            page.all("#files")[0].send_keys(os.path.abspath(path))
            while "%d of %d file" % (count, count) not in (shown := page.text("#uploads-sum")):
                assert "not uploaded" not in shown, page.text("#upload-rows")
                page.until("more of the file", lambda: page.text("#uploads-sum") != shown)
        page.until("no note", lambda: page.run("return localStorage.length") == 0)


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
