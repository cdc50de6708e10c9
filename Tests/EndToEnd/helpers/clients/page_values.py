#!/usr/bin/python3
"""Uses values with a browser, through the page for people: page_values.py TEST ARGUMENT..., as page_cluster.py"""
import io
import os
import sys
import wave

from browser import Browser
from page import NODE, exchange, fetch, store
from selenium.webdriver.common.action_chains import ActionChains


def browse(folder):
    """Folders, search, order, what is known of a value, looks into it, downloads and deletion."""
    # The end of the preview cuts a character in two.
    store(b"photos/b.txt", "ä€\n".encode() * 20000, "text/plain")
    store(b"photos/a.svg", b"<svg xmlns='http://www.w3.org/2000/svg' width='30' height='20'><rect width='9' height='9'/></svg>", "image/svg+xml")
    store(b"photos/2026/c", b"\x00\x01")
    store(b"notes", b"")
    with Browser(NODE + "/photos/", downloads=folder) as page:
        page.until("the names", lambda: page.names() == ["2026/", "a.svg", "b.txt"])
        page.click("[data-sort=size]")
        page.until("the largest first", lambda: page.names() == ["2026/", "b.txt", "a.svg"])
        page.click(".name", "b.txt")
        page.until_text("#preview", "The first 64.0 KiB of 117 KiB")
        page.until("its owner", lambda: "node" in page.text("#details-facts dd:last-child"))
        assert "text/plain" in page.text("#details-facts") and "xxh3-" in page.text("#details-facts")
        page.click("#details-actions button", "Download")
        page.until("the file", lambda: os.path.exists(folder + "/b.txt"))
        page.until("all of it", lambda: os.path.getsize(folder + "/b.txt") == 120000)
        page.click(".name", "a.svg")
        page.until("the picture", lambda: page.run("return document.querySelector('#preview img')?.naturalWidth") == 30)
        copied(page)
        film_and_sound(page)
        page.click(".folder a", "2026/")
        page.until("the folder", lambda: page.names() == ["c"])
        assert page.driver.current_url == NODE + "/photos/2026/#values?sort=-size"
        page.driver.back()
        page.until("the way back", lambda: len(page.names()) == 3)
        page.click(".name", "b.txt")
        page.until_text("#details-name", "photos/b.txt")
        page.type("#search", "b")
        page.until("what has it in its name", lambda: page.names() == ["b.txt"])
        # Typing goes on, whatever was shown meanwhile.
        ActionChains(page.driver).send_keys(".").perform()
        page.until("what is typed", lambda: page.run("return values.search") == "b.")
        page.click(".name", "b.txt")
        page.click("#details-delete")
        page.until_text("#question", "photos/b.txt")
        # If the user reopens the dialog at once, the earlier answer must not count for the new question.
        page.run("byID('question-no').click(); byID('details-delete').click()")
        assert fetch(b"photos/b.txt")
        page.click("#question-yes")
        page.until_text("#empty-text", "Nothing here has “b.” in its name")
        assert fetch(b"photos/b.txt") is None
        page.click("#place a", "All values")
        page.until("all", lambda: page.names() == ["photos/", "notes"])
        page.click("#choose-all")
        page.click("#chosen-delete")
        page.until_text("#question", "Delete 3 values?")
        page.click("#question-yes")
        page.until_text("#empty-text", "There is nothing here yet")
        other_folders(page)


def other_folders(page):
    """Folders that end at another character have an address and a way back too. What is chosen in them goes to a file each."""
    for key in (b"user:1/name", b"user:2/name", b"user:a b"):
        store(key)
    page.click("#reload")
    page.run("const choice = document.getElementById('delimiter'); choice.value = ':'; choice.dispatchEvent(new Event('change'))")
    page.until("the folder", lambda: page.names() == ["user:"])
    page.click(".folder a", "user:")
    page.until("what is in it", lambda: sorted(page.names()) == ["1/name", "2/name", "a b"])
    page.driver.refresh()
    page.until("the same", lambda: sorted(page.names()) == ["1/name", "2/name", "a b"])
    page.click("nav a", "Cluster")
    page.click("nav a", "Values")
    assert page.text("#place [aria-current]") == "user:"
    page.click("#choose-all")
    page.click("#chosen-nc")
    page.until_text("#question", "nc cannot fetch all of them")
    assert page.text("#question-lines") == "user:a b"
    page.click("#question-no")
    commands = page.run("return navigator.clipboard.readText()").splitlines()
    assert [command.rpartition(" ")[2] for command in commands] == ["./name", "./2-name"], commands
    page.click("#place a", "All values")
    page.until("the way back", lambda: page.names() == ["user:"])


def copied(page):
    """The command for a tool is copied, also where a browser has only the old way, as over plain HTTP."""
    page.command("Browser.grantPermissions", permissions=["clipboardReadWrite", "clipboardSanitizedWrite"])
    page.click("[data-tool=curl]")
    page.until_notice("Copied for curl")
    assert page.run("return navigator.clipboard.readText()") == "curl -f -o ./a.svg %s/photos/a.svg" % NODE
    page.run("Object.defineProperty(navigator, 'clipboard', { value: undefined, configurable: true })")
    # The browser allows this way of copying only after a real click.
    page.all("[data-tool=nc]")[0].click()
    page.until_notice("Copied for nc")
    page.run("delete navigator.clipboard")
    assert page.run("return navigator.clipboard.readText()") == "echo 'GET photos/a.svg' | nc 127.0.0.1 7776 > ./a.svg"


def film_and_sound(page):
    """Both are played from where one likes, which takes ranges. The browser makes the film itself."""
    sound = io.BytesIO()
    with wave.open(sound, "wb") as file:
        file.setparams((1, 2, 48000, 0, "NONE", ""))
        file.writeframes(bytes(2 * 48000 * 120))
    store(b"photos/media/sound.wav", sound.getvalue(), "audio/wav")
    page.run("""
        const canvas = document.createElement("canvas");
        [canvas.width, canvas.height] = [64, 48];
        const context = canvas.getContext("2d");
        const recorder = new MediaRecorder(canvas.captureStream(30), { mimeType: "video/webm" });
        const parts = [];
        recorder.ondataavailable = ({ data }) => {
          // Nothing comes before the first frame, however long that takes.
          if (data.size > 0 && parts.push(data) === 1) setTimeout(() => recorder.stop(), 1000);
        };
        const drawing = setInterval(() => { context.fillStyle = `rgb(${performance.now() % 255} 0 0)`; context.fillRect(0, 0, 64, 48); }, 30);
        recorder.start(100);
        return new Promise((resolve) => { recorder.onstop = resolve; }).then(() => {
          clearInterval(drawing);
          return ask("/photos/media/film", { method: "PUT", body: new Blob(parts), fields: { "Content-Type": "video/webm" } });
        }).then(() => true);""")
    page.click("#reload")
    page.click(".folder a", "media/")
    page.click(".name", "sound.wav")
    page.until("the sound", lambda: page.run("return document.querySelector('#preview audio')?.duration") == 120)
    page.run("document.querySelector('#preview audio').currentTime = 110")
    page.until("its end", lambda: page.run("const { seeking, currentTime } = document.querySelector('#preview audio'); return !seeking && currentTime === 110"))
    page.click(".name", "film")
    page.until("the film", lambda: page.run("return document.querySelector('#preview video')?.videoWidth") == 64)
    for name in (b"sound.wav", b"film"):
        exchange("DELETE", b"photos/media/" + name)
    page.click("#place a", "photos/")
    page.click("#reload")
    page.until("what is left", lambda: page.names() == ["2026/", "b.txt", "a.svg"])


def upload(folder):
    """Files and folders, with what is there already, and what a node does not take at first."""
    os.makedirs(folder + "/tree/deep")
    contents = {"one": b"1", "tree/two": os.urandom(3 << 20), "tree/deep/thr ee": b"3"}
    for name, content in contents.items():
        with open("%s/%s" % (folder, name), "wb") as file:
            file.write(content)
    with open(folder + "/other", "wb") as file:
        file.write(b"dropped")
    store(b"in/one", b"old")
    with Browser(NODE + "/in/") as page:
        page.until("the names", lambda: page.names() == ["one"])
        page.all("#files")[0].send_keys(os.path.abspath(folder + "/one"))
        page.until_text("#upload-rows", "already exists")
        assert fetch(b"in/one") == b"old"
        page.click("#upload-rows button", "Replace")
        page.until_text("#uploads-sum", "1 of 1 file uploaded")
        assert fetch(b"in/one") == b"1"
        page.all("#folder")[0].send_keys(os.path.abspath(folder + "/tree"))
        page.until_text("#uploads-sum", "3 of 3 files uploaded")
        page.until("the folder", lambda: page.names() == ["tree/", "one"])
        for name, content in contents.items():
            assert fetch(b"in/" + name.encode()) == content, name
        page.click("#clear-uploads")
        drop(page, os.path.abspath(folder + "/tree"), os.path.abspath(folder + "/other"))
        page.until_text("#uploads-sum", "1 of 3 files uploaded · 2 not uploaded")
        assert fetch(b"in/other") == b"dropped"
        # Slow enough that it can be cancelled.
        page.connect(True, upload_bytes_per_second=100000)
        page.click("#clear-uploads")
        page.click("#replaces")
        page.all("#files")[0].send_keys(os.path.abspath(folder + "/tree/two"))
        page.until_text("#upload-rows", "of 3.00 MiB")
        progress = page.text("#upload-rows")
        # A press lasts a while, in which the page goes on.
        ActionChains(page.driver).click_and_hold(page.all("#upload-rows button")[0]).perform()
        page.until("progress", lambda: page.text("#upload-rows") != progress)
        ActionChains(page.driver).release().perform()
        page.until_text("#upload-rows", "cancelled")
        assert fetch(b"in/two") is None
        page.connect(True)
        page.click("#upload-rows button", "Retry")
        page.until_text("#uploads-sum", "1 of 1 file uploaded")
        assert fetch(b"in/two") == contents["tree/two"]
        interrupted(page, os.path.abspath(folder + "/tree"))


def interrupted(page, tree):
    """The answer to one file is lost, and no other arrives: once more, all are stored, and the first is known again."""
    page.click("#clear-uploads")
    page.click("#replaces")
    page.click("#place a", "All values")
    page.run("""
        const send = put;
        window.put = async (upload, ...others) => {
          if (upload.file.name === "two") await send(upload, ...others);
          return { status: 0 };
        };
        window.mend = () => { window.put = send; };""")
    page.all("#folder")[0].send_keys(tree)
    page.until_text("#uploads-sum", "0 of 2 files uploaded · 2 not uploaded")
    page.run("mend()")
    page.click("#retry-uploads")
    page.until_text("#uploads-sum", "2 of 2 files uploaded")


def drop(page, *paths):
    """Lets files and folders go over the page, as from a file manager."""
    data = {"items": [], "files": list(paths), "dragOperationsMask": 1}
    # What says that they may be dropped is under the pointer from the second one on.
    for kind in ("dragEnter", "dragOver", "dragOver", "drop"):
        page.command("Input.dispatchDragEvent", type=kind, x=600, y=500, data=data)


def many():
    """100,000 values side by side, as keyspace.py makes them: more come as one scrolls, but the document stays small."""
    with Browser(NODE + "/#values") as page:
        page.until_text("#counts", "The first 1,000 entries; there are more")
        page.run("goToRow(Infinity)")
        page.until_text("#counts", "The first 2,000 entries; there are more")
        assert len(page.all("#value-rows tr")) < 200
        # Requests for all keys wait until they are aborted. Since nothing follows, what has come before is to be shown at once.
        page.run("""
            const send = askForJSON;
            window.askForJSON = (path, options) => (path.includes(`limit=${keysPerRequestOfAll}`)
              ? new Promise((_, reject) => options.signal.addEventListener("abort", () => reject(options.signal.reason)))
              : send(path, options).finally(() => { showSometimes.at = 0; }));""")
        page.search("18")
        # The index has them before all keys are read.
        page.until("what begins so", lambda: page.names()[:1] == ["18000"])
        page.click("#search-stop")
        page.until_text("#search-progress", "Not everything was searched")
        page.driver.get(NODE + "/#cluster")
        page.driver.get(NODE + "/#values")
        page.driver.refresh()
        page.until_text("#counts", "there are more")
        page.click("#all", "List all")
        while "100,000 entries." not in (shown := page.text("#counts")):
            page.until("further entries", lambda: page.text("#counts") != shown)
        page.click("[data-sort=name]")
        page.until("the last key first", lambda: page.names()[:1] == ["key-1863c"])
        assert len(page.all("#value-rows tr")) < 200


def marked(key, host):
    """Keys that cannot be decided are marked, and a host that cannot list all of its values is named."""
    with Browser(NODE + "/#values") as page:
        if key:
            page.until("the names", lambda: page.names() == ["old", key + " undecided"])
            assert page.text("#value-rows [data-key='%s'] .state" % key) == "undecided"
        if host:
            page.until_text("#counts", "Not all is listed: %s cannot read all values." % host)
            assert page.names() == ["old"]


def reserved():
    """What nodes keep for themselves, as the buckets of S3, is no value that people see."""
    store(b"bucket/object")
    with Browser(NODE + "/#values") as page:
        page.until("the names", lambda: page.names() == ["bucket/"])
        page.run("const choice = document.getElementById('delimiter'); choice.value = ''; choice.dispatchEvent(new Event('change'))")
        page.until("the keys", lambda: page.names() == ["bucket/object"])


def leftovers() -> None:
    """What an unfinished upload and a replaced value in parts take is shown, and the retained parts are freed."""
    assert exchange("PUT", b"unfinished", bytes(2048), {"Upload-Complete": "?0"})[0] == 201
    store(b"film", bytes((64 << 20) + 1))
    store(b"film")
    with Browser(NODE + "/#values") as page:
        page.until_text("#leftovers", "1 unfinished upload (2.00 KiB) and 2 retained parts (64.0 MiB).")
        page.click("#free-leftovers")
        page.click("#question-yes")
        page.until_text("#leftovers", "Beside the values: 1 unfinished upload (2.00 KiB).")
    assert fetch(b"film") == b"value"


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
