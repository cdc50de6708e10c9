"""What the benches in Python share: a private network and directory, the S3 client, and tables as in support.bash."""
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
# A further address of the private loopback: the hosts of a MinIO cluster refuse 127.0.0.0/8 in a container.
EXTRA_ADDRESS = "192.0.2.1"
CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
DISK_SIZE = "8G"
# Lazy initialization would write during the measurement.
MKFS_OPTIONS = {"ext4": ["-F", "-m", "0", "-E", "lazy_itable_init=0", "-I", "512"], "xfs": []}

Table = list[list[str]]


@dataclass(frozen=True)
class Workspace:
    """The temporary directories of a bench: one for programs, settings and logs, and one for what is stored."""

    files: Path
    data: Path

    def compile(self, name: str, *arguments: str | Path) -> Path:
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


@dataclass(frozen=True)
class Outcome:
    """The result of a job, with the first error if there was one."""

    succeeded: int
    failed: int
    seconds: float
    error: str


class Client:
    """The program in s3-load/. With an authority, it uses TLS."""

    def __init__(self, workspace: Workspace, authority: Path | None = None) -> None:
        self.program = workspace.compile("s3-load", *BENCH.glob("s3-load/*.c"), "-pthread", "-lssl", "-lcrypto")
        os.environ.update(AWS_ACCESS_KEY_ID=ACCESS_KEY, AWS_SECRET_ACCESS_KEY=SECRET_KEY)
        if authority:
            os.environ["S3_LOAD_AUTHORITY"] = str(authority)

    def command(self, job: Job, endpoints: Sequence[str], seconds: float = 0) -> list[str]:
        return [str(word) for word in (self.program, job.operation, job.prefix, job.size, job.keys, job.clients, seconds, *endpoints)]

    def run(self, job: Job, endpoints: Sequence[str], seconds: float = 0, times: Path | None = None) -> Outcome:
        """The file `times` gets a line for each success, with the seconds since the start."""
        environment = os.environ | ({"S3_LOAD_TIMES": str(times)} if times else {})
        done = subprocess.run(
            self.command(job, endpoints, seconds), capture_output=True, text=True, errors="replace", check=False, env=environment)
        if not done.stdout:
            sys.exit(f"{job.name}: the client ended with status {done.returncode}: {done.stderr}")
        succeeded, failed, duration = done.stdout.split()
        return Outcome(int(succeeded), int(failed), float(duration), done.stderr.strip())


def run(*command: str | Path) -> str:
    """Returns the output of a command that must succeed."""
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def isolate() -> None:
    """Gives this process its own mounts, and a network with only a loopback. enter_network in support.bash explains the routes."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS | CLONE_NEWNET):
        sys.exit(f"cannot create a network namespace ({os.strerror(ctypes.get_errno())}): run this as root")
    run("mount", "--make-rslave", "/")
    for command in (
        "link set lo up",
        f"address add {EXTRA_ADDRESS}/32 dev lo",
        f"route replace table local local {EXTRA_ADDRESS} dev lo src {EXTRA_ADDRESS} congctl cubic",
        "route replace table local local 127.0.0.0/8 dev lo src 127.0.0.1 congctl cubic",
        "route del table local local 127.0.0.1 dev lo",
    ):
        run("ip", *command.split())


@contextlib.contextmanager
def isolated_workspace(disk: Path | None) -> Iterator[Workspace]:
    """Isolates this process. The data goes to a directory of `disk`, or to a fresh tmpfs."""
    isolate()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with contextlib.ExitStack() as cleanup:
        files = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="kvnode-bench."))
        data = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="kvnode-data.", dir=disk or files))
        if disk is None:
            run("mount", "-t", "tmpfs", "-o", "size=75%", "tmpfs", data)
            cleanup.callback(run, "umount", "--lazy", data)
        yield Workspace(Path(files), Path(data).resolve())


@contextlib.contextmanager
def mounted_disks(directory: Path, count: int, file_system: str | None = None) -> Iterator[list[Path]]:
    """Yields fresh file systems in a directory: each in a sparse file, or a tmpfs if the directory is in memory and no type is given."""
    points = [directory / f"disk{number}" for number in range(count)]
    with contextlib.ExitStack() as cleanup:
        for point in points:
            point.mkdir(parents=True, exist_ok=True)
            if not file_system and run("stat", "--file-system", "--format=%T", point).strip() == "tmpfs":
                run("mount", "-t", "tmpfs", "-o", f"size={DISK_SIZE}", "tmpfs", point)
            else:
                with tempfile.NamedTemporaryFile(dir=directory) as image:
                    run("truncate", "--size", DISK_SIZE, image.name)
                    run(f"mkfs.{file_system or 'ext4'}", "-q", *MKFS_OPTIONS[file_system or "ext4"], image.name)
                    run("mount", "-o", "loop", image.name, point)
            cleanup.callback(run, "umount", "--lazy", point)
        yield points


def refuse(reason: str) -> NoReturn:
    """Ends with argparse's status for bad options, but without its lines of usage."""
    print(f"{Path(sys.argv[0]).name}: {reason}", file=sys.stderr)
    sys.exit(2)


def show_table(title: str, name: str, table: Table, results: Path | None) -> None:
    """Prints a table, and keeps it as NAME.tsv in the directory `results`."""
    widths = [max(map(len, column)) for column in zip(*table)]
    print(f"\n{title}")
    for row in table:
        print("".join(f"  {cell:{width}}" for cell, width in zip(row, widths)).rstrip())
    if results:
        results.mkdir(parents=True, exist_ok=True)
        (results / f"{name}.tsv").write_text("".join("\t".join(row) + "\n" for row in table))
