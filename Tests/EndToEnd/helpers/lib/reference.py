#!/usr/bin/env python3
"""Compares the reference pages with the programs, and prints a line for each difference.

usage: reference.py commands|settings|words|protocol|problems REPOSITORY PROGRAMS-DIRECTORY
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any


class Product:
    """The pages, sources and programs of one build."""

    def __init__(self, repository: Path, programs: Path) -> None:
        self.repository = repository
        self.programs = programs

    def page(self, name: str) -> str:
        """A file's text. A manual page is rendered, with each paragraph on one line."""
        if not name.startswith("docs/man/"):
            return (self.repository / name).read_text()
        environment = {**os.environ, "MANWIDTH": "2000", "LC_ALL": "C"}
        command = ["man", "--local-file", str(self.repository / name)]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=True).stdout

    def source(self, pattern: str) -> str:
        return "\n".join(path.read_text() for path in sorted((self.repository / "Sources").glob(pattern)))

    def output(self, program: str, *arguments: str) -> str:
        result = subprocess.run([str(self.programs / program), *arguments], capture_output=True, text=True, check=False)
        return result.stdout + result.stderr


def found(pattern: str, text: str) -> list[str]:
    """All matches. Without any, the pattern is out of date, and a comparison would prove nothing."""
    matches: list[str] = re.findall(pattern, text, re.M)
    if not matches:
        sys.exit(f"nothing matches {pattern}")
    return matches


def lacking(place: str, text: str, names: Iterable[str]) -> Iterator[str]:
    for name in sorted(set(names)):
        if not re.search(rf"(?<![\w-]){re.escape(name)}(?![\w-])", text):
            yield f"{place} lacks {name}"


def command_words(command: dict[str, Any]) -> Iterator[str]:
    """The names, aliases and options of a command of kvctl and its subcommands, unless they are hidden."""
    for argument in command.get("arguments", []):
        if argument["shouldDisplay"]:
            yield from (("--" if each["kind"] == "long" else "-") + each["name"]
                        for each in argument.get("names", []) if each["kind"] != "longWithSingleDash")
    for subcommand in command.get("subcommands", []):
        if subcommand["shouldDisplay"] and subcommand["commandName"] != "help":
            yield " ".join([*subcommand["superCommands"][1:], subcommand["commandName"]]).removesuffix(" show")
            yield from subcommand.get("aliases", [])
            yield from command_words(subcommand)


def commands(product: Product) -> Iterator[str]:
    """Commands, options and environment variables."""
    page = product.page("docs/man/kvctl.1")
    words = {*command_words(json.loads(product.output("kvctl", "--experimental-dump-help"))["command"]),
             "--generate-completion-script"}
    yield from lacking("kvctl(1)", page, [*words, *found(r'"(KVNODE_[A-Z_]+)"', product.source("kvctl/**/*.swift"))])
    yield from lacking("kvctl", " ".join(words), found(r"(?<![\w-])--[a-z][a-z0-9-]+", page))
    yield from lacking("kvnode(8)", product.page("docs/man/kvnode.8"), found(r"--[a-z-]+", product.output("kvnode", "--help")))


def settings(product: Product) -> Iterator[str]:
    """Each setting has an entry in the manual page and a line in the installed file, and no other name has."""
    known = set(found(r'^ +\("(\w+)", \{ \$0\.', product.source("KVCore/Configuration/*.swift")))
    for name, pattern in ("docs/man/kvnode.conf.5", r"^\.It Cm ([A-Z]\w+)=$"), ("etc/kvnode.conf", r"^#([A-Z]\w+)="):
        described = set(found(pattern, (product.repository / name).read_text()))
        yield from (f"{name} lacks {each}=" for each in sorted(known - described))
        yield from (f"{name} has the unknown {each}=" for each in sorted(described - known))


def words(product: Product) -> Iterator[str]:
    """Permissions, units and the limit of access keys."""
    pages = ["docs/man/kvctl.1", "docs/man/kvnode.conf.5", "etc/kvnode.conf"]
    permissions = found(r"^  case (\w+)$", product.source("KVCore/Access/Permission.swift"))
    sizes = found(r"one of ([A-Z](?:, [A-Z])+)", product.output("kvctl", "bench", "--size", "?"))[0].split(", ")
    spans = re.split(", | or ", found(r", in (ms, .* or \w+)", product.output("kvctl", "bench", "--duration", "?"))[0])
    tokens_max = found(r"static let countMax = (\d+)", product.source("KVCore/Access/Token.swift"))[0]
    for name in pages:
        text = re.sub(r"[\s#]+", " ", product.page(name))
        for units in sizes, spans:
            if not re.search("(?:,| or| and) ".join(units) + r"\b", text):
                yield f"{name} lacks the units {', '.join(units)}"
    for name in [*pages, "docs/access.md"]:
        text = product.page(name)
        # As a list, or as the first words of lines.
        entries = re.findall(r"^(?: +|\| `)(\w+)(?:  |` \|)", text, re.M)
        if ", ".join(permissions) not in text and not set(permissions) <= set(entries):
            yield f"{name} lacks one of the permissions {', '.join(permissions)}"
        if not re.search(rf"{tokens_max} (?:access keys|tokens)", re.sub(r"[\s#]+", " ", text.replace(",", ""))):
            yield f"{name} lacks the limit of {tokens_max} access keys"


def protocol(product: Product) -> Iterator[str]:
    """The members of the status in their order, the types of questions, and the headers."""
    page = product.page("docs/http.md")
    members = found(r'object\.add\("(\w+)"', product.source("KVCore/Status/NodeStatus.swift"))
    table = page.split("### Status\n")[1].split("`GET /?history`")[0]
    described = found(r"`(\w+)`", " ".join(found(r"^\| (`[^|]+)\|", table)))
    if described != members:
        yield f"the status has {' '.join(members)}, but http.md {' '.join(described)}"
    page = product.page("docs/internals/peer-protocol.md")
    for kind in "request", "response":
        source = product.source(f"KVCluster/Messages/Peer{kind.title()}+Coding.swift").split("\nextension ")[1]
        rows = page.split(f"| {kind} | byte |")[1].split("\n\n")[0]
        yield from lacking(f"the table of {kind}s", " ".join(found(r"^\|[^|]+\| (\d+) \|", rows)), found(r"case (\d+):", source))
    pages = "".join(path.read_text() for path in (product.repository / "docs").rglob("*.md"))
    yield from lacking("docs/", pages, found(r'"(Kvnode-[\w-]*\w)"', product.source("**/*.swift")))


def problems(product: Product) -> Iterator[str]:
    """Each code is documented with its severity, and the page has each section of the guide that a problem links to."""
    page = product.page("docs/monitoring.md") + product.page("docs/failures.md")
    source = product.source("KVCore/Problems/*.swift")
    for entry in found(r"^    \.(\w+: Wording\(\s*\.\w+)", source):
        name, _, severity = found(r"\w+", entry)
        code = re.sub("([A-Z])", r"_\1", name).lower()
        if not re.search(rf"^\|[^|]*`{code}`[^|]*\| {severity}", page, re.M):
            yield f"monitoring.md and failures.md lack {code} as {severity}"
    guides = found(r"enum Guide\b.*case (.*) \}", source)[0].split(", ")
    yield from lacking("the page", product.source("KVPage/Files/page.html"), (f'id="guide-{each}"' for each in guides))


if __name__ == "__main__":
    check = {"commands": commands, "settings": settings, "words": words, "protocol": protocol, "problems": problems}[sys.argv[1]]
    differences = list(check(Product(Path(sys.argv[2]), Path(sys.argv[3]))))
    sys.exit("\n".join(differences) or None)
