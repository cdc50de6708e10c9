#!/usr/bin/python3
"""Packed files against zstd itself, both ways: seekable.py KVCTL CLUSTER-DIRECTORY COPIES SEED

It knows the format from docs/internals/formats.md alone. Values of many lengths and kinds go through node 1, which must be running with
the others. What kvctl packs, zstd must read, whole and frame by frame; what zstd packs, the nodes must serve.
"""
import glob
import os
import random
import struct
import subprocess
import sys
import time
import urllib.request

FRAME_BYTES = 1 << 20


def run(*command: str, given: bytes = b"") -> bytes:
    return subprocess.run(command, input=given, stdout=subprocess.PIPE, check=True).stdout


def ask(method: str, key: str, body: bytes | None = None, **fields: str) -> bytes:
    if token := os.environ.get("KVNODE_TOKEN"):
        fields["Authorization"] = "Bearer " + token
    request = urllib.request.Request("http://127.0.0.1:7776/" + key, body, fields, method=method)
    with urllib.request.urlopen(request, timeout=100) as answer:
        return answer.read()


def make_value(generator: random.Random) -> bytes:
    """Often at the edge of a frame, and with whole frames that cannot be compressed."""
    length = generator.choice((generator.randrange(20_000, 5 << 20), generator.randint(1, 4) * FRAME_BYTES + generator.randint(-1, 1)))
    thirds = [generator.randbytes(length // 3), generator.randbytes(length // 6).hex().encode(), bytes(length // 3 + 6)]
    generator.shuffle(thirds)
    return b"".join(thirds)[:length]


def contents(value: bytes) -> list[bytes]:
    return [value[start:start + FRAME_BYTES] for start in range(0, len(value), FRAME_BYTES)]


def assemble(value: bytes, frames: list[bytes]) -> bytes:
    sizes = [(48, 0)] + [(len(frame), len(content)) for frame, content in zip(frames, contents(value), strict=True)]
    table = b"".join(struct.pack("<II", *entry) for entry in sizes) + struct.pack("<IBI", len(sizes), 0, 0x8F92EAB1)
    rest = b"".join(frames) + struct.pack("<II", 0x184D2A5E, len(table)) + table
    checksum = bytes.fromhex(run("xxhsum", "-H2", given=value).split()[0].decode())
    return struct.pack("<II", 0x184D2A5B, 40) + b"kvnode\0\1" + struct.pack(">QQ", len(value), 48 + len(rest)) + checksum + rest


def frames_of(packed: bytes) -> list[bytes]:
    (count,) = struct.unpack("<I", packed[-9:-5])
    frames, start = [], 0
    for length, _ in struct.iter_unpack("<II", packed[-9 - 8 * count:-9]):
        frames.append(packed[start:start + length])
        start += length
    return frames[1:]


def check_served(key: str, value: bytes, generator: random.Random) -> None:
    assert ask("GET", key) == value, key
    for _ in range(6):
        first = generator.randrange(len(value))
        last = first + generator.choice((0, 1000, FRAME_BYTES))
        assert ask("GET", key, Range="bytes=%d-%d" % (first, last)) == value[first:last + 1], (key, first, last)


def await_copies(cluster: str, key: str, length: int, count: int) -> list[str]:
    deadline = time.monotonic() + 240
    while True:
        paths = [path for store in ("node?", "mnt/node?/disk?/kvnode") for path in glob.glob(f"{cluster}/{store}/values/*/{key}")]
        if [os.path.getsize(path) for path in paths] == [length] * count:
            return paths
        assert time.monotonic() < deadline, paths
        time.sleep(0.1)


def main() -> None:
    kvctl, cluster, copies, seed = sys.argv[1:]
    generator = random.Random(seed)
    values = {"seekable%d" % number: make_value(generator) for number in range(16)}
    for key, value in values.items():
        ask("PUT", key, value)
    paths = {key: await_copies(cluster, key, len(value), int(copies)) for key, value in values.items()}
    for configuration in glob.glob(cluster + "/node?.conf"):
        run(kvctl, "compress", "--older-than", "0", "--config", configuration)
    for key, value in values.items():
        path = paths[key][0]
        packed = run("cat", path)
        assert run("zstdcat", path) == value, key
        assert [run("zstd", "-d", given=frame) for frame in frames_of(packed)] == contents(value), key
        assert packed == assemble(value, frames_of(packed)), key
        check_served(key, value, generator)
        options = ("-%d" % generator.randint(1, 6), generator.choice(("--check", "--no-check")))
        packed = assemble(value, [run("zstd", *options, given=content) for content in contents(value)])
        for path in paths[key]:
            with open(path + "~", "wb") as file:
                file.write(packed)
            for name in os.listxattr(path):
                os.setxattr(path + "~", name, os.getxattr(path, name))
            os.rename(path + "~", path)
        check_served(key, value, generator)


main()
