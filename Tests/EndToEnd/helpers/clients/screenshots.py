#!/usr/bin/python3
"""Takes the pictures that the README shows: screenshots.py DIRECTORY PID, the process of node 3, which is killed"""
import os
import signal
import sys

from browser import Browser

NODE = "http://127.0.0.1:7776"


def main(directory, victim):
    with Browser(NODE + "/photos/", width=1100, height=640) as page:
        page.click(".name", "plot.png")
        page.until("the picture", lambda: page.run("return document.querySelector('#preview img')?.complete"))
        page.until("its owners", lambda: "node" in page.text("#details-facts dd:last-child"))
        page.driver.save_screenshot(directory + "/values.png")
    with Browser(NODE + "/", width=1100, height=1154) as page:
        page.until_text("#alarm-summary", "All is well")
        os.kill(int(victim), signal.SIGKILL)
        page.until_text("#hosts", "last answer")
        page.until("the plots", lambda: len(page.all("#plots svg")) == 4)
        page.driver.save_screenshot(directory + "/cluster.png")


if __name__ == "__main__":
    main(*sys.argv[1:])
