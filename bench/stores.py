"""The stores that bench/rivals compares, and how each is set up. They run only inside support.isolated_workspace."""
import abc
import contextlib
import ctypes
import hashlib
import json
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from hosts import are_settled, await_that
from support import (
    ACCESS_KEY,
    BENCH,
    EXTRA_ADDRESS,
    KIB,
    MIB,
    SECRET_KEY,
    Client,
    Job,
    Workspace,
    mounted_disks,
    run,
)
from topology import PLAIN, Topology, authority_file, certificate_directory

START_SECONDS_MAX = 60
PREPARATIONS = (Job("make the bucket", "bucket", "", 0, 1, 1), Job("warm up", "put", "warm", MIB, 24, 3))


class Store(abc.ABC):
    """A store on one host or several, each of which is a process."""

    name: str

    def __init__(self, program: str, hosts: int, workspace: Workspace, topology: Topology = PLAIN) -> None:
        self.program = Path(shutil.which(program) or sys.exit(f"{program} is not a program, nor on the PATH")).resolve()
        self.hosts = range(1, hosts + 1)
        self.copies = min(hosts, 3)
        self.topology = topology
        self.mounts = contextlib.ExitStack()
        self.mount_points: list[Path] = []
        self.files = workspace.files
        self.data = workspace.data / self.name
        self.log = workspace.files / f"{self.name}.log"
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(self.files), "TMPDIR": str(self.files)}
        self.processes: list[subprocess.Popen[bytes]] = []

    @abc.abstractmethod
    def start(self) -> list[str]:
        """Launches the hosts and returns their S3 endpoints."""

    @abc.abstractmethod
    def version(self) -> str:
        """Returns the version of the program."""

    @abc.abstractmethod
    def settings(self) -> str:
        """Describes how the store is set up on these hosts."""

    def supports(self, job: Job) -> bool:
        return True

    def await_rest(self, endpoints: list[str]) -> None:
        """Waits for work that goes on after the store has begun to accept writes."""

    @contextlib.contextmanager
    def running(self, client: Client) -> Iterator[list[str]]:
        """Yields the endpoints of a fresh store that has a bucket and accepts writes."""
        try:
            endpoints = self.start()
            for job in PREPARATIONS:
                self.retry(*client.command(job, endpoints))
            self.await_rest(endpoints)
            yield endpoints
        finally:
            for process in self.processes:
                process.kill()
            while self.processes:
                self.processes.pop().wait()
            self.mounts.close()
            self.mount_points.clear()
            shutil.rmtree(self.data, ignore_errors=True)
            # The next store must not wait for this one's writes.
            run("sync", "--file-system", self.data.parent)

    def launch(self, host: int, *arguments: str | Path, **environment: str) -> None:
        with self.log.open("ab") as log:
            self.processes.append(subprocess.Popen(
                [*self.topology.command_prefix(host), "setpriv", "--pdeathsig", "KILL", self.program, *arguments],
                stdout=log, stderr=log, cwd=self.files, env=self.environment | environment))

    def retry(self, *command: str | Path) -> str:
        """Repeats a command until the starting store lets it succeed, and returns its output."""
        deadline = time.monotonic() + START_SECONDS_MAX
        while (done := subprocess.run(command, capture_output=True, text=True, check=False)).returncode:
            if time.monotonic() > deadline or any(process.poll() is not None for process in self.processes):
                sys.exit(f"{self.name} did not start: {done.stderr}\n{self.log.read_text(errors='replace')[-2000:]}")
            time.sleep(0.1)
        return done.stdout.strip()

    def write(self, name: str, *lines: str) -> Path:
        path = self.files / name
        path.touch(mode=0o600)
        path.write_text("\n".join(lines) + "\n")
        return path

    def disk(self, host: int) -> Path:
        path = self.data / str(host)
        path.mkdir(parents=True, exist_ok=True)
        return path

    def mount_disks(self, host: int) -> list[Path]:
        points = self.mounts.enter_context(mounted_disks(self.data / f"mounts{host}", self.topology.disks, self.topology.file_system))
        self.mount_points += points
        return points

    def written_bytes(self) -> int:
        """Syncs the disks that are images, and returns how much they have written."""
        if not self.topology.file_system or not self.mount_points:
            return 0
        run("sync", "--file-system", *self.mount_points)
        devices = (point.stat().st_dev for point in self.mount_points)
        return sum(512 * int(Path(f"/sys/dev/block/{os.major(each)}:{os.minor(each)}/stat").read_text().split()[6]) for each in devices)

    def processor_seconds(self) -> float:
        return sum(time.clock_gettime(processor_clock(process.pid)) for process in self.processes)

    def peak_mib(self) -> float:
        return self.sum_status("status", "VmHWM") / KIB

    def context_switches(self) -> int:
        return self.sum_status("task/*/status", "voluntary_ctxt_switches", "nonvoluntary_ctxt_switches")

    def sum_status(self, pattern: str, *fields: str) -> int:
        """Adds up fields of the hosts' status files (proc(5))."""
        files = (file for process in self.processes for file in Path(f"/proc/{process.pid}").glob(pattern))
        return sum(int(line.split()[1]) for file in files for line in file.read_text().splitlines() if line.startswith(fields))


def sentences(first: str, *optional: tuple[object, str]) -> str:
    """Joins the first sentence and those whose condition is true."""
    return " ".join([first, *(text for condition, text in optional if condition)])


def processor_clock(pid: int) -> int:
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, os.strerror(error))
    return clock.value


class Kvnode(Store):
    name = "kvnode"

    @property
    def uses_rendezvous(self) -> bool:
        """As after `kvctl init`. The plain set-up keeps the default placement, so that it compares with earlier results."""
        return len(self.hosts) > 1 and (self.topology != PLAIN or len(self.hosts) > self.copies)

    def settings(self) -> str:
        return sentences(
            "Defaults, which sync each write.", (self.copies > 1, f"{len(self.hosts)} hosts: `Replicas={self.copies}`."),
            (self.uses_rendezvous, "`Placement=rendezvous`."), (self.topology.disks, f"`Disks=`: {self.topology.disks} a host."),
            (self.topology.tls != "none", "TLS and access as after `kvctl init`."),
            (self.topology.tls == "hosts", "Clients use clear text."), (self.topology.tls == "all", "Clients use TLS."))

    def version(self) -> str:
        return run(self.program, "--version").split()[1]

    def start(self) -> list[str]:
        # Unlike the rivals, it inherits the environment, so that an allocator or its settings can be tried.
        self.environment = dict(os.environ) | self.environment
        tokens = self.write("tokens", f"{ACCESS_KEY}=sha256:{hashlib.sha256(SECRET_KEY.encode()).hexdigest()} s3:{SECRET_KEY} all")
        endpoints = {host: f"{self.topology.address(host)}:7776" for host in self.hosts}
        cluster = ["[Cluster]", f"Replicas={self.copies}", *(["Placement=rendezvous"] if self.uses_rendezvous else []),
                   "[Peers]", *(f"node{host}={endpoint}" for host, endpoint in endpoints.items())]
        for host, endpoint in endpoints.items():
            self.launch(host, "--config", self.write(
                f"node{host}.conf", "[Node]", f"Name=node{host}", f"DataDirectory={self.disk(host)}",
                f"Listen={endpoint}", f"AdminListen=127.0.0.{host}:7777", *(f"Disks={disk}" for disk in self.mount_disks(host)),
                "[Access]", f"Tokens={tokens}", *self.security_lines(host), *(cluster if len(self.hosts) > 1 else [])))
        return list(endpoints.values())

    def security_lines(self, host: int) -> list[str]:
        if self.topology.tls == "none":
            return [f"AllowedPeers={self.topology.subnet}"]
        directory = certificate_directory(self.files, host)
        return ["Anonymous=none", "ClusterTokens=yes", "AdminTokens=yes",
                "[TLS]", "Peers=required", f"PeerAuthorities={authority_file(self.files)}",
                f"Certificate={directory}/public.crt", f"PrivateKey={directory}/private.key"]

    def await_rest(self, endpoints: list[str]) -> None:
        if self.uses_rendezvous:
            await_that("the cluster has a layout", lambda: are_settled(endpoints))


class Chain(Store):
    name = "bare chain"

    def __init__(self, hosts: int, workspace: Workspace, topology: Topology) -> None:
        program = workspace.compile("chain", BENCH / "chain.c", "-march=native", "-pthread", "-lssl", "-lcrypto")
        super().__init__(str(program), hosts, workspace, topology)

    def settings(self) -> str:
        return "`bench/chain.c`, on one disk of each host."

    def version(self) -> str:
        return ""

    def supports(self, job: Job) -> bool:
        return job.operation in ("put", "put-multipart", "put-parallel")

    def start(self) -> list[str]:
        addresses = [self.topology.address(host) for host in self.hosts]
        for host, address in zip(self.hosts, addresses):
            certificates = certificate_directory(self.files, host)
            self.launch(
                host, (self.mount_disks(host) or [self.disk(host)])[0], str(self.copies), self.topology.tls,
                certificates / "public.crt", certificates / "private.key", address, addresses[host % len(addresses)])
        return [f"{address}:7776" for address in addresses]


class Minio(Store):
    name = "MinIO"

    def settings(self) -> str:
        drives = len(self.hosts) * max(self.topology.disks, 1)
        return sentences(
            "No console, no update check; `MINIO_CI_CD=1` to allow drives on the root file system.",
            (drives == len(self.hosts) == 3, "3 hosts: two data shards and one of parity, so it writes half as many bytes as the others."),
            (drives > min(len(self.hosts), 3), f"Its default erasure code on {drives} drives, in place of copies."),
            (self.topology.tls == "hosts", "No TLS."), (self.topology.tls == "all", "TLS for hosts and clients."))

    def version(self) -> str:
        return run(self.program, "--version").split()[2]

    def start(self) -> list[str]:
        endpoints = [f"{self.topology.address(host, EXTRA_ADDRESS)}:{9000 + host}" for host in self.hosts]
        scheme = "https" if self.topology.tls == "all" else "http"
        drives = [f"{scheme}://{endpoint}{disk}" if len(self.hosts) > 1 else str(disk)
                  for host, endpoint in zip(self.hosts, endpoints) for disk in self.mount_disks(host) or [self.disk(host)]]
        for host, endpoint in zip(self.hosts, endpoints):
            certificates = [f"--certs-dir={certificate_directory(self.files, host)}"] if scheme == "https" else []
            self.launch(
                host, "server", "--quiet", "--address", endpoint, *certificates, *drives,
                MINIO_ROOT_USER=ACCESS_KEY, MINIO_ROOT_PASSWORD=SECRET_KEY, MINIO_BROWSER="off", MINIO_UPDATE="off", MINIO_CI_CD="1")
        return endpoints


class Garage(Store):
    name = "Garage"

    def settings(self) -> str:
        return sentences(
            "LMDB, `metadata_fsync` and `data_fsync` on, no request log.",
            (self.copies > 1, f"{len(self.hosts)} hosts: `replication_factor = {self.copies}`, a zone each."),
            (self.topology.disks, "One directory a host."), (self.topology.tls == "hosts", "Its own encryption between hosts."))

    def version(self) -> str:
        # A build for conda reports a commit of its recipe; the record of the package has the release.
        for record in self.program.parent.parent.glob("conda-meta/garage-[0-9]*.json"):
            return str(json.loads(record.read_text())["version"])
        return run(self.program, "--version").split()[1]

    def configure(self, host: int) -> Path:
        address = self.topology.address(host)
        return self.write(
            f"garage{host}.toml", f'metadata_dir = "{self.disk(host)}/meta"', f'data_dir = "{self.disk(host)}/data"',
            'db_engine = "lmdb"', "metadata_fsync = true", "data_fsync = true", f"replication_factor = {self.copies}",
            f'rpc_secret = "{SECRET_KEY}"', f'rpc_bind_addr = "{address}:3901"', f'rpc_public_addr = "{address}:3901"',
            "[s3_api]", 's3_region = "us-east-1"', f'api_bind_addr = "{address}:3900"')

    def start(self) -> list[str]:
        files = [self.configure(host) for host in self.hosts]
        for host, file in zip(self.hosts, files):
            self.launch(host, "-c", file, "server", RUST_LOG="warn")
        admin = (self.program, "-c", files[0])
        for host, file in zip(self.hosts, files):
            node = self.retry(self.program, "-c", file, "node", "id", "--quiet")
            if host > 1:
                self.retry(*admin, "node", "connect", node)
            self.retry(*admin, "layout", "assign", "--zone", f"zone{host}", "--capacity", "100G", node.partition("@")[0])
        self.retry(*admin, "layout", "apply", "--version", "1")
        self.retry(*admin, "key", "import", "--yes", "-n", "bench", ACCESS_KEY, SECRET_KEY)
        self.retry(*admin, "key", "allow", "--create-bucket", "bench")
        return [f"{self.topology.address(host)}:3900" for host in self.hosts]


class Seaweed(Store):
    name = "SeaweedFS"

    def settings(self) -> str:
        cluster = f"{len(self.hosts)} hosts: a volume server each and replication `002`; the master, the names and the S3 gateway stay on one host."
        return sentences(
            "`weed server -s3` with a single master, volumes of 1 GiB, `fsync` on for `/buckets/`, no telemetry.",
            (self.copies > 1, cluster), (self.topology.disks, "One directory a host."), (self.topology.tls == "hosts", "No TLS."))

    def version(self) -> str:
        return self.retry(self.program, "version").split()[2]

    def start(self) -> list[str]:
        identities = self.write("identities.json", json.dumps({"identities": [{
            "name": "bench", "actions": ["Admin", "Read", "Write", "List"],
            "credentials": [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}]}]}))
        master = self.topology.address(1)
        self.launch(
            1, "server", f"-ip={master}", f"-dir={self.disk(1)}", "-volume.max=100", "-master.volumeSizeLimitMB=1024",
            "-master.peers=none", "-master.telemetry=false", f"-master.defaultReplication=00{self.copies - 1}",
            "-s3", f"-s3.config={identities}")
        for host in self.hosts[1:]:
            self.launch(
                host, "volume", f"-ip={self.topology.address(host, master)}", f"-port={8080 + host}", f"-dir={self.disk(host)}",
                "-max=100", f"-mserver={master}:9333")
        rules = self.write("filer.conf", json.dumps({"locations": [{"locationPrefix": "/buckets/", "fsync": True}]}))
        self.retry("curl", "-fsS", "--max-time", "10", "--form", f"file=@{rules}", f"http://{master}:8888/etc/seaweedfs/filer.conf")
        return [f"{master}:8333"]
