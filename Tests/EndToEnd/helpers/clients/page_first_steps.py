#!/usr/bin/python3
"""Looks at a new cluster with a browser: page_first_steps.py TEST, on the cluster of page/first-steps.bats"""

import os
import subprocess
import sys
from pathlib import Path

from browser import Browser
from selenium.webdriver.common.keys import Keys

ADDRESS = "127.0.0.1:7776"
SECRET = os.environ["SECRET"]


def enter(place):
    page = Browser(f"https://{ADDRESS}{place}", arguments=["ignore-certificate-errors"])
    page.type("#token-input", SECRET + "\n")
    return page


def total(page, rows):
    """Adds up the column Values of these rows."""
    return page.run(
        """return Array.from(document.querySelectorAll(`${arguments[0]} [data-label=Values]`))
            .reduce((sum, cell) => sum + parseInt(cell.innerText), 0)""",
        rows,
    )


def counts():
    with enter("/") as page:
        page.until_text("#figures", "Values stored\n1\n")
        page.until("three copies", lambda: [total(page, rows) for rows in ("#hosts tr[id]", "#hosts .disk")] == [3, 3])


def columns():
    with enter("/") as page:
        page.until_text("#hosts .disk th", "/mnt/node1/disk1")
        misplaced = page.run("""
            const headings = byID("hosts").closest("table").tHead.rows[0].cells;
            return Array.from(document.querySelectorAll("#hosts td")).filter((cell) => cell.innerText !== ""
                && headings[cell.cellIndex].textContent !== (cell.querySelector("button") ? "Actions" : cell.dataset.label))
              .map((cell) => cell.innerText);""")
        assert misplaced == [], misplaced


def empty_buckets():
    with enter("/#values") as page:
        page.until("all buckets", lambda: page.names() == ["empty/", "photos/", "zoo/"])
        assert page.text("#counts") == "3 entries."
        page.click("#tick-0")
        page.click("#chosen-delete")
        page.until_text("#question", "To delete an empty bucket, go to Buckets.")
        page.click("#question-no")
        page.click(".name", "empty/")
        page.until_text("#empty-text", "There is nothing here yet")


def quota():
    Path("dog.bin").write_bytes(bytes(500 << 10))
    with enter("/zoo/") as page:
        page.until_text("#empty-text", "There is nothing here yet")
        page.run("return ask('/?rules&prefix=zoo/&size=1048576', { method: 'PUT' }).then(() => learnRights(true))")
        page.until_text("#folder-rules", "0 bytes used")
        page.all("#files")[0].send_keys(os.path.abspath("dog.bin"))
        page.until_text("#folder-rules", "500 KiB used")
        page.click(".name", "dog.bin")
        page.click("#details-delete")
        page.click("#question-yes")
        page.until_text("#folder-rules", "0 bytes used")


def netcat():
    with enter("/photos/#values?open=cat.txt") as page:
        page.until_text("#commands", "nc does not encrypt the value or the secret.")
        command = page.text("[aria-label='The command for nc']")
        subprocess.run(["bash", "-euc", command], env=os.environ | {"KVNODE_TOKEN": SECRET}, check=True, timeout=100)
        assert Path("cat.txt").read_text() == "newer\n"


def login():
    with Browser(f"http://{ADDRESS}/#access", width=360, arguments=["ignore-certificate-errors"]) as page:
        page.until_text("#token-dialog", "This connection is not encrypted")
        assert page.run("return document.activeElement.id") == "token-input"
        page.click("#token-https")
        page.until("the page with TLS", lambda: page.driver.current_url == f"https://{ADDRESS}/#access")
        page.until_text("#token-dialog", "Enter an access key to continue.")
        assert "not encrypted" not in page.text("#token-dialog")
        page.type("#token-input", SECRET + "\n")
        page.until_text("header", "Logged in as main")
        page.click("[aria-label='Revoke main']")
        page.until_text("#question-lines", "You are logged in with it")
        page.click("#question-no")
        page.click("#forget-token")
        page.until("the name's removal", lambda: "main" not in page.text("header"))


def plain_copy():
    """Under a host's name and without TLS, a browser does not offer its clipboard to the page."""
    with Browser("http://node1:7776/#access", arguments=["host-resolver-rules=MAP node1 127.0.0.1"]) as page:
        page.type("#token-input", SECRET + "\n")
        page.click("#new-key")
        page.until_text("#form-fields", "This connection is not encrypted")
        page.type("#field-name", "copied\n")
        secret = page.until("the secret", lambda: page.text("#setup-secret"))
        assert page.run("return navigator.clipboard") is None and "AWS_CA_BUNDLE" not in page.text("#setup-env")
        page.driver.switch_to.active_element.send_keys(Keys.ENTER)
        page.until_text("#copy-secret", "Copied")
        page.click("#setup-close")
        page.click("nav a", "Values")
        page.type("#search", Keys.CONTROL + "v")
        assert page.run("return byID('search').value") == secret
        # Without TLS, the browser reports that it ignores this header.
        assert all("Cross-Origin-Opener-Policy" in complaint for complaint in page.complaints())


if __name__ == "__main__":
    globals()[sys.argv[1]]()
