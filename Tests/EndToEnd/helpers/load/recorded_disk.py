#!/usr/bin/python3
"""Power cuts of a disk with a volatile cache: recorded_disk.py KVNODE DIRECTORY CUTS FULL|RELAXED MOUNT-OPTIONS [packing]

A node stores values on an ext4 whose disk writes down each write and each flush. Then the states are made that a power cut may
leave: all that was written before a flush that had ended, and any part of what came after it. Each is mounted, and its values
are compared with what clients had been told by then. With "packing", values are also read and deleted, while
kvctl compress packs and unpacks them and is killed now and then.

To be run by root in a mount namespace of its own (unshare --mount), with which every mount and loop device goes away. Ends
with 0 if nothing was lost, 3 if something was, so that a control can tell this from other trouble.
"""
import collections
import glob
import http.client
import mmap
import os
import random
import struct
import subprocess
import sys
import threading
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "../fakes"))

from cluster import Node
from fault_disk import Disk, Server
from history import Failed, put

IMAGE_BYTES = 96 << 20
BLOCK_BYTES = 4096
LOAD_SECONDS = 3
WRITERS = 4
KEYS = ["key%d" % number for number in range(12)]
LOST = 3

# A write, or a flush if it has no bytes; `start` is where these lie in the record.
Step = collections.namedtuple("Step", "offset length start")


def run(*command):
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


class RecordingDisk(Disk):
    """Writes down all that changes it, in the order of the answers."""

    STEP = struct.Struct("=QQ")

    def __init__(self, image, record, count):
        super().__init__(image, "")
        self.record = open(record, "wb", buffering=0)
        self.count = count

    def write(self, offset, data):
        written = super().write(offset, data)
        self.note(offset, data[:written])
        return written

    def flush(self):
        self.note(0, b"")

    def note(self, offset, data):
        self.record.write(self.STEP.pack(offset, len(data)) + bytes(data))
        self.count[:8] = struct.pack("=Q", step_count(self.count) + 1)

    @classmethod
    def steps(cls, record):
        steps = []
        with open(record, "rb") as file:
            while head := file.read(cls.STEP.size):
                offset, length = cls.STEP.unpack(head)
                steps.append(Step(offset, length, file.tell()))
                file.seek(length, os.SEEK_CUR)
        return steps


def step_count(count):
    return struct.unpack("=Q", count[:8])[0]


def content(key, version, size):
    unit = b"%s %d %d|" % (key.encode(), version, size)
    return (unit * (size // len(unit) + 1))[:size]


class Load:
    """Stores one version of each key after another, and knows how far the disk was when each was acknowledged."""

    def __init__(self, host, count, seed):
        self.host, self.count, self.seed = host, count, seed
        self.sizes = {}  # of each key and version that was sent
        self.acknowledged = []  # (steps of the disk by then, key, version)

    def run(self):
        end = time.monotonic() + LOAD_SECONDS
        writers = [threading.Thread(target=self.write, args=(number, end)) for number in range(WRITERS)]
        for writer in writers:
            writer.start()
        for writer in writers:
            writer.join()

    def write(self, number, end):
        generator = random.Random("%d %d" % (self.seed, number))
        version = 0
        while version < 3 or time.monotonic() < end:
            version += 1
            for key in KEYS[number::WRITERS]:
                size = generator.choice((generator.randrange(40, 4000), generator.randrange(4000, 300_000)))
                self.sizes[key, version] = size
                put(self.host, key, content(key, version, size), "classic")
                self.acknowledged.append((step_count(self.count), key, version))

    def known(self, step):
        """What had been acknowledged by a step: the last version of each key."""
        return {key: version for reached, key, version in sorted(self.acknowledged) if reached <= step}

    def plain_bytes(self, path: str) -> bytes:
        with open(path, "rb") as file:
            return file.read()

    def trouble(self, data, key, oldest):
        """What is wrong with a key's file, of which that version was acknowledged; None if nothing is."""
        paths = glob.glob("%s/values/*/%s" % (data, key))
        if not paths:
            return "is gone"
        found = self.plain_bytes(paths[0])
        versions = [version for (name, version), size in self.sizes.items()
                    if name == key and size == len(found) and content(key, version, size) == found]
        if not versions:
            return "has %d bytes that nobody has sent, %d of them zero" % (len(found), found.count(0))
        if max(versions) < oldest:
            return "has version %d again" % max(versions)
        # The length that stands in the attribute of docs/internals/formats.md.
        if struct.unpack_from(">q", os.getxattr(paths[0], "user.kvnode"), 2)[0] != len(found):
            return "has the attribute of another"
        return None


class PackingLoad(Load):
    """Every fourth version is a deletion, and a packer works beside the clients."""

    RUNS = 24

    def __init__(self, node: Node, count: mmap.mmap, seed: int) -> None:
        super().__init__(node.host, count, seed)
        self.node = node
        self.is_over = threading.Event()
        self.packed = 0  # how many packed files the states had
        self.wrong: list[str] = []

    def run(self) -> None:
        packer = threading.Thread(target=self.pack)
        packer.start()
        super().run()
        packer.join()
        if self.wrong:
            sys.exit("\n".join(self.wrong))

    def pack(self) -> None:
        generator = random.Random(self.seed)
        command = [os.path.join(os.path.dirname(self.node.binary), "kvctl"), "compress", "--config", self.node.path]
        seconds = 0.0
        try:
            for number in range(self.RUNS):
                options = ["--undo"] if number % 5 == 4 else ["--older-than", "0"]
                start = time.monotonic()
                try:
                    # Every third is killed, at a moment at which the one before was at work.
                    ended = subprocess.run(command + options, capture_output=True, text=True,
                                           timeout=generator.uniform(0, seconds) if number % 3 == 2 else 100)
                except subprocess.TimeoutExpired:
                    continue
                seconds = time.monotonic() - start
                if ended.returncode not in (0, 1):
                    self.wrong.append(ended.stdout + ended.stderr)
        finally:
            self.is_over.set()

    def ask(self, method: str, key: str, body: bytes | None = None) -> tuple[int, bytes]:
        """A packer that a busy machine stops while it has the lock makes the node refuse a change."""
        for _ in range(30):
            connection = http.client.HTTPConnection(self.host, 7776, timeout=100)
            connection.request(method, "/" + key, body)
            answer = connection.getresponse()
            text = answer.read()
            connection.close()
            if answer.status != 503:
                break
        return answer.status, text

    def write(self, number: int, _: float) -> None:
        generator = random.Random("%d %d" % (self.seed, number))
        present: dict[str, bytes | None] = {}
        version = 0
        while version < 5 or not self.is_over.is_set():
            version += 1
            for key in KEYS[number::WRITERS]:
                # Values that never rest would never be packed.
                time.sleep(generator.uniform(0, 0.1))
                status, found = self.ask("GET", key)
                if (None if status == 404 else found) != present.get(key):
                    self.wrong.append("GET %s before version %d: %d, %r" % (key, version, status, found[:100]))
                self.sizes[key, version] = size = generator.randrange(8000, 100_000)
                present[key] = content(key, version, size) if version % 4 else None
                status, found = self.ask("PUT" if version % 4 else "DELETE", key, present[key])
                if status >= 300:
                    self.wrong.append("version %d of %s: %d, %r" % (version, key, status, found))
                self.acknowledged.append((step_count(self.count), key, version))

    def plain_bytes(self, path: str) -> bytes:
        found = super().plain_bytes(path)
        if found[8:14] != b"kvnode":
            return found
        self.packed += 1
        if not super().plain_bytes(os.path.join(self.node.data, "format")).startswith(b"kvnode 2\n"):
            sys.exit("the store's format does not allow its packed file")
        return subprocess.run(["zstdcat", path], stdout=subprocess.PIPE).stdout

    def trouble(self, data: str, key: str, oldest: int) -> str | None:
        trouble = super().trouble(data, key, oldest)
        # A deletion was acknowledged, or may have been under way.
        return None if trouble == "is gone" and oldest % 4 in (0, 3) else trouble


class Cuts:
    """Makes the states that power cuts may leave, each later than the one before."""

    def __init__(self, start, record, generator):
        self.steps = RecordingDisk.steps(record)
        self.record = open(record, "rb", buffering=0)
        self.start, self.generator = start, generator
        self.flushes = [number for number, step in enumerate(self.steps) if step.length == 0]
        self.applied = 0

    def moments(self, first, count):
        """Most of them right before a flush ends, when the most is at stake."""
        late = [number for number in self.flushes if number > first]
        return sorted(self.generator.choice((self.generator.choice(late), self.generator.choice(late),
                                             self.generator.randrange(first, len(self.steps)))) for _ in range(count))

    def make(self, moment, path):
        last = max((number for number in self.flushes if number < moment), default=0)
        with open(self.start, "r+b", buffering=0) as durable:
            for step in self.steps[self.applied:last]:
                self.apply(step, durable)
        self.applied = max(self.applied, last)
        run("cp", "--sparse=always", self.start, path)
        with open(path, "r+b", buffering=0) as image:
            for step, kept in self.survivors([step for step in self.steps[last:moment] if step.length]):
                self.apply(step, image, kept)

    def survivors(self, steps):
        """What the disk had written of its cache: all but one write, or any share of the blocks."""
        if self.generator.random() < 0.6:
            lost = self.generator.randrange(len(steps)) if steps else None
            return [(step, lambda: True) for number, step in enumerate(steps) if number != lost]
        share = self.generator.choice((0.1, 0.5, 0.9))
        return [(step, lambda: self.generator.random() < share) for step in steps]

    def apply(self, step, image, kept=lambda: True):
        data = os.pread(self.record.fileno(), step.length, step.start)
        for offset in range(0, step.length, BLOCK_BYTES):
            if kept():
                os.pwrite(image.fileno(), data[offset:offset + BLOCK_BYTES], step.offset + offset)


class Rig:
    """A node on a disk that writes down what is done to it, with all its files in memory."""

    def __init__(self, binary, directory, durability, options):
        self.options = options
        self.memory, self.mounted = (os.path.join(directory, name) for name in ("memory", "disk"))
        for path in (self.memory, self.mounted):
            os.makedirs(path, exist_ok=True)
        run("mount", "-t", "tmpfs", "none", self.memory)
        self.start, self.image, self.cut, self.record, self.device = (
            os.path.join(self.memory, name) for name in ("start", "image", "cut", "record", "device"))
        with open(self.image, "wb") as file:
            file.truncate(IMAGE_BYTES)
        run("mkfs.ext4", "-q", "-F", self.image)
        run("cp", "--sparse=always", self.image, self.start)
        open(self.device, "w").close()
        self.count = mmap.mmap(-1, 8)
        settings = ["Durability=" + durability, "MinFree=0"]
        self.node = Node(binary, directory, 1, 1, settings, os.path.join(self.mounted, "data"))

    def run(self, load):
        server = os.fork()
        if server == 0:
            try:
                Server(self.device, RecordingDisk(self.image, self.record, self.count)).serve()
            finally:
                os._exit(0)
        while os.path.getsize(self.device) == 0:
            time.sleep(0.01)
        self.mount(self.device)
        self.node.start()
        self.node.await_service()
        load.run()
        self.node.kill()
        self.node.await_end()
        run("umount", self.mounted)
        # A process that scans the loop devices keeps this one open for a moment. The server ends when the device is gone.
        run("umount", "--lazy", self.device)
        os.waitpid(server, 0)

    def mount(self, image):
        run("mount", "-o", "loop,noatime," + self.options, image, self.mounted)


def main():
    binary, directory, count, durability, options, *packs = sys.argv[1:]
    seed = random.SystemRandom().randrange(1 << 30)
    print("seed %d" % seed, flush=True)
    rig = Rig(binary, directory, durability, options)
    load = PackingLoad(rig.node, rig.count, seed) if packs else Load("127.0.0.1", rig.count, seed)
    try:
        rig.run(load)
    except Failed as error:
        sys.exit("a PUT failed: %s" % error)
    cuts = Cuts(rig.start, rig.record, random.Random(seed))
    # Every key has been acknowledged once.
    first = max(min(step for step, name, _ in load.acknowledged if name == key) for key in KEYS)
    troubles, unmountable = [], 0
    for moment in cuts.moments(first, int(count)):
        cuts.make(moment, rig.cut)
        try:
            rig.mount(rig.cut)
        except subprocess.CalledProcessError:
            unmountable += 1
            continue
        known = load.known(moment)
        for key in KEYS:
            trouble = load.trouble(rig.node.data, key, known[key])
            if trouble:
                troubles.append("at step %d of %d %s %s, version %d was acknowledged" % (
                    moment, len(cuts.steps), key, trouble, known[key]))
        run("umount", rig.mounted)
    print("cuts=%s acknowledged=%d steps=%d flushes=%d unmountable=%d violations=%d" % (
        count, len(load.acknowledged), len(cuts.steps), len(cuts.flushes), unmountable, len(troubles)))
    if packs:
        print("packed=%d" % load.packed)
    print(*troubles[:10], sep="\n")
    sys.exit(LOST if troubles else 0)


main()
