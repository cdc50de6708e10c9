#!/usr/bin/python3
"""Manages buckets, keys and rules with a browser: page_administration.py TEST, on the cluster of page/administration.bats"""
import os
import re
import subprocess
import sys
from pathlib import Path

from browser import Browser

PROXY = "https://127.0.0.1:8444"


def enter(width=1280, secret=os.environ["SECRET"], place="/#buckets", origin=PROXY):
    page = Browser(origin + place, width=width, downloads=".", arguments=["ignore-certificate-errors"])
    page.until_text("#token-dialog", "/etc/kvnode/admin.token")
    page.type("#token-input", secret + "\n")
    return page


def kvctl(*arguments, text=None):
    return subprocess.run([os.environ["KVCTL"], *arguments], input=text, capture_output=True, text=True, check=True, timeout=100).stdout


def status_of(target, *arguments):
    command = ["curl", "--silent", "--insecure", "--output", "/dev/null", "--write-out", "%{http_code}", *arguments, target]
    return int(subprocess.run(command, capture_output=True, check=True, timeout=100).stdout)


def fill_in(page, **fields):
    page.until("the form", lambda: page.text("#form-title"))
    for name, value in fields.items():
        page.run("byID(arguments[0])[arguments[1]] = arguments[2]", "field-" + name, "checked" if isinstance(value, bool) else "value", value)
    look(page)
    page.click("#form-yes")


def look(page):
    """Nothing may stick out sideways. SCREENSHOTS names a directory for pictures."""
    assert page.run("return [document.documentElement, ...document.querySelectorAll('td.actions, dialog')].every((box) => box.scrollWidth <= box.clientWidth)")
    if folder := os.environ.get("SCREENSHOTS"):
        page.driver.save_screenshot(f"{folder}/{len(os.listdir(folder)):02}.png")


def set_rules(page, name, *expected, **fields):
    page.click(f"[aria-label='Rules for {name}']")
    fill_in(page, **fields)
    for text in expected:
        page.until_text("#question-lines", text)
    look(page)


def confirm(page, selector, text):
    page.click("#question-yes")
    page.until_text(selector, text)
    page.until("the question's end", lambda: not page.text("#question"))


def buckets(width):
    name = f"photos{width}"
    with enter(int(width)) as page:
        page.click("#new-bucket")
        fill_in(page, name="a/b")
        page.until_text("#form-error", "a bucket's name has")
        fill_in(page, name=name)
        page.until_text("#bucket-rows", name)
        set_rules(page, name, "covers 0 values", "stay for 7d", keep="7d", isVersioned=False)
        confirm(page, "#bucket-rows", "values for 7d")
        for text in ("old", "newer"):
            kvctl("put", f"{name}/cat", text=text)
        page.click("#reload-buckets")
        page.until_text(f"[id='size-{name}/']", "5 bytes")
        set_rules(page, name, "covers 1 value (5 bytes)", "0 values (0 bytes) would be deleted", "Every client may read", expire="30d", isPublic=True)
        confirm(page, "#bucket-rows", "public: read")
        look(page)
        assert status_of(f"{PROXY}/{name}/cat") == 200
        page.click(f"[aria-label='Rules for {name}']")
        fill_in(page, keep="7")
        page.until_text("#form-error", "such as 7d")
        page.click("#form-no")
        set_rules(page, name, "1 old version (3 bytes) would be destroyed at once", keep="")
        page.click("#question-no")
        assert "values for 7d" in kvctl("rule", "list")
        set_rules(page, name, "refused beyond 8", size="8K")
        confirm(page, "#bucket-rows", "quota 8.00 KiB, 8.00 KiB used")
        look(page)
        page.click("#cluster-nav")
        page.until_text("#alarms", f"{name}/ uses 8.0 KiB of its quota")
        page.click("nav a", "Buckets")
        page.until_text(f"[id='size-{name}/']", "5 bytes")
        set_rules(page, name, "own quota ends", size="")
        confirm(page, "#bucket-rows", name)
        page.until("the end of the size", lambda: "KiB used" not in page.text("#bucket-rows"))
        set_rules(page, name, "versioning is enabled", "public access ends", isVersioned=True, isPublic=False)
        confirm(page, "#bucket-rows", "versioning is enabled")
        page.until("the end of public access", lambda: status_of(f"{PROXY}/{name}/cat") == 401)
        page.click(f"[aria-label='Delete {name}']")
        page.click("#question-yes", "Delete")
        page.until_text("#question-lines", "not empty")
        page.click("#question-no")
        kvctl("bucket", "new", "empty")
        page.click("#reload-buckets")
        page.click("[aria-label='Delete empty']")
        page.click("#question-yes", "Delete")
        page.until_notice("empty is deleted")
        assert "empty" not in kvctl("bucket", "list")


def keys(width):
    name = f"app{width}"
    with enter(int(width)) as page:
        page.click("nav a", "Access")
        page.click("#new-key")
        fill_in(page, name="main")
        page.until_text("#form-error", "TOKENS")
        fill_in(page, name=name, bucket="shop", until="2099-12-31")
        page.until_text("#setup-remark", "the bucket shop, which does not exist yet")
        secret = page.text("#setup-secret")
        assert re.fullmatch("kvnode_[0-9a-f]{32}", secret), secret
        look(page)
        page.click("#setup-close")
        page.until_text("#key-rows", "by main")
        page.until("the secret's removal", lambda: secret not in page.driver.page_source)
        own = ["--user", f"{name}:{secret}", "--request", "PUT", "--data", "x"]
        assert [status_of(f"{PROXY}/{key}", *own) for key in (f"shop/{name}", "other")] == [201, 403]
        assert status_of(f"{PROXY}/shop/a", *own, "--aws-sigv4", "aws:amz:us-east-1:s3", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD") == 404
        with enter(secret=secret) as guest:
            guest.until_text("#bucket-count", "no buckets")
            assert [guest.text(each) for each in ("#access-nav", "#new-rules")] == ["", ""]
        look(page)
        page.click(f"[aria-label='Revoke {name}']")
        page.until_text("#question-title", "Revoke")
        confirm(page, "#change-rows", f"key {name}\tallows" if int(width) > 700 else f"key {name}\nallows")
        assert status_of(f"{PROXY}/shop/{name}", *own) == 401
        look(page)


def download(page, selector, name):
    page.click(selector)
    page.until(name, lambda: Path(name).exists() and Path(name).stat().st_size > 0)
    return Path(name).read_text()


def settings():
    name, profile = "a+b$@example.org", "kvnode-a-b--example-org"
    files = {"env": f"{profile}.env", "aws": f"{profile}-aws.conf", "rclone": f"{profile}-rclone.conf"}
    authority = os.path.abspath("authority.pem")
    kvctl("bucket", "new", "mail")
    with enter(place="/#access", origin="https://127.0.0.1:7776") as page:
        page.click("#new-key")
        fill_in(page, name=name, bucket="mail")
        page.until_text("#setup-name", name)
        download(page, "#save-authority", "authority.pem")
        page.all("#setup-path")[0].clear()
        page.type("#setup-path", authority)
        for tool, file in files.items():
            assert download(page, f"#save-{tool}", file).strip() == page.text(f"#setup-{tool}").strip()
            command = [os.environ["HELPERS"] + "/clients/try-settings", tool, file]
            assert subprocess.run(command, stdout=subprocess.PIPE, check=True, timeout=100).stdout == b"mail\n"
        secret = page.text("#setup-secret")
        page.click("#setup-close")
        page.click(f"[aria-label='Revoke {name}']")
        page.click("#question-yes", "Revoke")
        page.until_notice("is revoked")
    saving = [f"--save-{tool}={tool}" for tool in files]
    kvctl("access-key", "new", name, "--bucket=mail", "--secret-file=-", "--ca", authority, *saving, text=secret)
    for tool, file in files.items():
        assert Path(tool).read_text() == Path(file).read_text(), tool


def value():
    kvctl("rule", "set", "docs/", "--keep", "1d")
    for text in ("first", "second"):
        kvctl("put", "docs/a.txt", text=text)
    with enter(place="/docs/#values?open=a.txt") as page:
        page.until_text("#versions", "by root")
        page.until_text("#preview", "second")
        page.command("Browser.grantPermissions", permissions=["clipboardReadWrite", "clipboardSanitizedWrite"])
        look(page)
        page.click("#details-pass")
        fill_in(page, seconds="604800")
        page.until_notice("it opens the value without an access key")
        link = page.run("return navigator.clipboard.readText()")
        assert 6 * 86400 < int(link.split("pass=")[1].split("-")[0]) - page.run("return Date.now() / 1000") <= 7 * 86400
        assert [status_of(link) for _ in range(4)] == [200] * 4
        assert "This address needs TLS, which nc lacks." in page.text("#commands")
        commands = page.text("#command-settings") + "\n" + page.text("#commands pre")
        subprocess.run(["bash", "-euc", commands], check=True, timeout=100)
        with open("a.txt") as file:
            assert file.read() == "second"


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
