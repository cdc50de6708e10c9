#!/usr/bin/python3
"""A link to a node that is cut again and again: cutter.py ADDRESS UPSTREAM BYTES LOG [CUTS]

Each connection is reset once it has brought so many bytes to the node. At every other cut the node is told nothing, as when a lid is
closed. LOG is made once it listens, and gets a line for each cut. After CUTS cuts, new connections lead nowhere; the node
notices each of those cuts.
"""
import itertools
import os
import socket
import struct
import sys
import threading

PORT = 7776
CUTS = itertools.count()
# The ends of connections that are kept open and silent.
SILENT: list[socket.socket] = []


def forward(source: socket.socket, sink: socket.socket, bytes_max: float) -> bool:
    """True if it was cut."""
    try:
        while bytes_max > 0:
            data = source.recv(int(min(1 << 20, bytes_max)))
            if not data:
                sink.shutdown(socket.SHUT_WR)
                return False
            sink.sendall(data)
            bytes_max -= len(data)
    except OSError:
        return False
    return True


def serve(client: socket.socket, upstream: str, bytes_max: int, log: str, cuts_max: int) -> None:
    node = socket.create_connection((upstream, PORT))
    answers = threading.Thread(target=forward, args=(node, client, float("inf")), daemon=True)
    answers.start()
    if not forward(client, node, bytes_max):
        answers.join()
        return
    with open(log, "a", encoding="ascii") as file:
        print("cut", file=file)
    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    client.close()
    if not cuts_max and next(CUTS) % 2:
        SILENT.append(node)
    else:
        node.shutdown(socket.SHUT_RDWR)


def main() -> None:
    address, upstream, bytes_max, log, *rest = sys.argv[1:]
    cuts_max = int(rest[0]) if rest else 0
    with socket.create_server((address, PORT)) as server:
        open(log, "w", encoding="ascii").close()
        while True:
            client = server.accept()[0]
            if 0 < cuts_max <= os.path.getsize(log) // len("cut\n"):
                SILENT.append(client)
            else:
                threading.Thread(target=serve, args=(client, upstream, int(bytes_max), log, cuts_max), daemon=True).start()


main()
