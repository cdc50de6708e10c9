"""The README's cluster, created and changed with kvctl and its bundles."""
import contextlib
import http.client
import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from stores import Store
from support import ACCESS_KEY, SECRET_KEY, Workspace, find_kvctl
from topology import Topology, address, namespace

REQUEST_SECONDS_MAX = 60


class Cluster(Store):
    """kvnode after `kvctl init --disks`. It needs several hosts. With `has_relay`, one further host stores nothing.

    The bench takes the place of systemd: kvctl finds a systemctl that does nothing, and this class starts and reloads the nodes.
    """

    name, port = "kvnode", 7776

    def __init__(self, program: str, workspace: Workspace, topology: Topology, has_relay: bool = False) -> None:
        super().__init__(program, workspace, topology)
        self.kvctl_program = find_kvctl(self.program)
        self.relays = [topology.hosts + 1] if has_relay else []
        # Unlike the rivals, the nodes inherit the environment, so that an allocator or its settings can be tried.
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("KVNODE_")}
        self.environment = inherited | self.environment | {"PATH": f"{self.files}:{os.environ['PATH']}"}

    @property
    def authority(self) -> Path:
        return self.files / "node1/authority.pem"

    def start(self) -> None:
        (self.files / "systemctl").symlink_to("/bin/true")
        hosts = [*self.hosts, *self.relays]
        for host in hosts:
            self.install(host)
        peers = [f"node{host}={address(host)}{' weight=0' if host in self.relays else ''}" for host in hosts]
        init = ("init", *peers, "--disks", self.disk_pattern(1))
        self.kvctl(1, *init)
        self.join_bundles(new=hosts)
        for host in hosts:
            self.start_node(host)
        self.await_rest()
        self.kvctl(1, *init)
        self.kvctl(1, "access-key", "new", ACCESS_KEY, "--allow", "all", "--s3", "--secret-file", self.write("secret", SECRET_KEY))

    def install(self, host: int) -> None:
        """Gives a host what it has after the installation of the packages, and empty disks."""
        for directory in (self.files / f"node{host}", self.files / f"node{host}.conf.d"):
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir(mode=0o750)
        self.write(f"node{host}.conf", "[Node]", f"Name=node{host}", f"DataDirectory={self.data_directory(host)}")
        self.mount_disks(host, 0 if host in self.relays else self.topology.disks)

    def disk_pattern(self, host: int) -> str:
        return "" if host in self.relays else f"{self.data}/{host}/disk*"

    def kvctl(self, host: int, *arguments: str | Path) -> None:
        command = ["nsenter", f"--net={namespace(host)}", self.kvctl_program, *arguments, "--config", self.files / f"node{host}.conf"]
        done = subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True, cwd=self.files, env=self.environment, check=False)
        if done.returncode:
            sys.exit(f"kvctl {arguments[0]} failed on node{host}: {done.stdout}{done.stderr}")

    def join_bundles(self, new: Sequence[int]) -> None:
        """Installs the bundles that kvctl has written. The new hosts have their disks at different paths."""
        for bundle in sorted(self.files.glob("node*.bundle")):
            host = int(bundle.stem.removeprefix("node"))
            self.kvctl(host, "join", bundle, *(["--disks", self.disk_pattern(host)] if host in new else []))
            bundle.unlink()

    def change_hosts(self, *arguments: str, new: Sequence[int] = ()) -> None:
        """Runs `kvctl host` on node1, starts the new hosts and reloads the others. It does not wait for values to move."""
        for host in new:
            self.install(host)
        self.kvctl(1, "host", *arguments, "--yes", "--no-wait")
        self.join_bundles(new)
        for process in self.processes.values():
            process.send_signal(signal.SIGHUP)
        for host in new:
            self.start_node(host)

    def start_node(self, host: int, *wrapper: str | Path, stdin: int = subprocess.DEVNULL) -> None:
        """The wrapper is a command that executes its arguments."""
        self.launch(host, *wrapper, self.program, "--config", self.files / f"node{host}.conf", stdin=stdin)

    def stop_node(self, host: int) -> None:
        self.processes[host].terminate()
        self.processes[host].wait()
        del self.processes[host]

    def request(self, host: int, method: str, target: str, body: Iterable[bytes] | bytes | None = None) -> bytes | None:
        """Sends a request in clear text, as root. Returns the response's body, or None unless the request succeeds."""
        return self.request_at(address(host), self.port, method, target, body)

    def request_at(self, name: str, port: int, method: str, target: str, body: Iterable[bytes] | bytes | None = None) -> bytes | None:
        secret = (self.files / "node1/root.token").read_text().strip()
        with contextlib.closing(http.client.HTTPConnection(name, port, timeout=REQUEST_SECONDS_MAX)) as connection:
            try:
                connection.request(method, target, body, {"Authorization": f"Bearer {secret}", "Kvnode-Interim": "no"})
                response = connection.getresponse()
                return response.read() if response.status < http.client.MULTIPLE_CHOICES else None
            except (OSError, http.client.HTTPException):
                return None

    def status(self, host: int) -> dict[str, Any]:
        """Empty if the node does not respond."""
        return dict(json.loads(self.request(host, "GET", "/?status") or b"{}"))

    def layout(self) -> int:
        return int(self.status(1)["layout"])

    def is_at_rest(self, after_layout: int = 0, hosts: Iterable[int] = ()) -> bool:
        """Whether the hosts agree on a later layout, and have nothing to move, repair or count."""
        layouts = set()
        for host in hosts or self.processes:
            status = self.status(host)
            if status.get("layout", 0) <= after_layout or status.keys() & {"progress", "repair", "counting"}:
                return False
            layouts.add(status["layout"])
        return len(layouts) == 1

    def await_rest(self, after_layout: int = 0, hosts: Iterable[int] = ()) -> None:
        self.await_that("the cluster is at rest", lambda: self.is_at_rest(after_layout, hosts))
