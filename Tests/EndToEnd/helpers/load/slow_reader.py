"""Clients over TLS that take their time: slow_reader.py HOST AUTHORITY KEY FILE COUNT

Each asks for more bytes of the value than the one before it, every third for all of them as nc would, and ends its own half.
None reads before all have asked, and then all do so in small pieces. The exit status is 0 if all of them got what FILE has, and
then an announced end.
"""

import socket
import ssl
import sys
import threading

STEP_BYTES = 7001
FIRST_BYTES = 40_000
PIECE_BYTES = 3000

host, authority, key, path, count = sys.argv[1:]
with open(path, "rb") as file:
    value = file.read()
context = ssl.create_default_context(cafile=authority)
# By default Python takes an end without TLS's close_notify for a clean one.
context.options &= ~ssl.OP_IGNORE_UNEXPECTED_EOF
all_have_asked = threading.Barrier(int(count))
problems = []


def ask(byte_count, ending):
    raw = socket.socket()
    # So that the node's kernel has to keep what is not read.
    raw.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    raw.settimeout(200)
    raw.connect((host, 7776))
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    session = context.wrap_bio(incoming, outgoing, server_hostname=host)
    while True:
        try:
            session.do_handshake()
            break
        except ssl.SSLWantReadError:
            raw.sendall(outgoing.read())
            incoming.write(raw.recv(65536))
    if ending == "classic":
        session.write(f"GET {key}\n".encode())
    else:
        session.write(f"GET /{key} HTTP/1.1\r\nHost: a\r\nRange: bytes=0-{byte_count - 1}\r\n{ending}\r\n".encode())
    raw.sendall(outgoing.read())
    raw.shutdown(socket.SHUT_WR)
    return raw, incoming, session


def read(raw, incoming, session):
    got = bytearray()
    while True:
        try:
            piece = session.read(65536)
            if not piece:
                return bytes(got)
            got += piece
        except ssl.SSLZeroReturnError:
            return bytes(got)
        except ssl.SSLWantReadError:
            data = raw.recv(PIECE_BYTES)
            if data:
                incoming.write(data)
            else:
                incoming.write_eof()


def run(byte_count, ending):
    try:
        connection = ask(byte_count, ending)
        all_have_asked.wait(200)
        got = read(*connection)
        expected = value
        if ending != "classic":
            got, expected = got.partition(b"\r\n\r\n")[2], value[:byte_count]
        if got != expected:
            raise ValueError(f"{len(got)} bytes are not the {len(expected)} that were asked for: {got[:100]}")
    except (OSError, ValueError, threading.BrokenBarrierError) as error:
        problems.append(f"{byte_count} bytes, {ending.strip() or 'kept alive'}: {error!r}")


threads = [
    threading.Thread(
        target=run, args=(FIRST_BYTES + STEP_BYTES * number, ("", "Connection: close\r\n", "classic")[number % 3])
    )
    for number in range(int(count))
]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
print("\n".join(problems))
sys.exit(bool(problems))
