#!/usr/bin/python3
"""Sends many DeleteObjects that lack their last byte: s3_unfinished.py HOST PORT COUNT COMMAND...

Runs the command while they are open, and ends with its status. Prints how many had which answer.
"""
import collections
import socket
import subprocess
import sys

DOCUMENT_BYTES = 4 << 20
HEAD = (
    "POST /bucket?delete HTTP/1.1\r\nHost: localhost\r\nx-amz-date: 20260101T000000Z\r\nExpect: 100-continue\r\n"
    f"Content-Length: {DOCUMENT_BYTES}\r\n\r\n"
)

host, port, count, *command = sys.argv[1:]
connections = [socket.create_connection((host, int(port)), timeout=120) for _ in range(int(count))]
statuses: collections.Counter[str] = collections.Counter()
for connection in connections:
    connection.sendall(HEAD.encode())
    status = connection.makefile("r").readline().split()[1]
    statuses[status] += 1
    if status == "100":
        connection.sendall(b" " * (DOCUMENT_BYTES - 1))
print(*(f"{status}:{times}" for status, times in sorted(statuses.items())), flush=True)
sys.exit(subprocess.run(command, check=False).returncode)
