#!/usr/bin/python3
"""Clients that complete uploads and copy objects, while others put, put conditionally and delete the same keys.

usage: completing.py HISTORY SECONDS SEED ADDRESS...

The bucket `bucket` must be there. HISTORY gets the lines that linearizable.py judges. All attempts to complete one upload are one
operation, so a value that is stored twice is a fault, as is a success for one that was never stored. Only after the key had no
value may an upload be stored again (docs/s3.md): each attempt that can meet that case is an operation of its own.
"""
import hashlib
import http.client
import random
import re
import sys
import threading
import time
from collections import Counter
from typing import NamedTuple, Optional

PORT = 7776
CLIENT_COUNT = 4
# Nothing deletes the first two.
KEYS = ["kept1", "kept2", "deleted"]
# So many that the bytes go to the owners by themselves.
VALUE_BYTES = 200_000
ATTEMPTS_MAX = 5
S3 = {"x-amz-content-sha256": "UNSIGNED-PAYLOAD"}


class Answer(NamedTuple):
    status: int
    body: bytes
    fields: http.client.HTTPMessage


def bytes_of(name: str) -> bytes:
    return (name.encode() + b" ").ljust(VALUE_BYTES, hashlib.md5(name.encode()).digest()[:1])


class Client:
    def __init__(self, number: int, seed: int, addresses: list[str]) -> None:
        self.number, self.addresses = number, addresses
        self.random = random.Random(seed * 100 + number)
        self.lines: list[str] = []
        self.counts: Counter[str] = Counter()
        self.serial = 0

    def ask(self, method: str, path: str, body: bytes = b"", fields: Optional[dict[str, str]] = None) -> Answer:
        """The status is 0 without an answer, and -1 if nothing was sent."""
        connection = http.client.HTTPConnection(self.random.choice(self.addresses), PORT, timeout=60)
        status = -1
        try:
            connection.connect()
            status = 0
            connection.request(method, "/bucket/" + path, body, fields or {})
            response = connection.getresponse()
            return Answer(response.status, response.read(), response.headers)
        except (OSError, http.client.HTTPException):
            return Answer(status, b"", http.client.HTTPMessage())
        finally:
            connection.close()

    def note(self, call: int, is_known: bool, key: str, words: str) -> None:
        self.lines.append(f"{call} {time.monotonic_ns() if is_known else '-'} {key} {words}")

    def note_write(self, call: int, answer: Answer, key: str, words: str) -> None:
        if answer.status != -1 and answer.fields.get("Kvnode-Outcome") != "none":
            self.note(call, answer.status in (200, 201, 204, 404) and b"<Error>" not in answer.body, key, words)

    def get(self, key: str) -> Optional[tuple[str, str]]:
        call, answer = time.monotonic_ns(), self.ask("GET", key)
        if answer.status not in (200, 404):
            return None
        name = answer.body.split(b" ")[0].decode(errors="replace") if answer.status == 200 else "-"
        self.note(call, True, key, "get " + (name if name == "-" or answer.body == bytes_of(name) else "torn"))
        return name, answer.fields.get("ETag", "")

    def put(self, key: str, name: str) -> None:
        self.note_write(time.monotonic_ns(), self.ask("PUT", key, bytes_of(name)), key, "put " + name)

    def swap(self, key: str, name: str) -> None:
        if not (present := self.get(key)):
            return
        condition = {"If-None-Match": "*"} if present[0] == "-" else {"If-Match": present[1]}
        call, answer = time.monotonic_ns(), self.ask("PUT", key, bytes_of(name), condition)
        outcome = {200: " done", 201: " done", 204: " done", 412: " refused"}.get(answer.status, "")
        if outcome:
            self.note(call, True, key, f"swap {present[0]} {name}{outcome}")
        else:
            self.note_write(call, answer, key, f"swap {present[0]} {name}")

    def copy(self, key: str, name: str) -> None:
        source = f"source{self.number}"
        if self.ask("PUT", f"{source}-{name}", bytes_of(name)).status in (200, 201, 204):
            call = time.monotonic_ns()
            answer = self.ask("PUT", key, fields={**S3, "x-amz-copy-source": f"bucket/{source}-{name}"})
            self.counts["copies"] += b"<CopyObjectResult" in answer.body
            self.note_write(call, answer._replace(status=500) if answer.status == 404 else answer, key, "put " + name)

    def multipart(self, key: str, name: str) -> None:
        if not (found := re.search(rb"<UploadId>(\w+)", self.ask("POST", key + "?uploads", fields=S3).body)):
            return
        path = f"{key}?uploadId={found[1].decode()}"
        if tag := self.ask("PUT", path + "&partNumber=1", bytes_of(name), S3).fields.get("ETag"):
            part = f"<Part><PartNumber>1</PartNumber><ETag>{tag}</ETag></Part>"
            document = f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>"
            self.complete(key, name, "POST", path, document.encode(), S3)

    def resumable(self, key: str, name: str) -> None:
        answer = self.ask("PUT", key, bytes_of(name), {"Upload-Complete": "?0", "Upload-Length": str(VALUE_BYTES)})
        if answer.status != 201:
            return
        path, offset = key + answer.fields["Location"], self.random.choice([None, 0, VALUE_BYTES])
        if offset is None:
            self.complete(key, name, "HEAD", path, b"", {"Upload-Draft-Interop-Version": "6"})
        else:
            fields = {"Upload-Offset": str(offset), "Upload-Complete": "?1"}
            self.complete(key, name, "PATCH", path, bytes_of(name)[offset:], fields)

    def complete(self, key: str, name: str, method: str, path: str, body: bytes, fields: dict[str, str]) -> None:
        """Repeats the request as libraries do, and now and then although it has succeeded."""
        call, is_done = time.monotonic_ns(), False
        for attempt in range(ATTEMPTS_MAX):
            begun, answer = time.monotonic_ns(), self.ask(method, path, body, fields)
            succeeded = answer.status in (200, 201, 204) and b"<Error>" not in answer.body
            if key == "deleted" and answer.status == 0 or key == "deleted" and answer.status >= 500:
                self.note(begun, False, key, "put " + name)
            if succeeded and not is_done:
                is_done = True
                self.note(call, True, key, "put " + name)
                self.counts[f"{method} completions"] += 1
                self.counts["completions by a repeat"] += attempt > 0
            if 400 <= answer.status < 500 or succeeded and (key == "deleted" or self.random.random() < 0.8):
                break
        if not is_done:
            self.counts["completions without success"] += 1
            self.note(call, False, key, "put " + name)

    def run(self, end: float) -> None:
        writes = [self.put, self.swap, self.copy, self.multipart, self.multipart, self.resumable, self.resumable]
        while time.monotonic() < end:
            key = self.random.choice(KEYS)
            self.serial += 1
            if self.number == 0:
                # An unbroken chain of swaps leaves no place for a write that was answered and not made.
                self.swap(KEYS[0], f"v0.{self.serial}")
                continue
            if key == "deleted" and self.random.random() < 0.2:
                self.note_write(time.monotonic_ns(), self.ask("DELETE", key), key, "delete")
            else:
                self.random.choice(writes)(key, f"v{self.number}.{self.serial}")
            self.get(key)


def main() -> None:
    path, seconds, seed, *addresses = sys.argv[1:]
    clients = [Client(number, int(seed), addresses) for number in range(CLIENT_COUNT)]
    for key in KEYS:
        clients[0].put(key, "first")
    end = time.monotonic() + float(seconds)
    threads = [threading.Thread(target=client.run, args=(end,)) for client in clients]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    with open(path, "w", encoding="utf-8") as history:
        history.writelines(line + "\n" for client in clients for line in client.lines)
    for name, count in sorted(sum((client.counts for client in clients), Counter[str]()).items()):
        print(f"{name}: {count}")


if __name__ == "__main__":
    main()
