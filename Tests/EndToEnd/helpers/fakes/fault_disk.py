#!/usr/bin/python3
"""A disk with faults: a file system of one file (fuse(4)), which a loop device makes a disk of.

usage: fault_disk.py FILE IMAGE HANG

FILE becomes the disk, and IMAGE has its bytes. While HANG exists, reads are not answered; writes and flushes are. The disk
is there when FILE has a size. It ends with this process: what waits for it then gets an error. Needs root, and no library.
"""
import ctypes
import errno
import os
import select
import struct
import sys

MS_NOSUID, MS_NODEV = 2, 4
PR_SET_IO_FLUSHER = 57
WRITE_BYTES_MAX = 1 << 20
# How long it takes at most until the end of a fault is noticed.
POLL_MILLISECONDS = 10

# What the kernel asks, of linux/fuse.h.
FORGET, GETATTR, SETATTR, OPEN, READ, WRITE, STATFS, RELEASE, FSYNC, FLUSH, INIT, INTERRUPT, DESTROY = (
    2, 3, 4, 14, 15, 16, 17, 18, 20, 25, 26, 36, 38)
ASYNC_READ, BIG_WRITES, MAX_PAGES = 1 << 0, 1 << 5, 1 << 22
OPEN_DIRECTLY = 1
HEAD = struct.Struct("=IIQQIIIHH")


class Disk:
    """The bytes, and what is wrong with them. Requests come one after another, in the order of their answers."""

    def __init__(self, image, hang):
        self.image = os.open(image, os.O_RDWR)
        self.size = os.fstat(self.image).st_size
        self.hang = hang

    def hangs(self):
        return os.path.exists(self.hang)

    def read(self, offset, count):
        return os.pread(self.image, count, offset)

    def write(self, offset, data):
        return os.pwrite(self.image, data, offset)

    def flush(self):
        """What was written before is to outlast a power cut."""


class Server:
    """Answers the kernel."""

    def __init__(self, path, disk):
        self.disk = disk
        # Reads that wait until the disk hangs no more.
        self.waiting = []
        self.kernel = os.open("/dev/fuse", os.O_RDWR)
        libc = ctypes.CDLL(None, use_errno=True)
        # Memory that the kernel wants to free by writing to this very disk is not waited for.
        libc.prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0)
        options = "fd=%d,rootmode=100000,user_id=0,group_id=0" % self.kernel
        if libc.mount(b"fault_disk", path.encode(), b"fuse", MS_NOSUID | MS_NODEV, options.encode()):
            raise OSError(ctypes.get_errno(), "mount")
        self.answers = {
            INIT: self.begin, GETATTR: self.status, SETATTR: self.status, STATFS: lambda body: bytes(80),
            OPEN: lambda body: struct.pack("=QII", 0, OPEN_DIRECTLY, 0), READ: self.read, WRITE: self.write,
            FSYNC: self.flush, FLUSH: lambda body: b"", RELEASE: lambda body: b""}

    def serve(self):
        ready = select.poll()
        ready.register(self.kernel, select.POLLIN)
        while True:
            if self.waiting and not self.disk.hangs():
                for unique, body in self.waiting:
                    self.answer(unique, self.read(body))
                self.waiting = []
            if not ready.poll(POLL_MILLISECONDS if self.waiting else None):
                continue
            try:
                request = os.read(self.kernel, WRITE_BYTES_MAX + 4096)
            except OSError as error:
                if error.errno == errno.ENODEV:  # It is no longer mounted.
                    return
                if error.errno in (errno.ENOENT, errno.EINTR, errno.EAGAIN):
                    continue
                raise
            self.take(request)

    def take(self, request):
        _, operation, unique = HEAD.unpack_from(request)[:3]
        body = memoryview(request)[HEAD.size:]
        if operation in (FORGET, INTERRUPT):
            return
        if operation == READ and self.disk.hangs():
            self.waiting.append((unique, body))
        elif operation in self.answers:
            self.answer(unique, self.answers[operation](body))
        else:
            self.answer(unique, b"", errno.ENOSYS)

    def answer(self, unique, body, error=0):
        try:
            os.write(self.kernel, struct.pack("=IiQ", 16 + len(body), -error, unique) + body)
        except FileNotFoundError:  # The process that made the request has been killed.
            pass

    def begin(self, body):
        major, _, read_ahead, flags = struct.unpack_from("=IIII", body)
        return struct.pack(
            "=IIIIHHIIHHI28x", major, 31, read_ahead, flags & (ASYNC_READ | BIG_WRITES | MAX_PAGES), 64, 48,
            WRITE_BYTES_MAX, 1, WRITE_BYTES_MAX // 4096, 0, 0)

    def status(self, _):
        return struct.pack("=QII6Q10I", 1, 0, 0, 1, self.disk.size, self.disk.size // 512, 0, 0, 0, 0, 0, 0, 0o100600, 1, 0, 0,
                           0, 4096, 0)

    def read(self, body):
        _, offset, count = struct.unpack_from("=QQI", body)
        return self.disk.read(offset, count)

    def write(self, body):
        _, offset, count = struct.unpack_from("=QQI", body)
        return struct.pack("=II", self.disk.write(offset, body[40:40 + count]), 0)

    def flush(self, _):
        self.disk.flush()
        return b""


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    Server(sys.argv[1], Disk(sys.argv[2], sys.argv[3])).serve()
