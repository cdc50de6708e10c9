"""Edits the history in the file `settings` of a stopped node, which must have no bucket policy.

usage: edit_history.py drop|garble FILE

    drop     removes the history, as releases before 0.15.0 did if they could not read it
    garble   replaces it with other bytes, in a later revision
"""

import subprocess
import sys
from pathlib import Path

HEADING = b"kvnode settings copy 1\n"
CHECKSUM_BYTES = 16
REVISION_OFFSET = len(b"kvnode settings 1\n")


def counted(content: bytes) -> bytes:
    return len(content).to_bytes(4) + content


def main() -> None:
    action, path = sys.argv[1], Path(sys.argv[2])
    body = path.read_bytes()[len(HEADING) + CHECKSUM_BYTES :]
    record_end = 4 + int.from_bytes(body[:4])
    only_history = (1).to_bytes(4) + counted(b"/history")
    record = bytearray(body[4 : body.index(only_history)])
    if action == "drop":
        record += (0).to_bytes(4)
    else:
        record += only_history + counted(b"garbled")
        record[REVISION_OFFSET + 7] += 1
    body = counted(bytes(record)) + body[record_end:]
    digits = subprocess.run(["xxhsum", "-H2"], input=body, capture_output=True, check=True).stdout.split()[0]
    path.write_bytes(HEADING + bytes.fromhex(digits.decode()) + body)


main()
