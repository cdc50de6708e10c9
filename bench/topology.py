"""The hosts on which bench/rivals runs a store: their disks, certificates and links."""
import json
import shutil
from dataclasses import dataclass
from pathlib import Path

from hosts import NETWORK, network
from support import EXTRA_ADDRESS, run

TLS_MODES = {"none": "no TLS", "hosts": "TLS between hosts", "all": "TLS for hosts and clients"}


@dataclass(frozen=True)
class Topology:
    """What each host has. Hosts share the loopback unless their links are limited, so that disks and TLS change nothing else."""

    disks: int = 0
    tls: str = "none"
    link_mbit: int = 0
    file_system: str | None = None

    def describe(self) -> str:
        disks = f"disks a host: {self.disks}" if self.disks else "one directory a host"
        return f"{disks}, {TLS_MODES[self.tls]}, " + (f"links of {self.link_mbit} Mbit/s" if self.link_mbit else "loopback")

    @property
    def subnet(self) -> str:
        return f"{NETWORK}.0/24" if self.link_mbit else "127.0.0.0/8"

    def address(self, host: int, on_loopback: str = "") -> str:
        return f"{NETWORK}.{host}" if self.link_mbit else on_loopback or f"127.0.0.{host}"

    def command_prefix(self, host: int) -> list[str]:
        return ["nsenter", f"--net=/run/netns/host{host}"] if self.link_mbit else []

    def make_links(self, hosts: range) -> None:
        network("make_network", *hosts)
        # Cubic, as on the loopback: the figures must not depend on this machine's congestion control.
        route = ("route", "replace", self.subnet, "congctl", "cubic", "dev")
        run("ip", *route, "bridge")
        for host in hosts:
            run("ip", "-n", f"host{host}", *route, "eth0")
            network("limit_link", host, f"{self.link_mbit}mbit")

    def sent_bytes(self, hosts: range) -> list[int]:
        """Returns what each host has sent so far. The list is empty on the loopback, which has no counter for each host."""
        if not self.link_mbit:
            return []
        received = {link["ifname"]: link["stats64"]["rx"]["bytes"] for link in json.loads(run("ip", "-json", "-stats", "link"))}
        return [received[f"port{host}"] for host in hosts]

    def make_certificates(self, hosts: range, files: Path) -> None:
        request = ("openssl", "req", "-x509", "-days", "365", "-key")
        authority, authority_key = authority_file(files), make_key(files / "authority.key")
        run(*request, authority_key, "-subj", "/CN=bench", "-out", authority)
        for host in hosts:
            # MinIO requires these file names.
            directory = certificate_directory(files, host)
            (directory / "CAs").mkdir(parents=True)
            shutil.copy(authority, directory / "CAs")
            run(*request, make_key(directory / "private.key"), "-subj", f"/CN=node{host}", "-out", directory / "public.crt",
                "-CA", authority, "-CAkey", authority_key, "-addext", "basicConstraints=CA:FALSE",
                "-addext", "extendedKeyUsage=serverAuth,clientAuth",
                "-addext", f"subjectAltName=DNS:node{host},IP:{self.address(host)},IP:{EXTRA_ADDRESS}")


PLAIN = Topology()


def authority_file(files: Path) -> Path:
    return files / "authority.pem"


def certificate_directory(files: Path, host: int) -> Path:
    return files / f"certificates{host}"


def make_key(path: Path) -> Path:
    run("openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", path)
    return path
