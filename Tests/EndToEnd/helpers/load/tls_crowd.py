#!/usr/bin/python3
"""Many encrypted connections that have nothing to say any more: tls_crowd.py HOST COUNT PID KEY

Opens COUNT connections to a node, each of which gets a value, and keeps them; PID is the node's. Prints how many there are
and how much memory the node has for each, in bytes.
"""
import concurrent.futures
import os
import re
import resource
import socket
import ssl
import sys

TIMEOUT_SECONDS = 600
THREADS = 8


def resident_bytes(pid):
    with open("/proc/%s/status" % pid) as status:
        return int(re.search(r"VmRSS:\s+(\d+) kB", status.read()).group(1)) << 10


def connect(host, context, request):
    """A descriptor of a connection that has had an answer. What encrypts it goes: only the node's side is looked at."""
    encrypted = context.wrap_socket(socket.create_connection((host, 7776), TIMEOUT_SECONDS))
    encrypted.sendall(request)
    answer = encrypted.recv(65536)
    if not answer.startswith(b"HTTP/1.1 200 "):
        raise ValueError(answer)
    return encrypted.detach()


def is_open(descriptor):
    with socket.socket(fileno=os.dup(descriptor)) as connection:
        connection.setblocking(False)
        try:
            # Tickets may lie there; an end would be nothing.
            return connection.recv(65536, socket.MSG_PEEK) != b""
        except BlockingIOError:
            return True


def main():
    host, count, pid, key = sys.argv[1], int(sys.argv[2]), sys.argv[3], sys.argv[4]
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    request = b"GET /%s HTTP/1.1\r\nHost: %s\r\n\r\n" % (key.encode(), host.encode())
    # What the first ones take is there once.
    kept = [connect(host, context, request) for _ in range(THREADS * 4)]
    before = resident_bytes(pid)
    with concurrent.futures.ThreadPoolExecutor(THREADS) as threads:
        kept += threads.map(lambda _: connect(host, context, request), range(count - len(kept)))
    each = (resident_bytes(pid) - before) // (count - THREADS * 4)
    print(sum(map(is_open, kept)), each)


main()
