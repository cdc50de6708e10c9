"""Finds folders of Swift targets that lead back to themselves, by the types that their files name.

usage: rooms.py TARGET-DIRECTORY...
"""
import pathlib
import re
import sys

TYPE = re.compile(
    r"^(?:@\w+ )*(?:(?:package|public|final|indirect) )*(?:struct|class|enum|protocol|actor|typealias) (\w+)", re.M)


def code(path):
    """The text of a file without comments and strings."""
    text = re.sub(r"//.*", "", path.read_text())
    return re.sub(r'"(?:\\.|[^"\\])*"', '""', text)


def ways(target):
    """For each folder of a target those that it uses, with the files and types that make it so."""
    files = {path: code(path) for path in target.rglob("*.swift")}
    # A folder within a folder belongs to the outer one.
    folders = {path: path.parent if path.parent == target else target / path.relative_to(target).parts[0] for path in files}
    homes = {name: folders[path] for path, text in files.items() for name in TYPE.findall(text)}
    found = {}
    for path, text in files.items():
        for name in set(re.findall(r"(?<![\w.])[A-Z]\w*", text)):
            home = homes.get(name, folders[path])
            if home != folders[path]:
                found.setdefault(folders[path], {}).setdefault(home, []).append("%s names %s" % (path.name, name))
    return found


def reachable(found, start):
    seen, left = set(), [start]
    while left:
        for folder in found.get(left.pop(), {}):
            if folder not in seen:
                seen.add(folder)
                left.append(folder)
    return seen


def main():
    circles = 0
    for target in map(pathlib.Path, sys.argv[1:]):
        found = ways(target)
        if not found:
            raise SystemExit("%s has no folders that use each other" % target)
        for folder, uses in sorted(found.items()):
            for home, reasons in sorted(uses.items()):
                if folder in reachable(found, home):
                    circles += 1
                    print("%s leads to %s and back: %s" % (folder, home, ", ".join(sorted(reasons)[:5])))
    raise SystemExit(circles > 0)


if __name__ == "__main__":
    main()
