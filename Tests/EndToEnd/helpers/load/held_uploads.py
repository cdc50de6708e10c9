#!/usr/bin/python3
"""Uploads that begin together and stay open: held_uploads.py COUNT ARRIVED LEAVE HOST...

Begins COUNT uploads of unknown length at each host, and creates the file ARRIVED when all have sent their first bytes. Ends
them together once the file LEAVE exists, and prints how many got each status.
"""
import asyncio
import sys
from collections import Counter
from pathlib import Path

PORT = 7776
PIECE = bytes(range(256)) * 256
TIMEOUT_SECONDS = 300

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def read_status(reader: asyncio.StreamReader) -> int:
    return int((await reader.readuntil(b"\r\n\r\n")).split()[1])


async def begin(host: str, number: int) -> Connection:
    reader, writer = await asyncio.open_connection(host, PORT)
    head = f"PUT /held-{host}-{number} HTTP/1.1\r\nHost: {host}\r\nTransfer-Encoding: chunked\r\nExpect: 100-continue\r\n\r\n"
    writer.write(head.encode())
    status = await read_status(reader)
    if status != 100:
        raise RuntimeError(f"{host} refuses upload {number}: {status} {await reader.read(300)!r}")
    # A small value would be buffered instead of being streamed to its owners.
    writer.write(b"%x\r\n%s\r\n" % (len(PIECE), PIECE) * 4)
    await writer.drain()
    return reader, writer


async def end(connection: Connection) -> int:
    reader, writer = connection
    writer.write(b"0\r\n\r\n")
    return await read_status(reader)


async def upload(count: int, arrived: Path, leave: Path, hosts: list[str]) -> None:
    connections = await asyncio.gather(*(begin(host, number) for number in range(count) for host in hosts))
    arrived.touch()
    while not leave.exists():
        await asyncio.sleep(0.05)
    statuses = Counter(await asyncio.gather(*map(end, connections)))
    for status, status_count in sorted(statuses.items()):
        print(status_count, status)


def main() -> None:
    count, arrived, leave, *hosts = sys.argv[1:]
    asyncio.run(asyncio.wait_for(upload(int(count), Path(arrived), Path(leave), hosts), TIMEOUT_SECONDS))


if __name__ == "__main__":
    main()
