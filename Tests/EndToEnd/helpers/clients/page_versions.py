#!/usr/bin/python3
"""Looks at old versions with a browser: page_versions.py TEST, on the cluster of page/versions.bats"""
import sys
from pathlib import Path

from browser import Browser
from page import NODE, exchange
from page_rules import enter, rows, until_names

TOKEN = Path("root.token").read_text().strip()


def ask(method, key, body=None):
    status, text = exchange(method, key, body, {"Authorization": "Bearer " + TOKEN, "Content-Type": "text/plain"})
    assert status < 300, (status, text)
    return text


def until_count(page, selector, count):
    page.until("%d of %s" % (count, selector), lambda: len(page.all(selector)) == count)


def versions():
    for text in b"first", b"the second":
        ask("PUT", "docs/plan.txt", text)
    with Browser(NODE + "/docs/#values?open=plan.txt", downloads=".") as page:
        enter(page, TOKEN)
        until_count(page, "#versions li", 2)
        assert "10 bytes, current" in page.text("#versions li")
        page.click("#versions button", "Download")
        page.until("the file", lambda: Path("plan.txt").exists() and Path("plan.txt").read_text() == "first")
        ask("PUT", "docs/plan.txt", b"meanwhile")
        page.click("#versions button", "Restore")
        page.until_text("#jobs", "it was written meanwhile")
        until_count(page, "#versions li", 3)
        assert ask("GET", "docs/plan.txt") == b"meanwhile"
        page.click("#versions li:last-child button", "Restore")
        page.until_text("#preview", "first")
        until_count(page, "#versions li", 4)
        page.click("#details-delete")
        page.until_text("#question", "A rule keeps old versions.")


def deleted():
    for name in "<b>a", "b", "c", "gone/d", "stays":
        for text in b"older", name.encode():
            ask("PUT", "docs/" + name, text)
        if name != "stays":
            ask("DELETE", "docs/" + name)
    with Browser(NODE + "/docs/") as page:
        enter(page, TOKEN)
        until_names(page, "stays")
        page.click("#deleted button", "Show deleted values")
        until_count(page, "#deleted-rows li", 4)
        assert [each.text for each in page.all("#deleted-rows a")] == ["gone/", "<b>a", "b", "c"]
        page.click("#deleted-rows button", "Restore")
        until_names(page, "<b>a", "stays")
        page.click("#deleted button", "Restore these 2")
        until_names(page, "<b>a", "b", "c", "stays")
        assert [ask("GET", "docs/" + name) for name in ("<b>a", "b", "c")] == [b"<b>a", b"b", b"c"]
        page.click("#deleted-rows a", "gone/")
        page.click("#deleted button", "Show deleted values")
        page.click("#deleted-rows a", "d")
        until_count(page, "#versions li", 3)
        page.click("#versions button", "Restore")
        page.until_text("#preview", "gone/d")


def figures():
    for text in bytes(2048), b"":
        ask("PUT", "docs/a", text)
    with Browser(NODE + "/") as page:
        enter(page, TOKEN)
        page.until_text("#figures", "old versions take 2.00 KiB")
        page.click("nav a", "Buckets")
        page.until_text("#other-rows", "docs/")
        assert rows(page, "other-rows") == [["docs/", "–", "–", "–", "keeps replaced and deleted values for 7d", "–"]]


if __name__ == "__main__":
    globals()[sys.argv[1]]()
