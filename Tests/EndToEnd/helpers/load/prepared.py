"""The hosts that `prepare_cluster` of lib/setups.bash has prepared, for tests that start and kill them themselves."""

import glob
import http.client
import os
import random
import socket
import sys
import time
from collections.abc import Callable

from cluster import PORT, Node
from history import ABSENT, Failed, History, list_a_key, value, verify

PATIENCE_SECONDS = 240
ESTABLISHED = "01"


def wait_for(find_obstacle: Callable[[], object]) -> None:
    """Waits until the function returns nothing. If that takes too long, its result is the error message."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    pause = 0.002
    while obstacle := find_obstacle():
        if time.monotonic() > deadline:
            sys.exit(str(obstacle))
        time.sleep(pause)
        pause = min(pause * 1.5, 0.2)


class Host(Node):
    def __init__(self, binary: str, directory: str, number: int) -> None:
        super().__init__(binary, directory, number)
        self.directory = directory

    def files(self, pattern: str) -> set[str]:
        """Searches the data directory and all disks."""
        stores = (f"node{self.number}", f"data{self.number}", f"mnt/node{self.number}/*/*")
        return {path for store in stores for path in glob.glob(f"{glob.escape(self.directory)}/{store}/{pattern}")}

    def staged(self) -> set[tuple[str, int]]:
        """Each file with its time, since names are used again after a start. The probe of the self-check comes and goes."""
        found = set()
        for path in self.files("staging/*"):
            try:
                if not path.endswith("/probe"):
                    found.add((path, os.stat(path).st_ctime_ns))
            except FileNotFoundError:
                pass
        return found

    def metric(self, *names: str) -> float:
        admin = http.client.HTTPConnection(self.host, 7777, timeout=60)
        admin.request("GET", "/metrics")
        lines = admin.getresponse().read().decode().splitlines()
        admin.close()
        return sum(float(words[1]) for words in map(str.split, lines) if words and words[0] in names)

    def live_connections(self) -> int:
        address = f"{int.from_bytes(socket.inet_aton(self.host), sys.byteorder):08X}:{PORT:04X}"
        with open("/proc/net/tcp") as table:
            return sum(words[1] == address and words[3] == ESTABLISHED for words in map(str.split, table))

    def await_orphans(self) -> None:
        """Waits until it has served all that a killed peer had sent: a DEL in flight leaves no trace in staging/."""
        # Connections are accepted in order, and counted from then on.
        self.await_service()
        wait_for(lambda: self.metric("kvnode_connections", "kvnode_peer_connections") > self.live_connections()
                 and f"node{self.number} keeps connections whose other end is gone")


def start(hosts: list[Host]) -> int:
    """Starts hosts, and returns how many files they had to remove from staging/."""
    leftovers = [host.staged() for host in hosts]
    for host in hosts:
        host.start()
    for host in hosts:
        host.await_service()
    for host, files in zip(hosts, leftovers, strict=True):
        wait_for(lambda host=host: find_refusal(host))
        if kept := files & host.staged():
            sys.exit(f"node{host.number} has not emptied staging/ at its start: {kept}")
    return sum(map(len, leftovers))


def find_refusal(host: Host) -> str | None:
    try:
        list_a_key(host.host)
    except Failed as failure:
        return f"node{host.number} does not serve: {failure}"
    return None


def await_empty_staging(hosts: list[Host]) -> None:
    wait_for(lambda: [f"staging/ does not empty: {files}" for host in hosts if (files := host.staged())])


def count_copies(hosts: list[Host], key: str, data: bytes) -> int:
    count = 0
    for path in (path for host in hosts for path in host.files(f"values/*/{key}")):
        try:
            with open(path, "rb") as file:
                count += file.read() == data
        except FileNotFoundError:
            pass
    return count


def await_copies(history: History, hosts: list[Host]) -> None:
    """Waits until each value has all its copies again."""

    def find_lack(key: str) -> str | None:
        # Repair may complete a write whose outcome was unknown.
        verify(history, [host.host for host in hosts], random.Random(), {key})
        version = history.settled[key]
        if history.violations or version is ABSENT:
            return None
        count = count_copies(hosts, key, value(version, history.sizes[version]))
        return f"{key} has {count} copies" if count < history.copies else None

    for key in list(history.settled):
        wait_for(lambda key=key: find_lack(key))
