"""A proxy in front of an S3 store, which does what the words in the file `faults` say.

usage: unreliable_store.py PORT STORE-PORT; both are on 127.0.0.5.

    throttle    every third request gets 503 SlowDown, or 429
    cut         an object's bytes break off after a megabyte
    hide=KEY    listings lack the key
    deny=KEY    its GET gets 403
    flip=KEY    its last byte is changed
    replace=KEY before its GET, the key gets another value, by a PUT without an access key
    policy=NAME the GET of that bucket's policy gets 500
    stop        listings say that more follows, and not where
    log         each request's target is written to standard error
"""

import itertools
import re
import sys
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

HOST = "127.0.0.5"
CUT_BYTES = 1 << 20
numbers = itertools.count()


class Proxy(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        faults = dict(word.partition("=")[::2] for word in Path("faults").read_text().split())
        number, key = next(numbers), self.path.partition("?")[0].split("/", 2)[-1]
        is_object = self.command == "GET" and self.path.partition("?")[0].count("/") > 1 and "tagging" not in self.path
        if "log" in faults:
            print(self.path, file=sys.stderr, flush=True)
        if "throttle" in faults and number % 3 == 0:
            return self.refuse(503 if number % 2 else 429, "SlowDown")
        if self.path.rstrip("=") == f"/{faults.get('policy')}?policy":
            return self.refuse(500, "InternalError")
        if is_object and faults.get("deny") == key:
            return self.refuse(403, "AccessDenied")
        if is_object and faults.get("replace") == key:
            writer = HTTPConnection(HOST, int(sys.argv[2]), timeout=60)
            writer.request("PUT", self.path, f"replaced {number}")
            writer.getresponse().read()
        status, headers, body = self.forward()
        if "max-keys" in self.path:
            body = self.changed_listing(body, faults)
        elif is_object and faults.get("flip") == key:
            body = body[:-1] + bytes([body[-1] ^ 1])
        if self.command == "GET":
            headers["content-length"] = str(len(body))
        self.close_connection = is_object and "cut" in faults and len(body) > CUT_BYTES
        return self.answer(status, headers, body[:CUT_BYTES] if self.close_connection else body)

    def do_HEAD(self) -> None:
        self.do_GET()

    def forward(self) -> tuple[int, dict[str, str], bytes]:
        store = HTTPConnection(HOST, int(sys.argv[2]), timeout=60)
        store.request(self.command, self.path, headers=dict(self.headers))
        answer = store.getresponse()
        headers = {name.lower(): value for name, value in answer.getheaders() if name.lower() != "transfer-encoding"}
        return answer.status, headers, answer.read()

    @staticmethod
    def changed_listing(body: bytes, faults: dict[str, str]) -> bytes:
        if "hide" in faults:
            body = re.sub(rb"<(Contents|Version|DeleteMarker)><Key>%s</Key>.*?</\1>" % re.escape(faults["hide"].encode()), b"", body)
        return body.replace(b"<IsTruncated>false", b"<IsTruncated>true") if "stop" in faults else body

    def refuse(self, status: int, code: str) -> None:
        body = f"<Error><Code>{code}</Code></Error>".encode()
        self.answer(status, {"content-length": str(len(body))}, body if self.command == "GET" else b"")

    def answer(self, status: int, headers: dict[str, str], body: bytes) -> None:
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer((HOST, int(sys.argv[1])), Proxy).serve_forever()
