"""A read-only S3 store with the oddities of real stores, which serves the buckets that text files describe.

usage: odd_store.py HOST PORT DIRECTORY

DIRECTORY/BUCKET describes a bucket, and is read for each request. DIRECTORY/BUCKET.SETTING is the answer to ?SETTING, such as ?policy.
Each request for an object adds a line to DIRECTORY/BUCKET.log: the method, the key, the version, and Range or If-Match if they were sent.

The first line of a bucket's file has these words, or none:

    versioned           it has versions
    page=N              a page of a listing has at most N entries
    marker=raw          NextKeyMarker is not URL-encoded, although the keys are (Ceph's gateway)
    marker=last         NextKeyMarker names the bucket's last key
    matches-current     If-Match is compared with the current version, whichever was asked for (SeaweedFS)

Each further line is a version, oldest first: its percent-encoded key, its bytes (`-` for a delete marker), and any of these words:

    times=N             the bytes are repeated N times
    class=NAME          its storage class
    NAME:VALUE          a further header
    refuse=STATUS:CODE  the error that its GET and HEAD get. As at AWS, HEAD succeeds for an archived version
    stall, hang-up      its GET gets no answer, or the connection is closed
    cut                 the first GET of its bytes breaks off in the middle
    no-ranges           a GET with Range is refused as an invalid argument
    listed-tag=TAG      its ETag in listings, which may be empty
    sent-tag=TAG        its ETag in answers, which may be empty
    gzip=HOW            it is stored compressed, and sent decompressed: `always`, or unless the request accepts gzip. In that case HOW says
                        whether the answer has a `length`, or comes in `chunks` with a weak ETag
    latest              the listing marks it as the latest, even if it is not
    stale               the plain listing shows it in place of the current version or the delete marker (SeaweedFS)
    twice               listings of versions have it twice (SeaweedFS)
    unlisted=WHERE      listings of versions lack it: `always`, or only those of the whole `bucket` (SeaweedFS)
"""

import contextlib
import gzip
import hashlib
import sys
from collections import Counter
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from email.utils import format_datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, quote, unquote
from xml.sax.saxutils import escape

DIRECTORY = Path(sys.argv[3])
FIRST_DAY = datetime(2026, 1, 1, tzinfo=UTC)
cut_already: set[str] = set()


def options(words: list[str]) -> dict[str, str]:
    return dict(word.partition("=")[::2] for word in words)


def element(name: str, content: object) -> str:
    return f"<{name}>{str(content).lower() if isinstance(content, bool) else content}</{name}>"


@dataclass
class Version:
    key: str
    number: int
    text: str
    options: dict[str, str]
    is_current: bool = False

    @property
    def id(self) -> str:
        return f"v{self.number}"

    @property
    def is_marker(self) -> bool:
        return self.text == "-"

    @property
    def time(self) -> datetime:
        return FIRST_DAY + timedelta(days=self.number)

    @property
    def plain_bytes(self) -> bytes:
        return self.text.encode() * int(self.options.get("times", 1))

    @property
    def stored_bytes(self) -> bytes:
        return gzip.compress(self.plain_bytes, mtime=0) if "gzip" in self.options else self.plain_bytes

    def tag(self, where: str) -> str:
        tag = self.options.get(f"{where}-tag", hashlib.md5(self.stored_bytes).hexdigest())
        return tag and f'"{tag}"'

    def entry(self, of_versions: bool) -> str:
        content = element("Key", quote(self.key)) + element("LastModified", f"{self.time:%FT%T}.000Z")
        if of_versions:
            content += element("VersionId", self.id) + element("IsLatest", self.is_current or "latest" in self.options)
        if self.is_marker:
            return element("DeleteMarker", content)
        content += element("ETag", self.tag("listed")) + element("Size", len(self.stored_bytes))
        return element("Version" if of_versions else "Contents", content + element("StorageClass", self.options.get("class", "STANDARD")))


class Bucket:
    def __init__(self, name: str) -> None:
        first, *lines = (DIRECTORY / name).read_text().splitlines()
        self.name, self.options = name, options(first.split())
        self.versions: list[Version] = []
        counts: Counter[str] = Counter()
        for key, text, *words in map(str.split, lines):
            counts[key] += 1
            self.versions.append(Version(unquote(key), counts[key], text, options(words)))
        for version in {version.key: version for version in self.versions}.values():
            version.is_current = True
        self.versions.sort(key=lambda version: (version.key, -version.number))

    def find(self, key: str, version_id: str | None = None) -> Version | None:
        found = (version for version in self.versions if version.key == key and version_id in (None, version.id))
        return next((version for version in found if version_id or version.is_current), None)

    def listing(self, query: dict[str, str]) -> str:
        of_versions, prefix = "versions" in query, query.get("prefix", "")
        found = [version for version in self.versions if version.key.startswith(prefix)]
        if of_versions:
            hidden = ["always"] if prefix else ["always", "bucket"]
            after = (query.get("key-marker", ""), -int(query.get("version-id-marker", "v0")[1:]))
            found = [version for version in found if version.options.get("unlisted") not in hidden]
            found = [version for version in found for _ in range(2 if "twice" in version.options else 1)]
        else:
            after = (bytes.fromhex(query.get("continuation-token", "")).decode() or query.get("start-after", ""), 0)
            shown = {version.key: version for version in found if version.is_current or "stale" in version.options}
            found = [version for version in shown.values() if not version.is_marker]
        found = [version for version in found if (version.key, -version.number) > after]
        page = found[: min(int(query.get("max-keys", 1000)), int(self.options.get("page", 1000)))]
        content = element("EncodingType", "url") + element("IsTruncated", len(page) < len(found))
        if len(page) < len(found):
            content += self.markers(page[-1]) if of_versions else element("NextContinuationToken", page[-1].key.encode().hex())
        content += "".join(version.entry(of_versions) for version in page)
        return element("ListVersionsResult" if of_versions else "ListBucketResult", content)

    def markers(self, last: Version) -> str:
        odd_markers = {"raw": escape(last.key), "last": quote(self.versions[-1].key)}
        marker = odd_markers.get(self.options.get("marker", ""), quote(last.key))
        return element("NextKeyMarker", marker) + element("NextVersionIdMarker", last.id)


class Store(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            super().handle()

    def do_HEAD(self) -> None:
        self.do_GET()

    def do_GET(self) -> None:
        path, _, text = self.path.partition("?")
        name, _, key = unquote(path[1:]).partition("/")
        query = dict(parse_qsl(text, keep_blank_values=True))
        if not (DIRECTORY / name).is_file():
            self.refuse(404, "NoSuchBucket")
        elif key:
            self.serve_object(Bucket(name), key, query)
        else:
            self.serve_bucket(Bucket(name), query)

    def serve_bucket(self, bucket: Bucket, query: dict[str, str]) -> None:
        setting = DIRECTORY / f"{bucket.name}.{next(iter(query), '')}"
        if "versions" in query or "list-type" in query:
            self.answer(200, bucket.listing(query).encode())
        elif "versioning" in query:
            status = element("Status", "Enabled") if "versioned" in bucket.options else ""
            self.answer(200, element("VersioningConfiguration", status).encode())
        elif setting.is_file():
            self.answer(200, setting.read_bytes())
        else:
            self.refuse(404, "NoSuchConfiguration")

    def serve_object(self, bucket: Bucket, key: str, query: dict[str, str]) -> None:
        version, current = bucket.find(key, query.get("versionId")), bucket.find(key)
        if version is None or current is None:
            return self.refuse(404, "NoSuchVersion" if "versionId" in query else "NoSuchKey")
        if version.is_marker:
            return self.refuse(405 if "versionId" in query else 404, "NoSuchKey", {"x-amz-delete-marker": "true"})
        if "tagging" in query:
            return self.answer(200, b"<Tagging><TagSet/></Tagging>")
        with (DIRECTORY / f"{bucket.name}.log").open("a") as log:
            print(self.command, quote(key), version.id, *[name for name in ["Range", "If-Match"] if name in self.headers], file=log)
        status, _, code = version.options.get("refuse", "").partition(":")
        if status and (self.command, code) != ("HEAD", "InvalidObjectState"):
            return self.refuse(int(status), code)
        if "stall" in version.options or "hang-up" in version.options:
            self.close_connection = True
            if "stall" in version.options:
                # This returns when the client gives up.
                self.rfile.read()
            return None
        if "no-ranges" in version.options and "Range" in self.headers:
            return self.refuse(400, "InvalidArgument")
        compared = current if "matches-current" in bucket.options else version
        if self.headers.get("If-Match") not in (None, compared.tag("sent")):
            return self.refuse(412, "PreconditionFailed")
        return self.send_version(bucket, version)

    def send_version(self, bucket: Bucket, version: Version) -> None:
        headers = {"ETag": version.tag("sent"), "Last-Modified": format_datetime(version.time, usegmt=True)}
        headers |= dict(word.split(":", 1) for word in version.options if ":" in word)
        if "versioned" in bucket.options:
            headers["x-amz-version-id"] = version.id
        status, body, how = 200, version.stored_bytes, version.options.get("gzip")
        if how == "always" or (how and "gzip" not in self.headers.get("Accept-Encoding", "")):
            if how == "chunks":
                headers |= {"Transfer-Encoding": "chunked", "ETag": f"W/{headers['ETag']}"}
            return self.answer(200, version.plain_bytes, headers)
        if how:
            headers["Content-Encoding"] = "gzip"
        if "Range" in self.headers:
            start = int(self.headers["Range"].removeprefix("bytes=").partition("-")[0])
            headers["Content-Range"] = f"bytes {start}-{len(body) - 1}/{len(body)}"
            status, body = 206, body[start:]
        name = f"{bucket.name}/{version.key}/{version.id}"
        if "cut" in version.options and self.command == "GET" and name not in cut_already:
            cut_already.add(name)
            self.close_connection = True
            headers["Content-Length"], body = str(len(body)), body[: len(body) // 2]
        return self.answer(status, body, headers)

    def refuse(self, status: int, code: str, headers: dict[str, str] | None = None) -> None:
        self.answer(status, element("Error", element("Code", code)).encode(), headers)

    def answer(self, status: int, body: bytes, headers: dict[str, str] | None = None) -> None:
        headers = headers or {}
        if "Transfer-Encoding" in headers:
            body = b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body)
        else:
            headers.setdefault("Content-Length", str(len(body)))
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)


# The default of 5 would make some of an import's connections wait for a second attempt.
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Store).serve_forever()
