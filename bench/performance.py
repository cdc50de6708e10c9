#!/usr/bin/python3 -B
"""Prints docs/performance.md: performance.md.in, filled in from the results of bench/all.

usage: performance.py RESULTS

A line {section NAME} in the template starts the text for the results in RESULTS/NAME; {section .} starts general text. Fields:

  {table NAME}    NAME.tsv
  {losses NAME}   a sentence about the rows of that table whose last column is below 1
  {option NAME}   the value that the bench got for --NAME
  {command}       the bench with its options
  {rounds}        how many rounds the figures are of
  {runs}          whether all sections are of one run
"""
import re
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

    def fact(self, name: str) -> str:
        return next(value for key, value in read_table(self.directory / "run.tsv") if key == name)

    def options(self) -> dict[str, str]:
        pairs = (option.strip().partition(" ") for option in self.fact("command").split(" --")[1:])
        return {name: value for name, _, value in pairs}

    def option(self, name: str) -> str:
        value = self.options()[name]
        return f"{int(value):,}" if value.isdigit() else value

    def command(self) -> str:
        words = [self.fact("command").split()[0], "KVNODE", *(f"--{name} {value}".strip() for name, value in self.options().items())]
        usual, own = (dict(read_table(self.directory / name)).get("processor") for name in ("../machine.tsv", "run.tsv"))
        return f"`{' '.join(words)}`" + (f", on another machine ({own})" if own not in (None, usual) else "")

    def rounds(self) -> str:
        return "one round" if self.option("rounds") == "1" else f"medians of {self.option('rounds')} rounds"

    def table(self, name: str) -> str:
        rows = read_table(self.directory / f"{name}.tsv")
        heading, *body = (f"| {' | '.join(row)} |" for row in rows)
        return "\n".join([heading, "|" + "---|" * len(rows[0]), *body])

    def losses(self, name: str) -> str:
        rows = read_table(self.directory / f"{name}.tsv")[1:]
        lost = [f"{job} ({ratio})" for job, unit, *_, ratio in rows if unit and ratio and float(ratio) < 1]
        return f"**kvnode is slower than the best other store at:** {'; '.join(lost)}." if lost else "No other store is faster at any job."

    def runs(self) -> str:
        sections = [Section(file.parent) for file in sorted(self.directory.glob("*/run.tsv"))]
        if any(section.fact("quick") == "yes" for section in sections):
            return "**This was a quick run: the numbers mean little.**"
        first = min((section.fact("begun") for section in sections), default="")
        later = [f"`{section.directory.name}`" for section in sections if section.fact("begun") != first]
        if not later:
            return "All figures are from one run of `bench/all`."
        build = "the same build" if len({section.fact("build") for section in sections}) == 1 else "another build"
        return f"The figures are from one run of `bench/all`, except for {', '.join(later)}, measured afterwards with {build}."

    def fill(self, template: str) -> str:
        if not self.directory.is_dir():
            print(f"no results for {self.directory.name}", file=sys.stderr)
            return "".join(f"{heading}\n\nNot measured.\n\n" for heading in re.findall("^#.*", template, re.MULTILINE))
        fields: dict[str, Callable[..., str]] = {
            "table": self.table, "losses": self.losses, "option": self.option,
            "command": self.command, "rounds": self.rounds, "runs": self.runs}
        return re.sub(r"\{(\w+)([^}]*)\}", lambda field: fields[field[1]](*field[2].split()), template)


def wrap(paragraph: str) -> str:
    if paragraph.startswith(("|", "#", "    ")):
        return paragraph
    return textwrap.fill(paragraph, WIDTH, break_long_words=False, break_on_hyphens=False)


def main(results: Path) -> None:
    _, *pieces = re.split(r"\{section (\S+)\}\n", (BENCH / "performance.md.in").read_text())
    page = "".join(Section(results / name).fill(template) for name, template in zip(pieces[::2], pieces[1::2]))
    print("\n\n".join(map(wrap, page.strip().split("\n\n"))))


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]))
