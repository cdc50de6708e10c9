#!/usr/bin/python3
"""Looks at buckets and rules with a browser: page_rules.py TEST, on the cluster of page/rules.bats"""
import os
import sys

from browser import Browser
from page import NODE


def enter(page, token):
    page.until_text("#token-dialog", "Enter an access key to continue.")
    page.type("#token-input", token + "\n")


def until_names(page, *names):
    page.until("the names %s" % (names,), lambda: page.names() == list(names))


def assert_calm(page):
    page.run("return refreshCluster()")
    assert [page.text(each) for each in ("#stale", "#listing-error", "#token-dialog")] == ["", "", ""]


def rows(page, body):
    return page.run("""return Array.from(byID(arguments[0]).rows, (row) =>
        Array.from(row.querySelectorAll('th, td:not(.size, .actions)'), (cell) => cell.innerText))""", body)


def overview():
    with Browser(NODE + "/#buckets") as page:
        enter(page, os.environ["SECRET"])
        page.until_text("#bucket-count", "3 buckets")
        assert rows(page, "bucket-rows") == [
            ["backup", "–", "expires after 30d", "–", "–", "–"],
            ["photos", "photos/shared/ public: read", "–", "photos/shared/ origins: https://app.example", "–", "–"],
            ["site", "public: read, list", "–", "–", "–", "–"],
        ], rows(page, "bucket-rows")
        assert rows(page, "other-rows") == [["<b>tmp", "–", "expires after 1h 30min", "–", "–", "–"]]
        assert page.text("#openness-list").splitlines() == ["read logo/", "read and list site/", "read photos/shared/"]
        page.click("#bucket-rows a", "photos")
        until_names(page, "shared/ public", "cat.txt")
        page.click(".name", "shared/")
        page.until_text("#folder-rules", "public: read")


def one_bucket():
    with Browser(NODE + "/") as page:
        enter(page, os.environ["SECRET"] + "-one")
        until_names(page, "shared/ public", "cat.txt")
        assert page.run("return location.pathname") == "/photos/" and page.text("#cluster-nav") == ""
        page.click(".name", "cat.txt")
        page.until_text("#preview", "text of photos/cat.txt")
        assert "permission" not in page.text("#details")
        assert_calm(page)
        page.driver.get(NODE + "/")
        until_names(page, "shared/ public", "cat.txt")
        page.click("#place a", "All values")
        until_names(page, "photos/")
        page.click("nav a", "Buckets")
        page.until_text("#bucket-count", "1 bucket.")
        assert "backup" not in page.text("#buckets-view")
        assert_calm(page)
        page.click("#forget-token")
        enter(page, os.environ["SECRET"])
        page.click("nav a", "Cluster")
        page.until_text("#alarm-summary", "All is well")


def several_prefixes():
    with Browser(NODE + "/#values") as page:
        enter(page, os.environ["SECRET"] + "-two")
        until_names(page, "backup/2026-", "photos/")
        page.click(".name", "backup")
        until_names(page, "01")
        assert_calm(page)


def visitor():
    with Browser(NODE + "/site/") as page:
        until_names(page, "index.txt")
        page.click(".name", "index.txt")
        page.until_text("#preview", "text of site/index.txt")
        assert_calm(page)
        page.click("nav a", "Cluster")
        enter(page, os.environ["SECRET"])
        page.until_text("#alarm-summary", "All is well")


def second_site():
    with Browser(NODE + "/#cluster") as page:
        enter(page, os.environ["SECRET"])
        page.until_text("#figures", "complete up to")
        assert "<i>copy/ from http://first:7776" in page.text("#figures")


if __name__ == "__main__":
    globals()[sys.argv[1]]()
