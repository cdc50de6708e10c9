"""Clusters for the benches that need a link for each host: every node runs in a network namespace, on one bridge."""
import contextlib
import hashlib
import json
import os
import shutil
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from support import ACCESS_KEY, BENCH, SECRET_KEY, Workspace, mounted_disks, run

NETWORK = "10.77.0"
WAIT_SECONDS_MAX = 600


def network(function: str, *arguments: object) -> None:
    """Calls a function of scripts/network.bash."""
    run("bash", "-ec", 'source "$0"; "$@"', BENCH.parent / "scripts/network.bash", function, *map(str, arguments))


def endpoint(host: int) -> str:
    return f"{NETWORK}.{host}:7776"


def await_that(what: str, holds: Callable[[], bool], pause_seconds: float = 0.2) -> None:
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while not holds():
        if time.monotonic() > deadline:
            sys.exit(f"this has not come true in {WAIT_SECONDS_MAX} s: {what}")
        time.sleep(pause_seconds)


def read_status(address: str) -> dict[str, Any]:
    """Empty if the node does not answer."""
    request = urllib.request.Request(f"http://{address}/?status", headers={"Authorization": f"Bearer {SECRET_KEY}"})
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=5) as response:
            return dict(json.load(response))
    except OSError:
        return {}


def are_settled(addresses: Iterable[str], after_version: int = 0) -> bool:
    versions = set()
    for address in addresses:
        status = read_status(address)
        if status.get("layout", 0) <= after_version or "progress" in status or "repair" in status:
            return False
        versions.add(status["layout"])
    return len(versions) == 1


class Cluster:
    """Nodes with three copies, placed by rendezvous. `network("make_network", …)` must have made their hosts."""

    def __init__(self, program: Path, workspace: Workspace) -> None:
        self.program, self.workspace = program, workspace
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.disks: dict[int, list[Path]] = {}
        self.mounts = contextlib.ExitStack()

    @contextlib.contextmanager
    def running(self) -> Iterator["Cluster"]:
        try:
            yield self
        finally:
            for host, node in self.nodes.items():
                node.kill()
                node.wait()
                shutil.rmtree(self.workspace.data / f"node{host}")
            self.mounts.close()
            run("sync", "--file-system", self.workspace.data)

    def mount_disks(self, host: int, count: int) -> None:
        """Must be called before `configure`."""
        self.disks[host] = self.mounts.enter_context(mounted_disks(self.workspace.data / f"mounts{host}", count))

    def configure(self, weights: Mapping[int, int]) -> None:
        tokens = self.workspace.files / "tokens"
        tokens.touch(0o600)
        tokens.write_text(f"{ACCESS_KEY}=sha256:{hashlib.sha256(SECRET_KEY.encode()).hexdigest()} s3:{SECRET_KEY} all\n")
        peers = [f"node{host}={endpoint(host)} weight={weight}" for host, weight in weights.items()]
        for host in weights:
            (self.workspace.files / f"node{host}.conf").write_text("\n".join([
                "[Node]", f"Name=node{host}", f"DataDirectory={self.workspace.data}/node{host}",
                *(f"Disks={disk}" for disk in self.disks.get(host, [])),
                "[Access]", f"Tokens={tokens}", f"AllowedPeers={NETWORK}.0/24",
                "[Cluster]", "Replicas=3", "Placement=rendezvous", "[Peers]", *peers, ""]))

    def start(self, host: int, **environment: str) -> None:
        command = ["ip", "netns", "exec", f"host{host}", "setpriv", "--pdeathsig", "KILL", "env"]
        command += [f"{name}={value}" for name, value in environment.items()]
        with open(self.workspace.files / f"node{host}.log", "ab") as log:
            self.nodes[host] = subprocess.Popen(
                [*command, self.program, "--config", self.workspace.files / f"node{host}.conf"], stdout=log, stderr=log)

    def status(self, host: int) -> dict[str, Any]:
        return read_status(endpoint(host))

    def is_settled(self, after_version: int = 0) -> bool:
        return are_settled(map(endpoint, self.nodes), after_version)

    def processor_seconds(self, host: int) -> float:
        fields = Path(f"/proc/{self.nodes[host].pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
