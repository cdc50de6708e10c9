#!/usr/bin/python3
"""The end-to-end tests that test.sh runs, chosen by their tags.

    selection.py suites SELECTION [DIRECTORY]    a line for each suite with such tests: its name and the options for bats
    selection.py setups SELECTION [DIRECTORY]    the same for each run of a suite that has set-ups, with the set-up after the name
    selection.py needs SELECTION [DIRECTORY]     the programs that their tags needs:PROGRAM name

SELECTION is a part of `test.sh --all`, a tier, or several tiers joined by `+`. DIRECTORY is Tests/EndToEnd by default.
Each test is in one tier:

    smoke     the tests with that tag
    standard  the tests with none of the tags `smoke`, `slow`, `search` and `needs:`
    slow      the tests with the tag `slow` or `needs:`
    search    the tests with that tag

KVNODE_SETUP names the set-up. Without it, each test runs on the README's cluster, or by hand if it has the tag `only:by-hand`.

The suites that take longest by helpers/data/suite-seconds.txt are listed first.
"""

import os
import re
import sys
from collections.abc import Iterable, Iterator
from fnmatch import fnmatch
from pathlib import Path

# A test is known by its tags.
Tags = set[str]
# A suite's name, its filters, and the tests that fit them.
Choice = tuple[str, list[list[str]], list[Tags]]

TIERS = {"smoke", "standard", "slow", "search"}
# The tiers and the suites of each part. A test belongs to the first part that matches it, so the tests of a suite that are in the
# same tier stay together. The smoke tests are included because `test.sh` runs them only on a debug build.
PARTS = {
    "upgrade": (TIERS, "package/upgrade"),
    "standard-clients": ({"smoke", "standard"}, "docs/* kvctl/* page/* protocol/* s3/* security/*"),
    "standard-hosts": ({"smoke", "standard"}, "*"),
    "slow-cluster": ({"slow"}, "cluster/*"),
    "slow-faults": ({"slow"}, "faults/*"),
    "slow-kvctl": ({"slow"}, "kvctl/*"),
    "slow-s3": ({"slow"}, "s3/*"),
    "machines-data": (
        {"slow"},
        "machines/backup machines/continuity machines/faults machines/history machines/layout machines/many-disks machines/second-site",
    ),
    "machines-service": ({"slow"}, "machines/*"),
    "slow-other": ({"slow"}, "*"),
    "search": ({"search"}, "*"),
}
# These parts repeat the smoke and standard tests in another set-up, which test.sh puts into KVNODE_SETUP.
SETUP_PARTS = ["setup-lone", "setup-by-hand"]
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


def needs(tests: Iterable[Tags]) -> list[str]:
    return sorted({tag for tags in tests for tag in tags if tag.startswith("needs:")})


def part_of(suite: str, tier: str) -> str:
    return next(part for part, (tiers, names) in PARTS.items() if tier in tiers and any(fnmatch(suite, name) for name in names.split()))


def chosen_tiers(selection: str, suite: str) -> set[str]:
    if selection in PARTS:
        return {tier for tier in TIERS if part_of(suite, tier) == selection}
    return {"smoke", "standard"} if selection in SETUP_PARTS else set(selection.split("+"))


def filters(selection: str, suite: str, tests: list[Tags]) -> list[list[str]]:
    """Lists of tags, as bats takes them: a test runs if it fits all tags of one list."""
    tiers = chosen_tiers(selection, suite)
    lists = [[tier] for tier in sorted(tiers - {"standard"})]
    if "standard" in tiers:
        lists.append(["!smoke", "!slow", "!search", *(f"!{tag}" for tag in needs(tests))])
    if "slow" in tiers:
        lists += [["!slow", tag] for tag in needs(tests)]
    # The other parts have run these tests by hand already.
    return [[*wanted, "!only:by-hand"] for wanted in lists] if selection == "setup-by-hand" else lists


def fits(tags: Tags, wanted: list[str]) -> bool:
    return all((tag.removeprefix("!") in tags) != tag.startswith("!") for tag in wanted)


def select(selection: str, directory: Path) -> Iterator[Choice]:
    """Yields each suite that has tests to run, with its filters and those tests. Long suites come first, so that none ends alone."""
    suites = read_suites(directory)
    standard_seconds, slow_seconds = read_seconds(directory, suites)
    seconds = {"standard": standard_seconds, "slow": slow_seconds}
    for name in sorted(suites, key=lambda name: -sum(seconds[tier][name] for tier in chosen_tiers(selection, name) & seconds.keys())):
        lists = filters(selection, name, suites[name])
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


def main(verb: str = "", selection: str = "", directory: str | Path = Path(__file__).resolve().parents[2]) -> None:
    if verb not in ("suites", "setups", "needs") or not (selection in [*PARTS, *SETUP_PARTS] or TIERS.issuperset(selection.split("+"))):
        sys.exit(__doc__)
    chosen = list(select(selection, Path(directory)))
    if verb == "suites":
        for name, lists, _ in chosen:
            print(name, options(lists))
    elif verb == "setups":
        print_setups(chosen, Path(directory))
    else:
        print(*(tag.removeprefix("needs:") for tag in needs(tags for _, _, tests in chosen for tags in tests)))


main(*sys.argv[1:4])
