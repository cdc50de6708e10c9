#!/usr/bin/python3
"""The end-to-end tests that test.sh runs, chosen by their tags.

    selection.py suites SELECTION [DIRECTORY]    a line for each suite with such tests: its name and the options for bats
    selection.py setups SELECTION [DIRECTORY]    the same for each run of a suite that has set-ups, with the set-up after the name
    selection.py needs SELECTION [DIRECTORY]     the programs that their tags needs:PROGRAM name
    selection.py describe SELECTION [DIRECTORY]  how many tests of which suites these are

SELECTION is one of these, or several joined by `+`. DIRECTORY is Tests/EndToEnd by default.

    smoke     the tests with that tag
    standard  the tests with none of the tags `smoke`, `slow`, `search` and `needs:`
    1 to 6    that sixth of the slow tests, and all tests that only their `needs:` keeps out of `standard`
    all       every test

KVNODE_SETUP names the set-up. Without it, each test runs on the README's cluster, or by hand if it has the tag `only:by-hand`.

The slow tests of a suite stay together, because some share a build or continue one another. The sixths take about equally long by
helpers/data/suite-seconds.txt, and the suites that take longest are listed first.
"""

import os
import re
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

# A test is known by its tags.
Tags = set[str]
# A suite's name, its filters, and the tests that fit them.
Choice = tuple[str, list[list[str]], list[Tags]]

SIXTHS = ["1", "2", "3", "4", "5", "6"]
PARTS = {"smoke", "standard", "all", *SIXTHS}
# For a suite that suite-seconds.txt does not list.
USUAL_SECONDS = 40

# The filter for the tests of each set-up.
SETUPS = {"readme": ["!only:by-hand"], "by-hand": ["!only:readme"], "lone": ["!only:by-hand", "!only:readme", "!only:clusters"]}
EACH_TEST_ONCE = {"readme": SETUPS["readme"], "by-hand": ["only:by-hand"]}

TAGS = re.compile(r"\s*#\s*bats\s+(file|test)_tags=(.*)")
TEST = re.compile(r"\s*@test\s.*\s\{")


def read_tests(file: Path) -> Iterator[Tags]:
    """The tags of each test, as bats reads them."""
    tags: dict[str, Tags] = {"file": set(), "test": set()}
    for line in file.read_text().split("\n"):
        if match := TAGS.match(line):
            tags[match[1]] = set(match[2].replace(",", " ").split())
        elif TEST.match(line):
            yield tags["file"] | tags["test"]
            tags["test"] = set()


def read_suites(directory: Path) -> dict[str, list[Tags]]:
    suites = {f"{file.parent.name}/{file.stem}": list(read_tests(file)) for file in sorted(directory.glob("*/*.bats"))}
    for name, tests in suites.items():
        if not tests:
            sys.exit(f"{name} has no test")
        for tags in tests:
            if tags & {"smoke", "search"} and len(tags & {"smoke", "search", "slow"}) + len(needs([tags])) > 1:
                sys.exit(f"{name} has a test whose tags contradict each other: {','.join(sorted(tags))}")
    return suites


def read_seconds(directory: Path, suites: dict[str, list[Tags]]) -> tuple[dict[str, int], dict[str, int]]:
    """How long the standard tests of each suite take, and how long its other tests take."""
    lines = (directory / "helpers/data/suite-seconds.txt").read_text().splitlines()
    rows = (line.split() for line in lines if line and not line.startswith("#"))
    listed = {name: (int(standard), int(slow)) for standard, slow, name in rows}
    if unknown := sorted(listed.keys() - suites.keys()):
        sys.exit(f"suite-seconds.txt lists suites that do not exist: {' '.join(unknown)}")
    seconds = {name: listed.get(name, (USUAL_SECONDS, USUAL_SECONDS)) for name in suites}
    return {name: seconds[name][0] for name in suites}, {name: seconds[name][1] for name in suites}


def longest_slow_suites(suites: dict[str, list[Tags]], seconds: dict[str, int]) -> dict[str, int]:
    """The seconds of each suite that has slow tests, the longest first."""
    slow = [(name, seconds[name] or USUAL_SECONDS) for name, tests in suites.items() if any("slow" in tags for tags in tests)]
    return dict(sorted(slow, key=lambda pair: -pair[1]))


def divide(seconds: dict[str, int]) -> dict[str, list[str]]:
    """The suites of each sixth. Each suite in turn goes to the sixth that is shortest so far."""
    sixths: dict[str, list[str]] = {sixth: [] for sixth in SIXTHS}
    for name in seconds:
        min(sixths.values(), key=lambda names: sum(seconds[each] for each in names)).append(name)
    return sixths


def needs(tests: Iterable[Tags]) -> list[str]:
    return sorted({tag for tags in tests for tag in tags if tag.startswith("needs:")})


def filters(parts: list[str], tests: list[Tags], with_slow: bool) -> list[list[str]]:
    """Lists of tags, as bats takes them: a test runs if it fits all tags of one list."""
    if "all" in parts:
        return [["slow"], ["!slow"]]
    lists = [["slow"]] * with_slow + [["smoke"]] * ("smoke" in parts)
    if "standard" in parts:
        lists.append(["!smoke", "!slow", "!search", *(f"!{tag}" for tag in needs(tests))])
    if any(part in SIXTHS for part in parts):
        lists += [["!slow", tag] for tag in needs(tests)]
    return lists


def fits(tags: Tags, wanted: list[str]) -> bool:
    return all((tag.removeprefix("!") in tags) != tag.startswith("!") for tag in wanted)


def select(parts: list[str], directory: Path) -> Iterator[Choice]:
    """Yields each suite that has tests to run, with its filters and those tests. Long suites come first, so that none ends alone."""
    suites = read_suites(directory)
    standard_seconds, other_seconds = read_seconds(directory, suites)
    slow_seconds = longest_slow_suites(suites, other_seconds)
    slow_suites = {"all": list(slow_seconds), **divide(slow_seconds)}
    slow = {name: slow_seconds[name] for part in parts for name in slow_suites.get(part, [])}
    has_standard = "standard" in parts or "all" in parts
    extra_seconds = other_seconds | slow if "all" in parts else slow
    for name in sorted(suites, key=lambda name: -extra_seconds.get(name, 0) - has_standard * standard_seconds[name]):
        lists = filters(parts, suites[name], name in slow)
        if tests := [tags for tags in suites[name] if any(fits(tags, wanted) for wanted in lists)]:
            yield name, lists, tests


def options(lists: Iterable[list[str]]) -> str:
    return " ".join(f"--filter-tags {','.join(wanted)}" for wanted in lists)


def print_setups(chosen: list[Choice], directory: Path) -> None:
    named = os.environ.get("KVNODE_SETUP")
    if named and named not in SETUPS:
        sys.exit(f"KVNODE_SETUP={named}: expected readme, lone or by-hand")
    for name, lists, tests in chosen:
        if "load ../helpers/lib/setups" not in (directory / f"{name}.bats").read_text().split("\n"):
            continue
        for setup, more in ({named: SETUPS[named]} if named else EACH_TEST_ONCE).items():
            if any(fits(tags, more) for tags in tests):
                print(name, setup, options(wanted + more for wanted in lists))


def describe(chosen: list[Choice]) -> None:
    for title, is_slow in (("slow tests", True), ("tests that are not slow", False)):
        counts = {name: sum(("slow" in tags) == is_slow for tags in tests) for name, _, tests in chosen}
        print(f"{sum(counts.values())} {title}:", ", ".join(f"{name} ({count})" for name, count in counts.items() if count))


def main(verb: str = "", selection: str = "", directory: str | Path = Path(__file__).resolve().parents[2]) -> None:
    if verb not in ("suites", "setups", "needs", "describe") or not PARTS.issuperset(selection.split("+")):
        sys.exit(__doc__)
    chosen = list(select(selection.split("+"), Path(directory)))
    if verb == "suites":
        for name, lists, _ in chosen:
            print(name, options(lists))
    elif verb == "setups":
        print_setups(chosen, Path(directory))
    elif verb == "needs":
        print(*(tag.removeprefix("needs:") for tag in needs(tags for _, _, tests in chosen for tags in tests)))
    else:
        describe(chosen)


main(*sys.argv[1:4])
