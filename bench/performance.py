"""Renders docs/performance.md: performance.md.in, filled in from the results of bench/all.

A line {section NAME} in the template starts the text for the results in the directory NAME; {section .} starts general text. Fields:

  {table NAME}    NAME.tsv; {table NAME without A; B} omits the columns A and B
  {losses}        a sentence about the jobs of rates.tsv in which a rival is faster
  {versions}      the rivals of versions.tsv
  {option NAME}   the value that the bench got for --NAME
  {fact NAME}     that line of run.tsv; in general text, of the earliest section
  {command}       the bench with its options
  {rounds}        how many rounds the figures are of
  {warning}       a warning if any section is from a quick run
"""
import re
import shlex
import sys
import textwrap
from collections.abc import Callable
from pathlib import Path

from support import BENCH, Table

WIDTH = 130


def read_table(path: Path) -> Table:
    return [line.split("\t") for line in path.read_text().splitlines()]


class Section:
    """The results of one bench."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    def subsections(self) -> list["Section"]:
        sections = (Section(file.parent) for file in sorted(self.directory.glob("*/run.tsv")))
        return sorted(sections, key=lambda section: section.fact("begun"))

    def fact(self, name: str) -> str:
        if not (self.directory / "run.tsv").exists():
            return next((section.fact(name) for section in self.subsections()), "unknown")
        return next(value for key, value in read_table(self.directory / "run.tsv") if key == name)

    def options(self) -> dict[str, list[str]]:
        """Later options override earlier ones."""
        options: dict[str, list[str]] = {}
        for word in shlex.split(self.fact("command"))[2:]:
            if word.startswith("--"):
                values = options[word] = []
            else:
                values.append(word)
        return options

    def option(self, name: str) -> str:
        [value] = self.options()[f"--{name}"]
        return f"{int(value):,}" if value.isdigit() else value

    def command(self) -> str:
        words = [*self.fact("command").split()[:2], *(word for name, values in self.options().items() for word in (name, *values))]
        processor = self.fact("processor")
        return f"`{shlex.join(words)}`" + (f", on {processor}" if processor != Section(self.directory.parent).fact("processor") else "")

    def rounds(self) -> str:
        return "one round" if self.option("rounds") == "1" else f"medians of {self.option('rounds')} rounds"

    def table(self, name: str, *clause: str) -> str:
        omitted = " ".join(clause).removeprefix("without ").split("; ")
        rows = list(zip(*(column for column in zip(*read_table(self.directory / f"{name}.tsv")) if column[0] not in omitted)))
        heading, *body = (f"| {' | '.join(row)} |" for row in rows)
        return "\n".join([heading, "|" + "---|" * len(rows[0]), *body])

    def losses(self) -> str:
        heading, *rows = read_table(self.directory / "rates.tsv")
        ratio = heading.index("range") - 1
        lost = [row[0] for row in rows if row[1] and row[ratio] and float(row[ratio]) < 1]
        return f"**kvnode is slower at:** {'; '.join(lost)}." if lost else "kvnode is the fastest in every job."

    def versions(self) -> str:
        return " and ".join(" ".join(row) for row in read_table(self.directory / "versions.tsv")[2:])

    def warning(self) -> str:
        is_quick = any(section.fact("quick") == "yes" for section in self.subsections())
        return "**This was a quick run: the numbers mean little.** " if is_quick else ""

    def fill(self, template: str) -> str:
        if not self.directory.is_dir():
            print(f"no results for {self.directory.name}", file=sys.stderr)
            return "".join(f"{heading}\n\nNot measured.\n\n" for heading in re.findall("^#.*", template, re.MULTILINE))
        fields: dict[str, Callable[..., str]] = {
            "table": self.table, "losses": self.losses, "versions": self.versions, "option": self.option, "fact": self.fact,
            "command": self.command, "rounds": self.rounds, "warning": self.warning}
        return re.sub(r"\{(\w+)([^}]*)\}", lambda field: fields[field[1]](*field[2].split()), template)


def wrap(paragraph: str) -> str:
    if paragraph.startswith(("|", "#", "    ")):
        return paragraph
    return textwrap.fill(paragraph, WIDTH, break_long_words=False, break_on_hyphens=False)


def render(results: Path) -> str:
    _, *pieces = re.split(r"\{section (\S+)\}\n", (BENCH / "performance.md.in").read_text())
    page = "".join(Section(results / name).fill(template) for name, template in zip(pieces[::2], pieces[1::2]))
    return "\n\n".join(map(wrap, page.strip().split("\n\n"))) + "\n"
