#!/usr/bin/python3
"""A value with three copies is replaced a thousand times while twenty hosts with caches read it: replaced.py KVNODE DIRECTORY

Fails if a client gets an older version than was acknowledged or read before it asked, or bytes of two versions.
"""
import http.client
import json
import struct
import sys
import threading
import time

from cluster import PORT, Node

OWNERS, HOSTS, VERSIONS = 3, 23, 1000
# The smallest that a cache keeps.
VALUE_BYTES = 64 << 10


def content(version: int) -> bytes:
    return struct.pack(">Q", version) * (VALUE_BYTES // 8)


def ask(node: Node, method: str, path: str, body: bytes | None = None) -> bytes:
    connection = http.client.HTTPConnection(node.host, PORT, timeout=200)
    connection.request(method, path, body)
    answer = connection.getresponse()
    text = answer.read()
    connection.close()
    if answer.status >= 300:
        raise ValueError("%s through node%d: %d, %r" % (method, node.number, answer.status, text))
    return text


def start(binary: str, directory: str) -> list[Node]:
    settings = ["Cache=1M", "[Limits]", "ConnectTimeout=30s", "[Cluster]", "Replicas=3", "Placement=rendezvous"]
    nodes = [Node(binary, directory, number, OWNERS, settings) for number in range(1, HOSTS + 1)]
    for node in nodes:
        with open(node.path, "a") as file:
            file.writelines("node%d=%s weight=0\n" % (reader.number, reader.host) for reader in nodes[OWNERS:])
    # The owners need none of the others to begin.
    for group in (nodes[:OWNERS], nodes[OWNERS:]):
        for node in group:
            node.start()
        for node in group:
            node.await_service()
            while (status := json.loads(ask(node, "GET", "/?status"))).get("layout", 0) < 1 or "progress" in status:
                time.sleep(0.2)
    return nodes


class Race:
    def __init__(self) -> None:
        self.changed = threading.Condition()
        self.newest = self.reads = 0
        self.faults: list[str] = []
        # Readers without a limit would keep the writer from the processors.
        self.turns = threading.Semaphore(0)

    def read(self, node: Node) -> None:
        while self.turns.acquire() and self.newest < VERSIONS and not self.faults:
            oldest = version = self.newest
            try:
                value = ask(node, "GET", "/model")
                (version,) = struct.unpack_from(">Q", value)
                if version < oldest or value != content(version):
                    raise ValueError("node%d has served version %d after %d, or not whole" % (node.number, version, oldest))
            except (OSError, ValueError, http.client.HTTPException) as error:
                self.faults.append(repr(error))
            with self.changed:
                self.newest, self.reads = max(self.newest, version), self.reads + 1
                self.changed.notify()

    def write(self, owners: list[Node]) -> None:
        wanted = 0
        for version in range(1, VERSIONS + 1):
            with self.changed:
                # Now and then a version stays until the caches have it.
                count = 100 if version % 50 == 1 else 3
                self.turns.release(count)
                wanted += count
                # Some reads are still under way when the next version comes.
                self.changed.wait_for(lambda: self.reads >= wanted - 3 or self.faults)
            ask(owners[version % OWNERS], "PUT", "/model", content(version))
            with self.changed:
                self.newest = version
        self.turns.release(HOSTS)


def main() -> None:
    nodes, race = start(*sys.argv[1:]), Race()
    ask(nodes[0], "PUT", "/model", content(0))
    readers = [threading.Thread(target=race.read, args=(node,), daemon=True) for node in nodes[OWNERS:]]
    for reader in readers:
        reader.start()
    race.write(nodes[:OWNERS])
    for reader in readers:
        reader.join()
    hits = sum(json.loads(ask(node, "GET", "/?status")).get("cache_hits", 0) for node in nodes)
    print("reads=%d hits=%d faults=%d" % (race.reads, hits, len(race.faults)), *race.faults[:5], sep="\n")
    sys.exit(bool(race.faults))


main()
