"""The hosts on which a store runs: network namespaces on one bridge, with their disks and certificates."""
import contextlib
import ctypes
import json
import os
import shutil
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from support import CLONE_NEWNET, call_bash, run

# The subnet of scripts/network.bash.
NETWORK = "10.77.0"
TLS_MODES = {"hosts": "TLS between hosts", "all": "TLS for hosts and clients"}
DISK_SIZE = "8G"
SECTOR_BYTES = 512
# Lazy initialization of the inode tables would write during the measurement.
MKFS_EXT4 = "mkfs.ext4 -F -m 0 -E lazy_itable_init=0,lazy_journal_init=1"
FILE_SYSTEMS = {"ext4": f"{MKFS_EXT4} -I 512", "ext4-256": f"{MKFS_EXT4} -I 256", "xfs": "mkfs.xfs"}


@dataclass(frozen=True)
class Topology:
    """The hosts of a store. The defaults describe the README's cluster, with a tmpfs for each disk."""

    hosts: int = 3
    disks: int = 4
    tls: str = "all"
    file_system: str | None = None

    def describe(self) -> str:
        return f"{self.hosts} hosts, each with {self.disks} disks ({self.file_system or 'tmpfs'}), {TLS_MODES[self.tls]}"


@dataclass(frozen=True)
class Disk:
    """A tmpfs, or a file system in a sparse image beside its mount point."""

    path: Path
    file_system: str | None

    @property
    def image(self) -> Path:
        return self.path.with_name(f"image-of-{self.path.name}")

    @property
    def device(self) -> str:
        number = self.path.stat().st_dev
        return f"{os.major(number)}:{os.minor(number)}"

    def create(self) -> None:
        self.path.mkdir(parents=True)
        if self.file_system:
            run("truncate", "--size", DISK_SIZE, self.image)
            run(*FILE_SYSTEMS[self.file_system].split(), "-q", self.image)
            self.mount_image()
        else:
            run("mount", "-t", "tmpfs", "-o", f"size={DISK_SIZE}", "tmpfs", self.path)

    def mount_image(self) -> None:
        run("mount", "-o", "loop,noatime", self.image, self.path)

    def statistic(self, index: int) -> int:
        """Returns a field of the image's device, as in the kernel's Documentation/block/stat.rst."""
        return int(Path(f"/sys/dev/block/{self.device}/stat").read_text().split()[index])

    def reads(self) -> int:
        return self.statistic(0)

    def written_bytes(self) -> int:
        run("sync", "--file-system", self.path)
        return self.statistic(6) * SECTOR_BYTES


def address(host: int) -> str:
    return f"{NETWORK}.{host}"


def namespace(host: int) -> str:
    return f"/run/netns/host{host}"


def make_network(count: int) -> None:
    """Creates the hosts 1 to `count`. Call it once, inside support.isolated_workspace."""
    hosts = range(1, count + 1)
    call_bash("network.bash", "make_network", *hosts)
    # The figures must not depend on this machine's congestion control: BBR paces each packet with a timer.
    route = ("route", "replace", f"{NETWORK}.0/24", "congctl", "cubic", "dev")
    run("ip", *route, "bridge")
    for host in hosts:
        run("ip", "-n", f"host{host}", *route, "eth0")


def limit_link(host: int, mbit: int) -> None:
    call_bash("network.bash", "limit_link", host, f"{mbit}mbit")


def unlimit_link(host: int) -> None:
    run("tc", "qdisc", "del", "dev", f"port{host}", "root")
    run("tc", "-n", f"host{host}", "qdisc", "del", "dev", "eth0", "root")


def sent_bytes(hosts: Iterable[int]) -> int:
    received = {link["ifname"]: link["stats64"]["rx"]["bytes"] for link in json.loads(run("ip", "-json", "-stats", "link"))}
    return sum(int(received[f"port{host}"]) for host in hosts)


@contextlib.contextmanager
def on_host(host: int) -> Iterator[None]:
    """Sockets that this thread creates in the block belong to the host's network."""
    def enter(network: IO[bytes]) -> None:
        if ctypes.CDLL(None, use_errno=True).setns(network.fileno(), CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), "setns")

    with open("/proc/thread-self/ns/net", "rb") as own, open(namespace(host), "rb") as other:
        enter(other)
        try:
            yield
        finally:
            enter(own)


def make_certificates(hosts: range, directory: Path) -> None:
    """Creates authority.pem, and a subdirectory for each host with the file names that MinIO requires."""
    request = ("openssl", "req", "-x509", "-days", "365", "-key")
    directory.mkdir()
    authority, authority_key = directory / "authority.pem", make_key(directory / "authority.key")
    run(*request, authority_key, "-subj", "/CN=bench", "-out", authority)
    for host in hosts:
        own = directory / str(host)
        (own / "CAs").mkdir(parents=True)
        shutil.copy(authority, own / "CAs")
        run(*request, make_key(own / "private.key"), "-subj", f"/CN=node{host}", "-out", own / "public.crt",
            "-CA", authority, "-CAkey", authority_key, "-addext", "basicConstraints=CA:FALSE",
            "-addext", "extendedKeyUsage=serverAuth,clientAuth", "-addext", f"subjectAltName=DNS:node{host},IP:{address(host)}")


def make_key(path: Path) -> Path:
    run("openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", path)
    return path
