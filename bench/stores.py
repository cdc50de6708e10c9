"""The base class of all stores, and the stores that bench/rivals compares with kvnode. They need topology.make_network."""
import abc
import contextlib
import ctypes
import json
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from support import (
    ACCESS_KEY,
    BENCH,
    KIB,
    MIB,
    SECRET_KEY,
    Client,
    Job,
    Outcome,
    Workspace,
    refuse,
    run,
)
from topology import Disk, Topology, address, make_certificates, namespace

COPIES = 3
WAIT_SECONDS_MAX = 300
LOG_LINES_MAX = 10


class Store(abc.ABC):
    """A store with one process on each host."""

    name: str
    port: int
    preparations: tuple[Job, ...] = (Job("make the bucket", "bucket", "", 0, 1, 1), Job("warm up", "put", "warm", MIB, 24, 3))

    def __init__(self, program: str | Path, workspace: Workspace, topology: Topology) -> None:
        self.program = Path(shutil.which(program) or refuse(f"{program} is not a program, nor on the PATH")).resolve()
        self.workspace, self.topology = workspace, topology
        self.hosts = range(1, topology.hosts + 1)
        self.files, self.data = (directory / type(self).__name__.lower() for directory in (workspace.files / "stores", workspace.data))
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(self.files), "TMPDIR": str(self.files)}
        self.client = Client(workspace, self.authority if topology.tls == "all" else None)
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.disks: dict[int, list[Disk]] = {}

    @abc.abstractmethod
    def start(self) -> None:
        """Launches the hosts."""

    def version(self) -> str:
        return run(self.program, "--version").split()[1]

    @property
    def certificates(self) -> Path:
        return self.files / "certificates"

    @property
    def authority(self) -> Path:
        return self.certificates / "authority.pem"

    @property
    def serving_hosts(self) -> range:
        """The hosts over which clients are spread by default."""
        return self.hosts

    def supports(self, job: Job) -> bool:
        return True

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Starts an empty store, and waits until it accepts writes. If the block fails, prints the end of each host's log."""
        self.files.mkdir(parents=True)
        try:
            self.start()
            for job in self.preparations:
                self.prepare(job)
            yield
        except (Exception, SystemExit):
            for log in sorted(self.files.glob("*.log")):
                for line in log.read_text(errors="replace").splitlines()[-LOG_LINES_MAX:]:
                    print(f"{self.name}, {log.stem}: {line}", file=sys.stderr)
            raise
        finally:
            for host in self.processes.keys() | self.disks.keys():
                self.erase(host)
            for directory in (self.files, self.data):
                shutil.rmtree(directory, ignore_errors=True)
            # The next store must not wait for this one's writes.
            run("sync", "--file-system", self.workspace.data)

    def prepare(self, job: Job) -> None:
        """Repeats a job that is not measured until all its requests succeed."""
        self.await_that(f"this job succeeds: {job.name}", lambda: not self.attempt(job).failed)

    def attempt(self, job: Job, seconds: float = 0, hosts: Iterable[int] = ()) -> Outcome:
        return self.client.run(job, [f"{address(host)}:{self.port}" for host in hosts or self.serving_hosts], seconds)

    def load(self, job: Job, seconds: float = 0, hosts: Iterable[int] = ()) -> Outcome:
        """Runs a job, and ends the bench if a request fails."""
        outcome = self.attempt(job, seconds, hosts)
        if outcome.failed:
            sys.exit(f"{self.name}, {outcome.describe()}")
        return outcome

    def await_that(self, what: str, holds: Callable[[], object]) -> None:
        deadline = time.monotonic() + WAIT_SECONDS_MAX
        while not holds():
            if ended := [host for host, process in self.processes.items() if process.poll() is not None]:
                sys.exit(f"{self.name} has ended on host {ended[0]}")
            if time.monotonic() > deadline:
                sys.exit(f"{self.name}: timed out after {WAIT_SECONDS_MAX} s, waiting until {what}")
            time.sleep(0.1)

    def retry(self, *command: str | Path) -> str:
        """Repeats a command until the starting store lets it succeed, and returns its output."""
        output = self.files / "command.out"

        def succeeds() -> bool:
            with output.open("wb") as file, (self.files / "commands.log").open("ab") as log:
                return subprocess.run(command, stdout=file, stderr=log, check=False).returncode == 0

        self.await_that(f"this succeeds: {' '.join(map(str, command))}", succeeds)
        return output.read_text().strip()

    def launch(self, host: int, *command: str | Path, stdin: int = subprocess.DEVNULL) -> None:
        """Call it on the main thread: the process is killed when the thread that started it ends."""
        with (self.files / f"node{host}.log").open("ab") as log:
            self.processes[host] = subprocess.Popen(
                ["nsenter", f"--net={namespace(host)}", "setpriv", "--pdeathsig", "KILL", *command],
                stdin=stdin, stdout=log, stderr=log, cwd=self.files, env=self.environment)

    def kill(self, host: int) -> None:
        if process := self.processes.pop(host, None):
            process.kill()
            process.wait()

    def erase(self, host: int) -> None:
        """Kills the host's process, and discards its data directory and its disks."""
        self.kill(host)
        for disk in self.disks.pop(host, []):
            run("umount", "--lazy", disk.path)
        shutil.rmtree(self.data / str(host), ignore_errors=True)

    def write(self, name: str, *lines: str) -> Path:
        path = self.files / name
        path.touch(mode=0o600)
        path.write_text("\n".join(lines) + "\n")
        return path

    def data_directory(self, host: int) -> Path:
        path = self.data / str(host) / "data"
        path.mkdir(parents=True, exist_ok=True)
        return path

    def mount_disks(self, host: int, count: int) -> list[Path]:
        for number in range(count):
            disk = Disk(self.data / str(host) / f"disk{number}", self.topology.file_system)
            disk.create()
            self.disks.setdefault(host, []).append(disk)
        return [disk.path for disk in self.disks.get(host, [])]

    def written_bytes(self) -> int:
        """Syncs the disks that are images, and returns how much they have written."""
        return sum(disk.written_bytes() for disks in self.disks.values() for disk in disks if disk.file_system)

    def processor_seconds(self, hosts: Iterable[int] = ()) -> float:
        pids = [self.processes[host].pid for host in hosts or self.processes]
        return sum(map(processor_seconds, pids))

    def peak_mib(self, host: int) -> float:
        status = Path(f"/proc/{self.processes[host].pid}/status").read_text()
        return int(status.partition("VmHWM:")[2].split()[0]) / KIB


def processor_seconds(pid: int) -> float:
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, os.strerror(error))
    return time.clock_gettime(clock.value)


class Chain(Store):
    """The bare chain of chain.c, on one disk of each host."""

    name, port = "bare chain", 7776

    def __init__(self, workspace: Workspace, topology: Topology) -> None:
        super().__init__(workspace.compile("chain", BENCH / "chain.c", "-march=native", "-pthread", "-lssl", "-lcrypto"), workspace, topology)

    def supports(self, job: Job) -> bool:
        return job.operation in ("put", "put-multipart", "put-parallel")

    def start(self) -> None:
        make_certificates(self.hosts, self.certificates)
        for host in self.hosts:
            own = self.certificates / str(host)
            self.launch(
                host, self.program, *self.mount_disks(host, 1), str(COPIES), self.topology.tls, own / "public.crt", own / "private.key",
                address(host), address(host % len(self.hosts) + 1))


class Minio(Store):
    """MinIO with its default erasure code on all disks. It uses TLS either on all connections or on none."""

    name, port = "MinIO", 9000

    def version(self) -> str:
        return run(self.program, "--version").split()[2]

    def start(self) -> None:
        # MINIO_CI_CD allows drives on the root file system.
        self.environment.update(
            MINIO_ROOT_USER=ACCESS_KEY, MINIO_ROOT_PASSWORD=SECRET_KEY, MINIO_BROWSER="off", MINIO_UPDATE="off", MINIO_CI_CD="1")
        scheme = "https" if self.topology.tls == "all" else "http"
        if scheme == "https":
            make_certificates(self.hosts, self.certificates)
        drives = [f"{scheme}://{address(host)}:{self.port}{path}" for host in self.hosts for path in self.mount_disks(host, self.topology.disks)]
        for host in self.hosts:
            self.launch(
                host, self.program, "server", "--quiet", f"--address={address(host)}:{self.port}",
                f"--certs-dir={self.certificates / str(host)}", *drives)


class Garage(Store):
    """Garage with a zone and one disk for each host. It always encrypts between hosts."""

    name, port = "Garage", 3900

    def version(self) -> str:
        # A build for conda reports a commit of its recipe; the record of the package has the release.
        for record in self.program.parent.parent.glob("conda-meta/garage-[0-9]*.json"):
            return str(json.loads(record.read_text())["version"])
        return super().version()

    def configure(self, host: int) -> Path:
        [disk] = self.mount_disks(host, 1)
        return self.write(
            f"garage{host}.toml", f'metadata_dir = "{disk}/meta"', f'data_dir = "{disk}/data"',
            'db_engine = "lmdb"', "metadata_fsync = true", "data_fsync = true", f"replication_factor = {COPIES}",
            f'rpc_secret = "{SECRET_KEY}"', f'rpc_bind_addr = "{address(host)}:3901"', f'rpc_public_addr = "{address(host)}:3901"',
            "[s3_api]", 's3_region = "us-east-1"', f'api_bind_addr = "{address(host)}:{self.port}"')

    def start(self) -> None:
        self.environment["RUST_LOG"] = "warn"
        files = [self.configure(host) for host in self.hosts]
        for host, file in zip(self.hosts, files):
            self.launch(host, self.program, "-c", file, "server")
        admin = (self.program, "-c", files[0])
        for host, file in zip(self.hosts, files):
            node = self.retry(self.program, "-c", file, "node", "id", "--quiet")
            if host > 1:
                self.retry(*admin, "node", "connect", node)
            self.retry(*admin, "layout", "assign", "--zone", f"zone{host}", "--capacity", "100G", node.partition("@")[0])
        self.retry(*admin, "layout", "apply", "--version", "1")
        self.retry(*admin, "key", "import", "--yes", "-n", "bench", ACCESS_KEY, SECRET_KEY)
        self.retry(*admin, "key", "allow", "--create-bucket", "bench")


class Seaweed(Store):
    """SeaweedFS with a volume server and one disk for each host. The master, the names and the S3 gateway are on the first host."""

    name, port = "SeaweedFS", 8333

    @property
    def serving_hosts(self) -> range:
        return self.hosts[:1]

    def version(self) -> str:
        return subprocess.run([self.program, "version"], capture_output=True, text=True, check=False).stdout.split()[2]

    def start(self) -> None:
        identities = self.write("identities.json", json.dumps({"identities": [{
            "name": "bench", "actions": ["Admin", "Read", "Write", "List"],
            "credentials": [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}]}]}))
        master, disks = address(1), {host: self.mount_disks(host, 1)[0] for host in self.hosts}
        self.launch(
            1, self.program, "server", f"-ip={master}", f"-dir={disks[1]}", "-volume.max=100", "-master.volumeSizeLimitMB=1024",
            "-master.peers=none", "-master.telemetry=false", f"-master.defaultReplication=00{COPIES - 1}", "-s3", f"-s3.config={identities}")
        for host in self.hosts[1:]:
            self.launch(
                host, self.program, "volume", f"-ip={address(host)}", f"-port={8080 + host}", f"-dir={disks[host]}", "-max=100",
                f"-mserver={master}:9333")
        rules = self.write("filer.conf", json.dumps({"locations": [{"locationPrefix": "/buckets/", "fsync": True}]}))
        self.retry("curl", "-fsS", "--noproxy", "*", "--max-time", "10", "--form", f"file=@{rules}",
                   f"http://{master}:8888/etc/seaweedfs/filer.conf")
