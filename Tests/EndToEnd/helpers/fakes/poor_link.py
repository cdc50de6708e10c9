#!/usr/bin/python3
"""A link to a node that mistreats PUTs, and passes other requests on: poor_link.py ADDRESS UPSTREAM FAULT LOG

FAULT is one of:
  none    nothing is mistreated
  slow    the body of each PUT passes at 2 MiB/s
  crawl   like slow, but the first PATCH is slow too, and nothing after it
  mute    the first PUT reaches the node, but the client gets 503 in place of the final response, as if the outcome were unknown
  outage  the first PUT is cut in its body, and the next two connections are closed at once, as if the node were restarting

The link buffers up to 256 MiB that the node has not read yet, so the rate that a client measures does not depend on how busy the nodes are.

LOG is created once the link listens, and gets the method of each request that writes.
"""
import contextlib
import re
import socket
import sys
import threading
import time
from collections import deque
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

PORT = 7776
PIECE_BYTES = 1 << 16
BUFFERED_PIECES_MAX = 4096
SLOW_BYTES_PER_SECOND = 2 << 20
WRITING_REQUEST = re.compile(rb"(PUT|POST|PATCH|DELETE) /\S* HTTP/1\.1\r\n")
# kvctl and the page check their permission with a PUT whose condition never holds. Such a PUT is ignored.
PERMISSION_CHECK = b"\r\nif-match:"
UNKNOWN_OUTCOME = b"HTTP/1.1 503 Service Unavailable\r\nKvnode-Outcome: unknown\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"


class Link:
    """The state that all connections share."""

    def __init__(self, upstream: str, fault: str, log: Path) -> None:
        self.upstream, self.fault, self.log = upstream, fault, log
        self.refusals_left = 0

    def begin_request(self, method: str) -> str:
        """Logs a request, and returns the fault that applies to it."""
        with self.log.open("a", encoding="ascii") as file:
            print(method, file=file)
        fault = self.fault if method == "PUT" or (method, self.fault) == ("PATCH", "crawl") else "none"
        if fault in ("mute", "outage") or (method, fault) == ("PATCH", "crawl"):
            self.fault = "none"
        return fault


class Connection:
    """A client's connection, and the connection to the node that continues it."""

    def __init__(self, link: Link, client: socket.socket) -> None:
        self.link, self.client = link, client
        self.node = socket.create_connection((link.upstream, PORT))
        self.fault = "none"

    def serve(self) -> None:
        responses = threading.Thread(target=self.forward_responses, daemon=True)
        responses.start()
        with ThreadPoolExecutor(max_workers=1) as sender, contextlib.suppress(OSError):
            self.forward_requests(sender)
        with contextlib.suppress(OSError):
            self.node.shutdown(socket.SHUT_WR)
        responses.join()
        self.client.close()
        self.node.close()

    def forward_requests(self, sender: ThreadPoolExecutor) -> None:
        sends: deque[Future[None]] = deque()
        while data := self.client.recv(PIECE_BYTES):
            if request := WRITING_REQUEST.match(data):
                method = request[1].decode()
                is_ignored = method == "PUT" and PERMISSION_CHECK in data.lower()
                self.fault = "none" if is_ignored else self.link.begin_request(method)
            elif self.fault == "outage":
                self.link.refusals_left = 2
                self.client.shutdown(socket.SHUT_RDWR)
                return
            elif self.fault in ("slow", "crawl"):
                time.sleep(len(data) / SLOW_BYTES_PER_SECOND)
            sends.append(sender.submit(self.node.sendall, data))
            # result() waits while the buffer is full, and raises the error of a failed send.
            while sends and (sends[0].done() or len(sends) >= BUFFERED_PIECES_MAX):
                sends.popleft().result()

    def forward_responses(self) -> None:
        with contextlib.suppress(OSError):
            while data := self.node.recv(PIECE_BYTES):
                # Chromium would repeat the request by itself if the connection were only closed.
                if self.fault == "mute" and data.startswith(b"HTTP/1.1 2"):
                    self.client.sendall(UNKNOWN_OUTCOME)
                    break
                self.client.sendall(data)
            self.client.shutdown(socket.SHUT_RDWR)


def main() -> None:
    address, upstream, fault, log = sys.argv[1:]
    link = Link(upstream, fault, Path(log))
    with socket.create_server((address, PORT)) as server:
        if fault != "none":
            # A large buffer would hide the link's rate, and take long to drain.
            server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2 * PIECE_BYTES)
        link.log.write_text("", encoding="ascii")
        while True:
            client = server.accept()[0]
            if link.refusals_left > 0:
                link.refusals_left -= 1
                client.close()
            else:
                threading.Thread(target=Connection(link, client).serve, daemon=True).start()


main()
