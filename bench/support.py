"""What all benches share: options, a private network and directory, the client, and tables."""
import argparse
import contextlib
import ctypes
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NoReturn

BENCH = Path(__file__).resolve().parent
KIB, MIB = 1 << 10, 1 << 20
# Garage accepts only keys of this form.
ACCESS_KEY, SECRET_KEY = "GK" + "b0" * 12, "c1" * 32
CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000

Table = list[list[str]]


@dataclass(frozen=True)
class Workspace:
    """The temporary directories of a bench: one for programs, settings and logs, and one for what is stored."""

    files: Path
    data: Path

    def compile(self, name: str, *arguments: str | Path) -> Path:
        if not (self.files / name).exists():
            run("gcc", "-O2", "-Wall", "-Wextra", "-o", self.files / name, *arguments)
        return self.files / name


@dataclass(frozen=True)
class Job:
    """One operation of s3-load/main.c, repeated by several clients on the keys with a prefix."""

    name: str
    operation: str
    prefix: str
    size: int
    keys: int
    clients: int

    @property
    def counts_bytes(self) -> bool:
        return self.size >= MIB

    @property
    def unit(self) -> str:
        return "MiB/s" if self.counts_bytes else "requests/s"


@dataclass(frozen=True)
class Outcome:
    """The result of a job, with the first error if there was one."""

    job: Job
    succeeded: int
    failed: int
    seconds: float
    error: str

    @property
    def amount(self) -> float:
        """The MiB or the requests that succeeded, depending on the job's unit."""
        return self.succeeded * (self.job.size / MIB if self.job.counts_bytes else 1)

    @property
    def rate(self) -> float:
        return self.amount / self.seconds

    def describe(self) -> str:
        return f"{self.job.name}: {self.succeeded} succeeded, {self.failed} failed: {self.error}"


class Client:
    """The program in s3-load/. With an authority, it uses TLS."""

    def __init__(self, workspace: Workspace, authority: Path | None) -> None:
        self.program = workspace.compile("s3-load", *BENCH.glob("s3-load/*.c"), "-pthread", "-lssl", "-lcrypto")
        self.environment = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
        if authority:
            self.environment["S3_LOAD_AUTHORITY"] = str(authority)

    def run(self, job: Job, endpoints: Sequence[str], seconds: float) -> Outcome:
        command = [str(word) for word in (self.program, job.operation, job.prefix, job.size, job.keys, job.clients, seconds, *endpoints)]
        done = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False, env=self.environment)
        if not done.stdout:
            sys.exit(f"{job.name}: the client ended with status {done.returncode}: {done.stderr}")
        succeeded, failed, duration = done.stdout.split()
        return Outcome(job, int(succeeded), int(failed), float(duration), done.stderr.strip())


def run(*command: str | Path) -> str:
    """Returns the output of a command that must succeed."""
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def call_bash(script: str, function: str, *arguments: object) -> None:
    """Calls a function of a file in scripts/."""
    subprocess.run(["bash", "-ec", 'source "$0"; "$@"', BENCH.parent / "scripts" / script, function, *map(str, arguments)], check=True)


@contextlib.contextmanager
def isolated_workspace(disk: Path | None = None) -> Iterator[Workspace]:
    """Gives this process its own mounts and an empty network. The data goes to a directory of `disk`, or to a fresh tmpfs."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS | CLONE_NEWNET):
        sys.exit(f"cannot create a network namespace ({os.strerror(ctypes.get_errno())}): run this as root")
    run("mount", "--make-rslave", "/")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with contextlib.ExitStack() as cleanup:
        files = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="kvnode-bench."))
        data = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="kvnode-data.", dir=disk or files))
        if disk is None:
            run("mount", "-t", "tmpfs", "-o", "size=75%", "tmpfs", data)
            cleanup.callback(run, "umount", "--lazy", data)
        yield Workspace(Path(files), Path(data).resolve())


def option_parser(description: str | None) -> argparse.ArgumentParser:
    """Returns a parser with the options that every bench has."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("kvnode", metavar="KVNODE", help="the program; kvctl must be beside it, or in ../bin as in the packages")
    parser.add_argument("--results", metavar="DIR", type=Path, help="also write the tables here, as TSV")
    return parser


def count(text: str) -> int:
    """The type of an option that is a positive whole number."""
    if int(text) <= 0:
        raise ValueError(text)
    return int(text)


def duration(text: str) -> float:
    """The type of an option that is a positive number of seconds."""
    if not 0 < float(text) < float("inf"):
        raise ValueError(text)
    return float(text)


def find_kvctl(kvnode: Path) -> Path:
    for path in (kvnode.with_name("kvctl"), kvnode.parent.parent / "bin/kvctl"):
        if path.is_file():
            return path
    refuse(f"kvctl is neither beside {kvnode} nor in ../bin")


def refuse(reason: str) -> NoReturn:
    """Ends with argparse's status for bad options, but without its lines of usage."""
    print(f"{Path(sys.argv[0]).name}: {reason}", file=sys.stderr)
    sys.exit(2)


def write_table(path: Path, table: Table) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join("\t".join(row) + "\n" for row in table))


def show_table(title: str, name: str, table: Table, results: Path | None) -> None:
    """Prints a table, and keeps it as NAME.tsv in the directory `results`."""
    widths = [max(map(len, column)) for column in zip(*table)]
    print(f"\n{title}")
    for row in table:
        print("".join(f"  {cell:{width}}" for cell, width in zip(row, widths)).rstrip(), flush=True)
    if results:
        write_table(results / f"{name}.tsv", table)
