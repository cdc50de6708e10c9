#!/usr/bin/python3 -B
"""A simulated rotating disk for bench/rotating: a file (fuse(4)) for a loop device.

usage: rotating_disk.py FILE IMAGE SEEKS MB_PER_SECOND SEEK_MILLISECONDS

FILE becomes the disk, and IMAGE has its bytes. Reads are served in the order of their arrival. A read that does not start where the
last one ended costs a seek, and adds a byte to the file SEEKS. Writes take no time.
"""
import os
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "Tests/EndToEnd/helpers/fakes"))

from fault_disk import Disk, Server

# A read that arrives this soon after the last one counts as queued: the gap is the simulation's own work.
QUEUED_SECONDS = 0.002


class RotatingDisk(Disk):
    """A disk with one head."""

    def __init__(self, image: str, seeks: str, bytes_per_second: float, seek_seconds: float) -> None:
        super().__init__(image, hang="")
        self.seeks = os.open(seeks, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        self.bytes_per_second = bytes_per_second
        self.seek_seconds = seek_seconds
        self.position = 0
        self.busy_until = 0.0

    def read(self, offset: int, count: int) -> bytes:
        if time.monotonic() > self.busy_until + QUEUED_SECONDS:
            self.busy_until = time.monotonic()
        if offset != self.position:
            self.busy_until += self.seek_seconds
            os.write(self.seeks, b".")
        self.busy_until += count / self.bytes_per_second
        self.position = offset + count
        data: bytes = super().read(offset, count)
        time.sleep(max(0, self.busy_until - time.monotonic()))
        return data


if __name__ == "__main__":
    if len(sys.argv) != 6:
        sys.exit(__doc__)
    Server(sys.argv[1], RotatingDisk(sys.argv[2], sys.argv[3], float(sys.argv[4]) * 1e6, float(sys.argv[5]) / 1e3)).serve()
