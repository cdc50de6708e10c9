#!/usr/bin/python3
"""Looks with a browser at what the page for people says of the cluster: page_cluster.py TEST ARGUMENT...

TEST is one of the functions below. Four nodes serve the page on port 7776 of 127.0.0.1…4.
"""
import json
import os
import signal
import subprocess
import sys
import urllib.request

from browser import Browser
from page import NODE, exchange, fetch, store
from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.keys import Keys


def admin(growing=None):
    """The port for the administrator has the page too, and leads to the values. The disk of the host `growing` fills up."""
    with Browser("http://127.0.0.1:7777/") as page:
        if token := os.environ.get("KVNODE_TOKEN"):
            page.until_text("#token-dialog", "Enter an access key to continue.")
            page.type("#token-input", token + "\n")
            page.until_text("header", "Logged in as main")
        page.until_text("#alarm-summary", "All is well: all 4 hosts answer")
        assert len(page.all("#hosts tr:not(.disk)")) == 4
        if growing:
            page.until_text("#host-" + growing, ", full in about ")
            assert page.text("#hosts").count("full in") == 1
            texts = page.run("return [0, 1, 35, 180, 400].map((days) => fullText({ full_in_days: days }))")
            assert texts == [", full within a day", ", full in about 1 day", ", full in about 5 weeks", ", full in about 6 months", ""], texts
        page.until("the plots", lambda: len(page.all("#plots svg")) == 4)
        page.click("#host-node3 button", "Plots")
        page.until("one host's", lambda: page.run("return document.getElementById('history-host').value") == "node3")
        page.until("its plots", lambda: len(page.all("#plots svg")) == 4)
        page.click("nav a", "Values")
        page.click("#values-link a")
        page.until_text("#empty-text", "There is nothing here yet")
        assert page.driver.current_url == NODE + "/#values"


def many_disks(*pull):
    """One host has 20 values on three disks, of which the command `pull` makes the second fail."""
    with Browser(NODE + "/") as page:
        page.until_text("#alarm-summary", "All is well")
        page.until_text("#figures", "Survives the loss of any one disk")
        page.until_text("#host-node1", "3 disks")
        assert len(page.all("#hosts .disk .state.good")) == 3
        subprocess.run(pull, check=True)
        page.until_text("#hosts .disk:nth-child(3)", "failed")
        assert "/1/d2, /dev/loop" in page.text("#hosts .disk:nth-child(3)")
        page.until_text("#figures", "1 disk out of service")
        page.until_text("#alarms", "kvctl disk replace")
        page.until_text("#figures", "about 20")
        assert "Survives" not in page.text("#figures")


def glance(victim, own):
    """Says who is down and what to do, and, once the node itself is down, how old all is."""
    with Browser(NODE + "/") as page:
        page.until_text("#alarm-summary", "All is well: all 4 hosts answer")
        os.kill(int(victim), signal.SIGKILL)
        page.until_text("#alarms", "node3 is down")
        page.until_text("#hosts", "cannot be reached")
        page.until_text("#hosts", "last answer")
        assert page.driver.title == "⚠ node3 is down – kvnode", page.driver.title
        for number in range(8):
            store(b"missed %d" % number)
        page.until_text("#figures", "with too few copies")
        page.until_text("#alarms", "found values with too few copies")
        page.click("#alarms a", "A host does not answer")
        page.until_text("#guide-down", "systemctl status kvnode")
        page.click("nav a", "Cluster")
        os.kill(int(own), signal.SIGKILL)
        page.until_text("#stale", "127.0.0.1 does not answer")
        page.until_text("#stale", "What you see is from")
        page.click("#stale a", "node2")
        page.until_text("#hosts", "node4")
        assert page.driver.current_url == "http://127.0.0.2:7776/"


def troubles(silent, dead, lists):
    """A host that hangs, values that cannot be reached, lists that differ, and what a change waits for. `lists` is a command that
    takes node 4 out of the list of a node."""
    for number in range(40):
        store(b"value %d" % number)
    with Browser(NODE + "/") as page:
        page.until_text("#alarm-summary", "All is well")
        page.until_text("#figures", " used")
        assert "100 %" in page.text("#figures") and " free of " in page.text("#hosts")
        os.kill(int(silent), signal.SIGSTOP)
        page.until_text("#hosts", "not responding")
        page.until_text("#alarms", "node3 is not responding. 25 % of all values cannot be read or written")
        page.until_text("#figures", "on hosts that do not answer")
        os.kill(int(silent), signal.SIGCONT)
        page.until_text("#alarm-summary", "All is well")
        subprocess.run([lists, "2"], check=True)
        page.until_text("#alarms", "The hosts have different lists of hosts")
        assert page.text("#alarms").count("node2") > 0
        os.kill(int(dead), signal.SIGKILL)
        for node in "13":
            subprocess.run([lists, node], check=True)
        page.until_text("#alarms", "wait for another host")
        page.until_text("#alarms", "waiting for node4")
        shown = page.run("""
            return cluster.alarms.map(({ text, details, remedy }, index) =>
              [[text, ...details, remedy], document.querySelectorAll("#alarms li")[index].textContent]);""")
        assert shown and all(word in row for words, row in shown for word in words), shown


def disks():
    """What the disks of nodes 2 to 4 have: no room, an error, and a damaged value."""
    with Browser(NODE + "/") as page:
        for text in (
                "node2 has a full disk and accepts no uploads", "Delete values, grow the file system, or add a host",
                "node3 has a disk error and accepts no uploads", "Check the disk (dmesg), then make the node reopen it",
                "node4 has damaged values", "1 damaged value lies in quarantine/", "A value without another copy must be uploaded again"):
            page.until_text("#alarms", text)


def shortage(victim, second_victim):
    """The disk of node 2 is full, which three copies bear, until another host is down too: then some uploads fail."""
    for number in range(60):
        store(b"value %d" % number)
    with Browser(NODE + "/") as page:
        page.until_text("#alarms", "node2 has a full disk and accepts no uploads. All values can still be read and written")
        page.until_text("#alarms", " must stay free (MinFree=)")
        before = stored_count(page)
        os.kill(int(victim), signal.SIGKILL)
        page.until_text("#alarms", "node3 is down. All values can still be read, but 50 % of uploads fail")
        assert "All values can still be read and written" not in page.text("#alarms")
        page.until_text("#figures", "50 % cannot be written")
        statuses = [exchange("PUT", b"new %d" % number, b"value")[0] for number in range(12)]
        assert 503 in statuses and 201 in statuses, statuses
        # Each is there three times, and some are not on the full disk: the share of a host varies.
        assert 45 <= before <= 75 and 45 <= stored_count(page) <= 75, (before, stored_count(page))
        os.kill(int(second_victim), signal.SIGKILL)
        # Up to 12 more by now. A page that is loaded anew has never heard from the two hosts.
        for _ in range(2):
            page.until_text("#figures", "2 of 4")
            assert 45 <= stored_count(page) <= 85, stored_count(page)
            page.driver.refresh()
        counts = page.run("""
            const [full, well] = [{ health: "no space", values: 60, bytes: 60 }, { health: "ok", values: 10, bytes: 10 }];
            return [[[full], 1], [[full, well], 1], [[full, full, full], 3]]
              .map(([nodes, replicas]) => storedOnce(nodes, { current: { replicas } }).values);""")
        assert counts == [60, 70, 60], "values on full disks count too: %s" % counts


def stored_count(page):
    return int(page.run("""
        const figure = Array.from(document.querySelectorAll(".figure")).find((each) => each.innerText.includes("Values stored"));
        return figure.querySelector("strong").innerText.replace(/\\D/g, "");"""))


def beginning(missing):
    """A new cluster that does not serve yet says so first, and because of whom."""
    with Browser("http://127.0.0.1:7777/") as page:
        page.until_text("#alarm-summary", "The cluster does not serve yet: no answer from " + missing)
        page.until_text("#alarms", "Start kvnode on every host in [Peers]")
        assert "is down" not in page.text("#alarms") and "wait for another host" not in page.text("#alarms")
        assert "does not serve yet" in page.driver.title


def crowd():
    """Of 50 hosts those in trouble come first, the others on demand, and equal problems are one that leads to their rows."""
    with Browser(NODE + "/") as page:
        page.until("the hosts", lambda: len(page.all("#hosts tr")) == 4)
        pretend_crowd(page)
        page.until_text("#alarm-summary", "2 % of uploads fail: 1 problem")
        page.until_text("#alarms", "host10, host20, host30, host40, host45 and 2 more hosts are down")
        rows = page.run("return Array.from(document.querySelectorAll('#hosts th'), (cell) => cell.innerText)")
        assert rows[:8] == ["host10", "host20", "host30", "host40", "host45", "host48", "host50", "host1"] and len(rows) == 12, rows
        page.click("#alarms a", "host45")
        page.until("its row", lambda: page.run("return document.querySelector('#hosts .open')?.id") == "host-host45")
        page.click("#hosts-all")
        page.until("all", lambda: len(page.all("#hosts tr")) == 50)


def pretend_crowd(page):
    """Has the page believe that there are 50 hosts, of which seven are down."""
    # Not while the real hosts are being asked: their answer would replace these.
    page.until("the pretended hosts", lambda: page.run("""
        if (cluster.askedAt) return false;
        const own = { ...cluster.nodes[0], total: 100, free: 50 };
        const nodes = Array.from({ length: 50 }, (_, index) => ({ ...own, node: `host${index + 1}` }));
        const hosts = [9, 19, 29, 39, 44, 47, 49].map((index) =>
          (nodes[index] = { node: nodes[index].node, error: "STATUS: cannot be reached", state: "down" }).node);
        const problems = [{ code: "host_down", severity: "critical", hosts, text: "are down", details: [], remedy: "Start them.", guide: "down" }];
        const answer = { nodes, problems, availability: { slots: 65536, unreadable: 0, unwritable: 1311 } };
        const ask = askForJSON;
        window.askForJSON = (path, options) => (path === "/?cluster" ? Promise.resolve(answer) : ask(path, options));
        return refreshCluster().then(() => true);"""))


def moving(*nodes):
    """A host that fills, and how long that still takes. It begins when these nodes read their lists anew."""
    with Browser(NODE + "/") as page:
        for node in nodes:
            os.kill(int(node), signal.SIGHUP)
        page.until_text("#hosts", "filling")
        page.until_text("#hosts", "moving")
        page.until_text("#move-progress", "Spreading values over 4 hosts: ")
        page.until_text("#move-progress", " left")
        progress = page.run("const bar = document.querySelector('#move-progress progress'); return [bar.value, bar.max]")
        assert 0 < progress[0] < progress[1], progress
        blocked = page.run("""
            showMove([", less than a minute left", "; group dd: no space"].map((end) => ({ progress: `moving to a, b: 94 %${end}` })),
              [{ code: "move_blocked" }]);
            return byID("move-progress").innerText;""")
        assert "no space" in blocked and " left" not in blocked, blocked


def keyboard():
    """Everything is reached and done by keys alone, and what has the focus can be seen."""
    store(b"folder/value.txt", b"text", "text/plain")
    with Browser(NODE + "/") as page:
        page.until_text("#alarm-summary", "All is well")
        page.until("the other hosts", lambda: page.all("#hosts a"))
        press(page, "node2", Keys.NULL)
        page.run("return refreshCluster()")
        assert focused(page) == "node2"
        press(page, "Plots", Keys.NULL)
        page.run("return refreshCluster()")
        assert focused(page) == "Plots"
        page.driver.refresh()
        press(page, "Values", Keys.ENTER)
        page.until("the names", lambda: page.names() == ["folder/"])
        press(page, "folder/", Keys.ENTER)
        page.until("the names", lambda: page.names() == ["value.txt"])
        press(page, "Size", Keys.ENTER)
        press(page, "value.txt", Keys.ENTER)
        page.until_text("#preview", "text")
        ActionChains(page.driver).send_keys(Keys.ESCAPE).perform()
        page.until("the value's name again", lambda: focused(page) == "value.txt")
        ActionChains(page.driver).send_keys(Keys.ENTER).perform()
        press(page, "Delete…", Keys.ENTER)
        page.until_text("#question", "folder/value.txt")
        # What does nothing is first.
        assert focused(page) == "Cancel"
        press(page, "Delete", Keys.SPACE)
        page.until_text("#empty-text", "There is nothing here yet")
        assert fetch(b"folder/value.txt") is None


def focused(page):
    return page.run("return document.activeElement.innerText")


def press(page, text, key):
    """Goes on by the tabulator to what has that text, and presses a key there."""
    for _ in range(40):
        ActionChains(page.driver).send_keys(Keys.TAB).perform()
        # All at one moment: the page changes by itself.
        outline, is_nowhere, shown = page.run("""
            const found = document.activeElement;
            return [getComputedStyle(found).outlineStyle, found === document.body, found.innerText];""")
        assert outline != "none" or is_nowhere, shown
        if shown.strip() == text:
            ActionChains(page.driver).send_keys(key).perform()
            return
    raise AssertionError("no way leads to " + text)


def accessible(axe):
    """axe-core has nothing to object to, in any view, light and dark, wide and narrow."""
    store(b"folder/value.txt", b"text", "text/plain")
    store(b"value.txt", b"text", "text/plain")
    with open("value.txt", "w", encoding="utf-8") as file:
        file.write("other")
    for prefix in ("folder/", "tmp/"):
        urllib.request.urlopen(urllib.request.Request(NODE + "/?rules&prefix=%s&expire=1d&public" % prefix, b"", method="PUT"))
    with open(axe, encoding="utf-8") as file:
        source = file.read()
    for width, dark in ((1280, False), (390, True)):
        with Browser(NODE + "/", width=width, dark=dark) as page:
            page.until_text("#alarm-summary", "All is well")
            page.until("the plots", lambda: len(page.all("#plots svg")) == 4)
            page.run("document.querySelector('details').open = true")
            page.run(source)
            check(page, "cluster")
            page.connect(False)
            page.until_text("#stale", "does not answer")
            check(page, "a node that is gone")
            page.connect(True)
            page.click("nav a", "Values")
            page.until("the names", lambda: len(page.names()) == 2)
            check(page, "values")
            page.all("#files")[0].send_keys(os.path.abspath("value.txt"))
            page.until_text("#upload-rows", "already exists")
            page.run("endJob(startJob('Deleting'), '1 of 2 values deleted', ['value: reason'])")
            check(page, "uploads and what has failed")
            page.search("value")
            page.until_text("#search-progress", "were searched")
            check(page, "a search")
            page.click(".name", "value.txt")
            page.until_text("#preview", "text")
            page.until("its owner", lambda: "node" in page.text("#details-facts dd:last-child"))
            check(page, "a value")
            page.click("#details-actions button", "Delete")
            check(page, "a question")
            page.click("#question-no")
            page.click("#details-close")
            page.click("nav a", "Buckets")
            page.until_text("#other-rows", "expires after")
            check(page, "buckets")
            page.run("showSetup('app', 'its secret', '')")
            check(page, "a new access key")
            page.click("#setup-close")
            page.run("askForToken('a reason')")
            check(page, "the login")
            page.click("#token-cancel")
            page.click("nav a", "Guide")
            check(page, "guide")
            page.click("nav a", "Cluster")
            pretend_crowd(page)
            page.until_text("#alarms", "are down")
            check(page, "problems")


def check(page, view):
    violations = page.run("return axe.run(document).then((results) => results.violations)")
    found = [(each["id"], each["help"], [node["html"][:200] for node in each["nodes"]]) for each in violations]
    assert not found, (view, json.dumps(found, indent=1))


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
