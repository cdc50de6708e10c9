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

from support import ACCESS_KEY, EXTRA_ADDRESS, KIB, MIB, SECRET_KEY, Client, Job, Workspace, run

START_SECONDS_MAX = 60
PREPARATIONS = (Job("make the bucket", "bucket", "", 0, 1, 1), Job("warm up", "put", "warm", MIB, 24, 3))


class Store(abc.ABC):
    """A store on one host or several, each of which is a process."""

    name: str
    settings: str

    def __init__(self, program: str, hosts: int, workspace: Workspace) -> None:
        self.program = Path(shutil.which(program) or sys.exit(f"{program} is not a program, nor on the PATH")).resolve()
        self.hosts = range(1, hosts + 1)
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

    @contextlib.contextmanager
    def running(self, client: Client) -> Iterator[list[str]]:
        """Yields the endpoints of a fresh store that has a bucket and accepts writes."""
        try:
            endpoints = self.start()
            for job in PREPARATIONS:
                self.retry(*client.command(job, endpoints))
            yield endpoints
        finally:
            for process in self.processes:
                process.kill()
            while self.processes:
                self.processes.pop().wait()
            shutil.rmtree(self.data, ignore_errors=True)
            # The next store must not wait for this one's writes.
            run("sync", "--file-system", self.data.parent)

    def launch(self, *arguments: str | Path, **environment: str) -> None:
        with self.log.open("ab") as log:
            self.processes.append(subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", self.program, *arguments],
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


def processor_clock(pid: int) -> int:
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, os.strerror(error))
    return clock.value


class Kvnode(Store):
    name = "kvnode"
    settings = "Defaults, which sync each write. Three hosts: `Replicas=3`."

    def version(self) -> str:
        return run(self.program, "--version").split()[1]

    def start(self) -> list[str]:
        # Unlike the rivals, it inherits the environment, so that an allocator or its settings can be tried.
        self.environment = dict(os.environ) | self.environment
        tokens = self.write("tokens", f"{ACCESS_KEY}=sha256:{hashlib.sha256(SECRET_KEY.encode()).hexdigest()} s3:{SECRET_KEY} all")
        cluster = ["[Cluster]", f"Replicas={len(self.hosts)}", "[Peers]", *(f"node{host}=127.0.0.{host}:7776" for host in self.hosts)]
        for host in self.hosts:
            self.launch("--config", self.write(
                f"node{host}.conf", "[Node]", f"Name=node{host}", f"DataDirectory={self.disk(host)}",
                f"Listen=127.0.0.{host}:7776", f"AdminListen=127.0.0.{host}:7777",
                "[Access]", f"Tokens={tokens}", "AllowedPeers=127.0.0.0/8", *(cluster if len(self.hosts) > 1 else [])))
        return [f"127.0.0.{host}:7776" for host in self.hosts]


class Minio(Store):
    name = "MinIO"
    settings = ("No console, no update check; `MINIO_CI_CD=1` to allow drives on the root file system. "
                "Three hosts: two data shards and one of parity, so it writes half as many bytes as the others.")

    def version(self) -> str:
        return run(self.program, "--version").split()[2]

    def start(self) -> list[str]:
        endpoints = [f"{EXTRA_ADDRESS}:{9000 + host}" for host in self.hosts]
        drives = [f"http://{endpoint}{self.disk(host)}" for host, endpoint in zip(self.hosts, endpoints)]
        for endpoint in endpoints:
            self.launch(
                "server", "--quiet", "--address", endpoint, *(drives if len(drives) > 1 else [str(self.disk(1))]),
                MINIO_ROOT_USER=ACCESS_KEY, MINIO_ROOT_PASSWORD=SECRET_KEY, MINIO_BROWSER="off", MINIO_UPDATE="off", MINIO_CI_CD="1")
        return endpoints


class Garage(Store):
    name = "Garage"
    settings = "LMDB, `metadata_fsync` and `data_fsync` on, no request log. Three hosts: `replication_factor = 3`, a zone each."

    def version(self) -> str:
        # A build for conda reports a commit of its recipe; the record of the package has the release.
        for record in self.program.parent.parent.glob("conda-meta/garage-[0-9]*.json"):
            return str(json.loads(record.read_text())["version"])
        return run(self.program, "--version").split()[1]

    def configure(self, host: int) -> Path:
        return self.write(
            f"garage{host}.toml", f'metadata_dir = "{self.disk(host)}/meta"', f'data_dir = "{self.disk(host)}/data"',
            'db_engine = "lmdb"', "metadata_fsync = true", "data_fsync = true", f"replication_factor = {len(self.hosts)}",
            f'rpc_secret = "{SECRET_KEY}"', f'rpc_bind_addr = "127.0.0.{host}:3901"', f'rpc_public_addr = "127.0.0.{host}:3901"',
            "[s3_api]", 's3_region = "us-east-1"', f'api_bind_addr = "127.0.0.{host}:3900"')

    def start(self) -> list[str]:
        files = [self.configure(host) for host in self.hosts]
        for file in files:
            self.launch("-c", file, "server", RUST_LOG="warn")
        admin = (self.program, "-c", files[0])
        for host, file in zip(self.hosts, files):
            node = self.retry(self.program, "-c", file, "node", "id", "--quiet")
            if host > 1:
                self.retry(*admin, "node", "connect", node)
            self.retry(*admin, "layout", "assign", "--zone", f"zone{host}", "--capacity", "100G", node.partition("@")[0])
        self.retry(*admin, "layout", "apply", "--version", "1")
        self.retry(*admin, "key", "import", "--yes", "-n", "bench", ACCESS_KEY, SECRET_KEY)
        self.retry(*admin, "key", "allow", "--create-bucket", "bench")
        return [f"127.0.0.{host}:3900" for host in self.hosts]


class Seaweed(Store):
    name = "SeaweedFS"
    settings = ("`weed server -s3` with a single master, volumes of 1 GiB, `fsync` on for `/buckets/`, no telemetry. Three hosts: two more volume servers "
                "and replication `002`; the master, the names and the S3 gateway stay on one host.")

    def version(self) -> str:
        return self.retry(self.program, "version").split()[2]

    def start(self) -> list[str]:
        identities = self.write("identities.json", json.dumps({"identities": [{
            "name": "bench", "actions": ["Admin", "Read", "Write", "List"],
            "credentials": [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}]}]}))
        self.launch(
            "server", "-ip=127.0.0.1", f"-dir={self.disk(1)}", "-volume.max=100", "-master.volumeSizeLimitMB=1024",
            "-master.peers=none", "-master.telemetry=false", f"-master.defaultReplication=00{len(self.hosts) - 1}",
            "-s3", f"-s3.config={identities}")
        for host in self.hosts[1:]:
            self.launch("volume", "-ip=127.0.0.1", f"-port={8080 + host}", f"-dir={self.disk(host)}", "-max=100", "-mserver=127.0.0.1:9333")
        rules = self.write("filer.conf", json.dumps({"locations": [{"locationPrefix": "/buckets/", "fsync": True}]}))
        self.retry("curl", "-fsS", "--max-time", "10", "--form", f"file=@{rules}", "http://127.0.0.1:8888/etc/seaweedfs/filer.conf")
        return ["127.0.0.1:8333"]
