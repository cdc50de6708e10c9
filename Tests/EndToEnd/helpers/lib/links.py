#!/usr/bin/env python3
"""Prints the links in the Markdown files of a repository that lead nowhere: to no file, or to no heading of one.

usage: links.py REPOSITORY
"""

import os
import re
import sys
from pathlib import Path


def anchors(document):
    """What GitHub calls the headings of a document."""
    headings = re.findall(r"^#+ +(.*)$", document.read_text(), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def documents(directory):
    """All Markdown files, but for those below hidden directories, such as the many of a build."""
    for directory, below, files in os.walk(directory):
        below[:] = [name for name in below if not name.startswith(".")]
        yield from (Path(directory, name) for name in files if name.endswith(".md"))


def main(repository):
    count = 0
    for document in sorted(documents(repository)):
        name = document.relative_to(repository)
        for target, anchor in re.findall(r"\]\((?!https?:)([^)#\s]*)(?:#([^)\s]*))?\)", document.read_text()):
            count += 1
            file = document.parent / target if target else document
            if not file.exists():
                print(f"{name}: {target}")
            elif anchor and anchor not in anchors(file):
                print(f"{name}: {target}#{anchor}")
    if count < 30:
        print(f"only {count} links were found")


main(Path(sys.argv[1]))
