#!/usr/bin/python3
"""Measures what the page for people costs node 1: page.py PID SECONDS processor|paint; for bench/page"""
import os
import pathlib
import statistics
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).parent.parent / "Tests/EndToEnd/helpers/clients"))

from browser import Browser

PAGE = "http://127.0.0.1:7776/"
PAINTS = 15


def processor_seconds(pid):
    """User and system time of a process so far (proc(5))."""
    with open("/proc/%s/stat" % pid, encoding="ascii") as file:
        fields = file.read().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def share(pid, seconds):
    before, start = processor_seconds(pid), time.monotonic()
    time.sleep(seconds)
    return (processor_seconds(pid) - before) / (time.monotonic() - start)


def processor(pid, seconds):
    closed = share(pid, seconds)
    with Browser(PAGE) as page:
        page.until_text("#alarm-summary", "All is well")
        opened = share(pid, seconds)
    print("processor without the page\t%.2f %%" % (100 * closed))
    print("processor with the page open\t%.2f %%" % (100 * opened))


def paint(*_):
    times = []
    with Browser(PAGE) as page:
        for _ in range(PAINTS):
            page.driver.get(PAGE)
            times.append(page.until("a paint", lambda: page.run(
                "return performance.getEntriesByName('first-contentful-paint')[0]?.startTime")))
    print("first paint under load, median\t%.0f ms" % statistics.median(times))
    print("first paint under load, slowest\t%.0f ms" % max(times))


if __name__ == "__main__":
    {"processor": processor, "paint": paint}[sys.argv[3]](sys.argv[1], int(sys.argv[2]))
