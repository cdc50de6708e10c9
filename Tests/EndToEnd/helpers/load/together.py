#!/usr/bin/python3
"""Many clients read small values at the same moment while these are overwritten: together.py HOST ROUNDS KEY...

In each round every connection to the host asks for one of the keys before the first answer is read. A value's content is the
number of its version. No reader may see a version older than one acknowledged before the round or one it has already seen,
nor one that was not sent yet. Fails at the first reader that does; prints how many values were read.
"""
import http.client
import socket
import sys
import threading

PORT = 7776
CONNECTIONS = 64


class Writer(threading.Thread):
    """Overwrites the keys in turn until it is stopped."""

    def __init__(self, host, keys):
        super().__init__(daemon=True)
        self.connection = http.client.HTTPConnection(host, PORT, timeout=60)
        self.keys = keys
        self.begun = {key: 0 for key in keys}
        self.acknowledged = {key: 0 for key in keys}
        self.isStopped = False
        self.write(keys)

    def write(self, keys):
        for key in keys:
            self.begun[key] += 1
            self.connection.request("PUT", "/" + key, b"%d" % self.begun[key])
            response = self.connection.getresponse()
            response.read()
            if response.status not in (201, 204):
                sys.exit("PUT %s: %d" % (key, response.status))
            self.acknowledged[key] = self.begun[key]

    def run(self):
        while not self.isStopped:
            self.write(self.keys)


def receive(stream):
    status = stream.readline()
    length = 0
    while (line := stream.readline()) not in (b"\r\n", b""):
        if line.lower().startswith(b"content-length:"):
            length = int(line.split(b":")[1])
    content = stream.read(length)
    if b" 200 " not in status:
        sys.exit("%r: %r" % (status, content))
    return int(content)


def main():
    host, rounds, keys = sys.argv[1], int(sys.argv[2]), sys.argv[3:]
    writer = Writer(host, keys)
    connections = [socket.create_connection((host, PORT), 60) for _ in range(CONNECTIONS)]
    streams = [connection.makefile("rb") for connection in connections]
    seen = {key: 0 for key in keys}
    writer.start()
    for turn in range(rounds):
        least = {key: max(seen[key], writer.acknowledged[key]) for key in keys}
        asked = [keys[(index + turn) % len(keys)] for index in range(CONNECTIONS)]
        for connection, key in zip(connections, asked):
            connection.sendall(b"GET /%s HTTP/1.1\r\nHost: test\r\n\r\n" % key.encode())
        for stream, key in zip(streams, asked):
            version = receive(stream)
            if not least[key] <= version <= writer.begun[key]:
                sys.exit("%s: version %d, not %d to %d" % (key, version, least[key], writer.begun[key]))
            seen[key] = max(seen[key], version)
    writer.isStopped = True
    writer.join()
    print(rounds * CONNECTIONS)


main()
