#!/usr/bin/env python3
"""The examples in the documents: their indented blocks.

    examples.py show PAGE WORDS      print the first example after the line of the page that begins with WORDS
    examples.py commands PAGE WORDS  print what is typed in it: if it begins with a prompt, "$ " or "# ", only the lines that do
    examples.py answer PAGE WORDS    print the other lines, which are what those commands print
    examples.py untested REPOSITORY  print the examples of README.md and docs/ that no test uses on the README's cluster; fail if
                                     there are any

A test uses an example by `snippet PAGE 'WORDS'`, `example PAGE 'WORDS'` or `typed HOST PAGE 'WORDS'`. Commands within a text,
such as `systemctl stop kvnode`, must be in one of these examples; those of kvctl have a test of their own.
A test is on the README's cluster if its suite loads setups.bash and it lacks the tag only:by-hand, or if its suite types the README's
`kvctl init`. Tests/EndToEnd/helpers/data/untested-examples.txt in the repository lists the exceptions.
"""

import re
import sys
from pathlib import Path

# What readers type, within a text, with an argument at least.
MENTIONED = re.compile(r"`((?:systemctl|journalctl|curl|nc|ssh|smartctl|sysctl|restic|rm|apt|nft|kvnode(?= --)) [^`]+)`")
# These describe how tests and files are made.
DESCRIPTIONS = ("docs/internals/testing.md", "docs/internals/replication.md", "docs/internals/formats.md")

USE = re.compile(r"\b(?:snippet|example|typed \S+) (\S+\.md) '([^']+)'")
TEST = re.compile(r"^(?:# bats test_tags=.*\n)?@test .*\n(?:.*\n)*?\}$", re.MULTILINE)
BY_HAND_TAG = re.compile(r"^# bats (file|test)_tags=.*\bonly:by-hand\b", re.MULTILINE)

EXCEPTIONS = Path("Tests/EndToEnd/helpers/data/untested-examples.txt")
# Its sections.
NO_TEST, ELSEWHERE, BY_HAND = "[no test]", "[tested elsewhere]", "[by hand]"
# What a page must say before an example of the last kind.
WARNING = "**Not for a cluster from `kvctl init`**"


def examples(page):
    """Yields each example: the number of its first line and its lines, without the indentation."""
    lines = page.read_text().split("\n")
    number = 0
    while number < len(lines):
        if not lines[number].startswith("    "):
            number += 1
            continue
        end = number
        while end < len(lines) and (lines[end].startswith("    ") or not lines[end]):
            end += 1
        yield number, "\n".join(line[4:] for line in lines[number:end]).rstrip("\n").split("\n")
        number = end


def find(page, words):
    """The number and the lines of the first example after the line that begins with the words."""
    beginnings = [number for number, line in enumerate(page.read_text().split("\n")) if line.startswith(words)]
    if not beginnings:
        sys.exit(f"{page}: no line begins with '{words}'")
    for number, lines in examples(page):
        if number > beginnings[0]:
            return number, lines
    sys.exit(f"{page}: no example comes after '{words}'")


def typed(lines):
    """The commands of an example, and what they print."""
    prompt = lines[0][:2]
    if prompt not in ("$ ", "# "):
        return lines, []
    commands, answer = [], []
    for line in lines:
        if line.startswith(prompt) or (commands and not answer and commands[-1].endswith("\\")):
            commands.append(line.removeprefix(prompt))
        else:
            answer.append(line)
    return commands, answer


def on_readme_cluster(suite):
    """The part of a suite's text that runs on the README's cluster."""
    if ("README.md", "Then on one of the hosts") in USE.findall(suite):
        return suite
    tagged = BY_HAND_TAG.findall(suite)
    if "load ../helpers/lib/setups" not in suite.split("\n") or "file" in tagged:
        return ""
    # A function outside the tests may serve only those by hand.
    return "\n".join(test for test in TEST.findall(suite) if not BY_HAND_TAG.search(test)) if tagged else suite


def used(repository, part=lambda suite: suite):
    """What that part of the suites names: the page and the first line's number of each example."""
    found = set()
    for suite in (repository / "Tests/EndToEnd").rglob("*.bats"):
        for page, words in USE.findall(part(suite.read_text())):
            found.add((page, find(repository / page, words)[0]))
    return found


def exceptions(repository):
    """Yields each: page, beginning, whether the rest of the example is excepted too, and section."""
    section = NO_TEST
    for line in (repository / EXCEPTIONS).read_text().split("\n"):
        if line in (NO_TEST, ELSEWHERE, BY_HAND):
            section = line
        elif line and not line.startswith("#"):
            page, beginning = line.split(": ", 1)
            yield page, beginning.removesuffix(" …"), beginning.endswith(" …"), section


def is_warned_of(page, number):
    """Whether the warning stands between the example and the heading above it, or right below the page's title."""
    before = "\n".join(page.read_text().split("\n")[:number])
    return WARNING in before.rsplit("\n#", 1)[-1] or bool(re.match(rf"# .*\n\n{re.escape(WARNING)}", before))


def untested(repository):
    tested, tested_there = used(repository), used(repository, on_readme_cluster)
    typed_lines = [set(line.split()) for page, number in tested for line in lines_at(repository / page, number)]
    excepted = list(exceptions(repository))
    needed = set()
    problems = []

    def exception(page, line, sections=(NO_TEST,)):
        entry = next((entry for entry in excepted if entry[0] == page and line.startswith(entry[1]) and entry[3] in sections), None)
        needed.add(entry)
        return entry

    for page in [repository / "README.md", *sorted((repository / "docs").rglob("*.md"))]:
        name = str(page.relative_to(repository))
        if re.search("^ *```", page.read_text(), re.MULTILINE):
            problems.append(f"{name}: indent examples by four blanks, so that tests find them")
        for number, lines in examples(page):
            if (name, number) in tested_there:
                continue
            if (name, number) in tested:
                entry = exception(name, lines[0], (ELSEWHERE, BY_HAND))
                if not entry:
                    problems.append(f"{name}:{number + 1}: no test uses this on the README's cluster: {lines[0]}")
                elif entry[3] == BY_HAND and not is_warned_of(page, number):
                    problems.append(f"{name}:{number + 1}: its section must first say: {WARNING}")
                continue
            for offset, line in enumerate(lines):
                entry = exception(name, line)
                if entry and entry[2]:
                    break
                if line and not entry:
                    problems.append(f"{name}:{number + offset + 1}: no test uses this: {line}")
        for command in MENTIONED.findall(page.read_text()) if name not in DESCRIPTIONS else []:
            words = set(command.split())
            if not any(words <= line for line in typed_lines) and not exception(name, command):
                problems.append(f"{name}: no example that a test uses has this: {command}")
    problems += [f"{EXCEPTIONS.name}: needed no more: {entry[0]}: {entry[1]}" for entry in excepted if entry not in needed]
    return problems


def lines_at(page, number):
    return next(lines for first, lines in examples(page) if first == number)


def main():
    verb, path = sys.argv[1], Path(sys.argv[2])
    if verb == "untested":
        problems = untested(path)
        print("\n".join(problems))
        sys.exit(bool(problems))
    lines = find(path, sys.argv[3])[1]
    commands, answer = typed(lines)
    print("\n".join({"show": lines, "commands": commands, "answer": answer}[verb]))


main()
