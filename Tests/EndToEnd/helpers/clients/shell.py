#!/usr/bin/python3
"""Presses TAB in an interactive shell: shell.py bash|zsh|fish SCRIPT CASES

A line of CASES is what is typed, with <TAB> for that key, a tabulator, and the last argument that the command must get then.
"""
import os
import pathlib
import pty
import select
import shlex
import signal
import sys

TIMEOUT_SECONDS = 120
# kvctl offers nothing after two seconds, which a busy machine may take.
ATTEMPTS = 4
START_OF_LINE, END_OF_LINE = "\x01", "\x05"
COMMANDS = {
    "bash": ["bash", "--norc", "--noprofile", "-i"],
    "zsh": ["zsh", "--no-rcs", "-i"],
    "fish": ["fish", "--no-config", "--interactive"],
}
SETUPS = {
    "bash": "source {}",
    "zsh": "bindkey -e; setopt interactive_comments; fpath=($(dirname {}) $fpath); autoload compinit; compinit -u -D",
    "fish": "set fish_autosuggestion_enabled 0; source {}",
}


def enter(line: str) -> str:
    """Types a line that runs `record`, and returns the last argument that it got."""
    os.write(terminal, f"{line}\n".encode())
    shown = b""
    while b"recorded" not in shown:
        if not select.select([terminal], [], [], TIMEOUT_SECONDS)[0]:
            raise TimeoutError(shown)
        shown += os.read(terminal, 4096)
    return pathlib.Path("argument").read_text()


def closing(typed: str) -> str:
    """What closes a quote that stays open if nothing is offered, and is a comment otherwise. The shell would wait for more."""
    for quote in ("", "'", '"'):
        try:
            shlex.split(typed + quote)
        except ValueError:
            continue
        return f" #{quote}" if quote else ""
    raise ValueError(typed)


shell, script, cases = sys.argv[1:]
record = pathlib.Path("record").absolute()
record.write_text('#!/bin/bash\nprintf %s "${@: -1}" >argument\necho recorded\n')
record.chmod(0o755)
process, terminal = pty.fork()
if process == 0:
    os.execvpe(shell, COMMANDS[shell], {**os.environ, "TERM": "xterm", "LC_ALL": "C.UTF-8", "HOME": os.getcwd()})
faults = []
try:
    enter(f"{SETUPS[shell].format(script)}; ./record")
    for case in pathlib.Path(cases).read_text().splitlines():
        typed, expected = case.split("\t")
        for _ in range(ATTEMPTS):
            argument = enter(typed.replace("<TAB>", "\t") + f"{END_OF_LINE}{closing(typed)}{START_OF_LINE}./record ")
            if argument == expected:
                break
        else:
            faults.append(f"{shell}: {typed} gives {argument!r}, not {expected!r}")
finally:
    os.kill(process, signal.SIGKILL)
print(*faults, sep="\n")
sys.exit(bool(faults))
