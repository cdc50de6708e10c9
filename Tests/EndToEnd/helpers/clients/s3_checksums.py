#!/usr/bin/python3
"""Checksums and conditional deletions of S3: s3_checksums.py CASE HOST:PORT... Requests go to the hosts in turn."""
import base64
import hashlib
import hmac
import http.client
import itertools
import os
import random
import subprocess
import sys
import zlib
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from urllib.parse import quote, urlsplit
from xml.etree import ElementTree

Headers = Sequence[tuple[str, str]]
BUCKET = sys.argv[1].replace("_", "-")
HOSTS = itertools.cycle(sys.argv[2:])
NEW = ["MD5", "SHA512", "XXHASH64", "XXHASH3", "XXHASH128"]
ALGORITHMS = ["CRC32", "SHA1", "SHA256", *NEW]
# More than is sent along with a vote.
VALUE = random.Random(1).randbytes(200_000)
PARTS = [os.urandom(5 << 20), VALUE]
WITH_CHECKSUM = [("x-amz-checksum-mode", "ENABLED")]


@dataclass
class Answer:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    def texts(self, path: str) -> list[str]:
        """Those of the elements at a path such as Error/Code."""
        steps = "/".join(f"{{*}}{name}" for name in path.split("/"))
        return [element.text or "" for element in ElementTree.fromstring(self.body).iterfind(steps)]

    @property
    def outcome(self) -> str:
        """The code of the error, or 'done'."""
        if b"<Error><Code>" in self.body[:100]:
            return self.texts("Code")[0]
        return "done" if self.status < 300 else str(self.status)

    def must(self, outcome: str = "done") -> "Answer":
        assert self.outcome == outcome, f"expected {outcome}, got {self.status} {self.body[:400]!r}"
        return self

    @property
    def checksums(self) -> dict[str, str]:
        prefix = "x-amz-checksum-"
        return {name[len(prefix):].upper(): text for name, text in self.headers.items() if name.startswith(prefix)}


def ask(method: str, path: str, body: bytes = b"", headers: Headers = (), host: str = "") -> Answer:
    """Sends a request without a signature. The path is in the bucket, unless it begins with a slash."""
    connection = http.client.HTTPConnection(host or next(HOSTS), timeout=60)
    connection.putrequest(method, path if path.startswith("/") else f"/{BUCKET}/{path}")
    for name, text in [("amz-sdk-request", "attempt=1"), ("Content-Length", str(len(body))), *headers]:
        connection.putheader(name, text)
    connection.endheaders(body)
    response = connection.getresponse()
    answer = Answer(response.status, response.headers, response.read())
    connection.close()
    return answer


def digest(algorithm: str, data: bytes) -> bytes:
    if algorithm == "CRC32":
        return zlib.crc32(data).to_bytes(4, "big")
    if algorithm.startswith("XXHASH"):
        option = {"XXHASH64": "-H1", "XXHASH128": "-H2", "XXHASH3": "-H3"}[algorithm]
        line = subprocess.run(["xxhsum", "--tag", option], input=data, capture_output=True, check=True).stdout
        return bytes.fromhex(line.split()[-1].decode())
    return hashlib.new(algorithm, data).digest()


def checksum(algorithm: str, data: bytes) -> str:
    return base64.b64encode(digest(algorithm, data)).decode()


def composite(algorithm: str, parts: Sequence[bytes]) -> str:
    return f"{checksum(algorithm, b''.join(digest(algorithm, part) for part in parts))}-{len(parts)}"


def header(algorithm: str, text: str) -> tuple[str, str]:
    return f"x-amz-checksum-{algorithm.lower()}", text


def stated(algorithm: str, data: bytes) -> tuple[str, str]:
    return header(algorithm, checksum(algorithm, data))


def put_with_trailer(path: str, data: bytes, trailer: tuple[str, str], headers: Headers = ()) -> Answer:
    body = b"%x\r\n%s\r\n0\r\n%s\r\n\r\n" % (len(data), data, ":".join(trailer).encode())
    framing = [("x-amz-content-sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER"), ("x-amz-trailer", trailer[0])]
    return ask("PUT", path, body, [*framing, ("x-amz-decoded-content-length", str(len(data))), *headers])


def post(fields: Headers, headers: Headers = ()) -> Answer:
    parts = [f'--b\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{text}\r\n' for name, text in fields]
    body = "".join([*parts, "--b--\r\n"]).encode()
    return ask("POST", f"/{BUCKET}", body, [("Content-Type", "multipart/form-data; boundary=b"), *headers])


def has_checksum(key: str, algorithm: str, text: str, kind: str = "FULL_OBJECT") -> None:
    found = ask("HEAD", key, headers=WITH_CHECKSUM).must().checksums
    assert found == {algorithm: text, "TYPE": kind}, (key, algorithm, found)
    attributes = ask("GET", f"{key}?attributes", headers=[("x-amz-object-attributes", "Checksum")]).must()
    assert attributes.texts(f"Checksum/Checksum{algorithm}") == [text], attributes


class Upload:
    def __init__(self, key: str, headers: Headers = ()) -> None:
        self.path = f"{key}?uploadId={ask('POST', f'{key}?uploads', headers=headers).must().texts('UploadId')[0]}"

    def part(self, number: int) -> str:
        return f"{self.path}&partNumber={number}"

    def complete(self, parts: Sequence[bytes], sums: Headers = (), headers: Headers = ()) -> Answer:
        """`sums` are the algorithms and checksums of the first parts."""
        elements = [f"<Checksum{name}>{text}</Checksum{name}>" for name, text in sums] + [""] * len(parts)
        listed = "".join(
            f"<Part><PartNumber>{index + 1}</PartNumber><ETag>{digest('MD5', part).hex()}</ETag>{elements[index]}</Part>"
            for index, part in enumerate(parts)
        )
        return ask("POST", self.path, f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode(), headers)


def deletion(*objects: str) -> bytes:
    return f"<Delete>{''.join(f'<Object>{each}</Object>' for each in objects)}</Delete>".encode()


def objects() -> None:
    for algorithm in ALGORITHMS:
        right, wrong = stated(algorithm, VALUE), stated(algorithm, b"other")
        ask("PUT", "never", VALUE, [wrong]).must("BadDigest")
        put_with_trailer("never", VALUE, wrong).must("BadDigest")
        post([("key", "never"), wrong, ("file", "text")]).must("BadDigest")
        assert ask("PUT", "header", VALUE, [right]).must().checksums[algorithm] == right[1]
        assert put_with_trailer("trailer", VALUE, right).must().checksums[algorithm] == right[1]
        assert algorithm in post([("key", "form"), stated(algorithm, b"text"), ("file", "text")]).must().checksums
        ask("PUT", "copy", headers=[("x-amz-copy-source", f"{BUCKET}/header")]).must()
        ask("PUT", "header?tagging", b"<Tagging><TagSet/></Tagging>").must()
        for key in "header", "trailer", "copy":
            has_checksum(key, algorithm, right[1])
        document = deletion("<Key>header</Key>")
        ask("POST", "?delete", document, [wrong]).must("BadDigest")
        ask("PUT", "header?tagging", b"<Tagging><TagSet/></Tagging>", [wrong]).must("BadDigest")
        ask("POST", "?delete", document, [stated(algorithm, document)]).must()
    ask("GET", "never").must("NoSuchKey")
    # An MD5 that is only the ETag is no checksum.
    assert not ask("PUT", "plain", VALUE, [("Content-MD5", checksum("MD5", VALUE))]).must().checksums
    for algorithm in NEW:
        ask("PUT", "copy", headers=[("x-amz-copy-source", f"{BUCKET}/plain"), header("algorithm", algorithm)]).must()
        has_checksum("copy", algorithm, checksum(algorithm, VALUE))


def other_places() -> None:
    right, wrong, unknown = stated("CRC32", b"text"), stated("CRC32", b"other"), header("blake3", "AAAA")
    wrong_md5 = ("Content-MD5", checksum("MD5", b"other"))
    ask("PUT", "source", b"text").must()
    source = ("x-amz-copy-source", f"{BUCKET}/source")
    upload, begun_wrong = Upload("never"), Upload("never", [wrong_md5])
    ask("PUT", begun_wrong.part(1), b"text").must()
    refusals = {
        "unknown algorithm": (ask("PUT", "never", b"text", [unknown]), "InvalidRequest"),
        "unknown for a document": (ask("POST", "?delete", deletion("<Key>k</Key>"), [unknown]), "InvalidRequest"),
        "unknown in a trailer": (put_with_trailer("never", b"text", unknown), "InvalidRequest"),
        "unknown in a form": (post([("key", "never"), unknown, ("file", "text")]), "InvalidRequest"),
        "unknown in the query": (ask("PUT", "never?x-amz-checksum-blake3=AAAA", b"text"), "InvalidRequest"),
        "header twice": (ask("PUT", "never", b"text", [right, wrong]), "InvalidRequest"),
        "trailer beside a header": (put_with_trailer("never", b"text", wrong, [right]), "BadDigest"),
        "trailer of another": (put_with_trailer("never", b"text", stated("SHA1", b""), [right]), "InvalidRequest"),
        "trailer without chunks": (ask("PUT", "never", b"text", [("x-amz-trailer", wrong[0])]), "InvalidRequest"),
        "trailer of HTTP": (ask("PUT", "never", b"text", [("Trailer", wrong[0])]), "InvalidRequest"),
        "Content-Digest": (ask("PUT", "never", b"text", [("Content-Digest", f"crc32=:{wrong[1]}:")]), "BadDigest"),
        "query": (ask("PUT", f"never?X-Amz-Checksum-Crc32={quote(wrong[1])}", b"text"), "BadDigest"),
        "MD5 in the query": (ask("PUT", f"never?Content-MD5={quote(wrong_md5[1])}", b"text"), "BadDigest"),
        "header of a form": (post([("key", "never"), ("file", "text")], [wrong]), "NotImplemented"),
        "after the file": (post([("key", "never"), ("file", "text"), wrong]), "InvalidArgument"),
        "copy": (ask("PUT", "never", headers=[source, wrong]), "BadDigest"),
        "copy of a part": (ask("PUT", upload.part(1), headers=[source, wrong]), "BadDigest"),
        "start of an upload": (begun_wrong.complete([b"text"]), "BadDigest"),
        "missing document": (ask("PUT", "source?acl", headers=[("x-amz-acl", "private"), wrong_md5]), "BadDigest"),
    }
    missed = {name: answer.outcome for name, (answer, code) in refusals.items() if answer.outcome != code}
    assert not missed, missed
    ask("GET", "never").must("NoSuchKey")
    ask("PUT", "copy", headers=[source, right]).must()
    ask("PUT", "copy", headers=[source, ("Content-MD5", checksum("MD5", b""))]).must()
    begun_right = Upload("parts", [("Content-MD5", checksum("MD5", b"text"))])
    ask("PUT", begun_right.part(1), b"text").must()
    begun_right.complete([b"text"]).must()


def presigned() -> None:
    import boto3
    from botocore.awsrequest import AWSRequest
    from botocore.config import Config

    def put(version: str, data: bytes, signed: bytes) -> Answer:
        def move_to_query(request: AWSRequest, **_: object) -> None:
            """As the library for JavaScript does. Version 2 does it by itself."""
            for name in ("x-amz-checksum-sha256", "x-amz-meta-checksum") if version == "s3v4" else ():
                request.params[name] = request.headers[name]
                del request.headers[name]

        host = next(HOSTS)
        client = boto3.client("s3", endpoint_url=f"http://{host}", config=Config(signature_version=version))
        client.meta.events.register("before-sign.s3", move_to_query)
        wanted = {"ChecksumSHA256": checksum("SHA256", signed), "Metadata": {"checksum": "mine"}}
        url = urlsplit(client.generate_presigned_url("put_object", {"Bucket": BUCKET, "Key": version, **wanted}))
        return ask("PUT", f"{url.path}?{url.query}", data, host=host)

    for version in "s3", "s3v4":
        put(version, b"other", VALUE).must("BadDigest")
        put(version, VALUE, VALUE).must()
        has_checksum(version, "SHA256", checksum("SHA256", VALUE))
        assert ask("HEAD", version).headers["x-amz-meta-checksum"] == "mine"
        # Libraries sign the checksum of no bytes if they have no body yet.
        put(version, VALUE, b"").must()


def uploads() -> None:
    for algorithm in NEW:
        ask("POST", "k?uploads", headers=[header("algorithm", algorithm), header("type", "FULL_OBJECT")]).must("InvalidRequest")
        upload, sums = Upload("k", [header("algorithm", algorithm)]), [(algorithm, checksum(algorithm, part)) for part in PARTS]
        ask("PUT", upload.part(2), VALUE, [stated("CRC32", VALUE)]).must("InvalidRequest")
        ask("PUT", upload.part(1), PARTS[0], [header(*sums[0])]).must()
        assert ask("PUT", upload.part(2), VALUE).must().checksums[algorithm] == sums[1][1]
        assert ask("GET", upload.path).texts(f"Part/Checksum{algorithm}") == [text for _, text in sums]
        right, wrong = header(algorithm, composite(algorithm, PARTS)), header(algorithm, composite(algorithm, PARTS[::-1]))
        upload.complete(PARTS, sums[::-1]).must("InvalidPart")
        upload.complete(PARTS, [("BLAKE3", sums[0][1])]).must("InvalidRequest")
        upload.complete(PARTS, [("CRC32", sums[0][1])]).must("InvalidPart")
        upload.complete(PARTS, sums, [wrong]).must("BadDigest")
        upload.complete(PARTS, sums, [header("CRC32", right[1])]).must("InvalidRequest")
        upload.complete(PARTS, sums, [header("type", "FULL_OBJECT")]).must("BadDigest")
        for _ in "first", "repeated":
            assert upload.complete(PARTS, sums, [right]).must().texts(f"Checksum{algorithm}") == [right[1]]
        upload.complete(PARTS, sums, [wrong]).must("BadDigest")
        upload.complete(PARTS, sums[::-1]).must("InvalidPart")
        has_checksum("k", algorithm, right[1], "COMPOSITE")
        assert ask("GET", "k?partNumber=2", headers=WITH_CHECKSUM).checksums[algorithm] == sums[1][1]


def uploads_without_algorithm() -> None:
    whole = b"".join(PARTS)
    for algorithm, kind, text, wrong in [
        ("CRC32", "FULL_OBJECT", checksum("CRC32", whole), checksum("CRC32", VALUE)),
        ("MD5", "FULL_OBJECT", checksum("MD5", whole), checksum("MD5", VALUE)),
        ("XXHASH3", "COMPOSITE", composite("XXHASH3", PARTS), composite("XXHASH3", PARTS[::-1])),
        ("CRC32", "COMPOSITE", composite("CRC32", PARTS), composite("CRC32", PARTS[::-1])),
    ]:
        upload, sums = Upload("k"), [("CRC32", checksum("CRC32", part)) for part in PARTS]
        # The second part comes without the checksum that the list has for it.
        ask("PUT", upload.part(1), PARTS[0], [header(*sums[0])]).must()
        ask("PUT", upload.part(2), PARTS[1]).must()
        upload.complete(PARTS, sums, [header(algorithm, wrong)]).must("BadDigest")
        upload.complete(PARTS, [sums[1], sums[1]]).must("InvalidPart")
        upload.complete(PARTS, [sums[0], sums[0]]).must("InvalidPart")
        sent = text.removesuffix("-2") if algorithm == "CRC32" else text
        for _ in "first", "repeated":
            upload.complete(PARTS, sums, [header(algorithm, sent)]).must()
        has_checksum("k", algorithm, text, kind)
        assert ask("GET", "k").body == whole


def deletions() -> None:
    tags = {key: ask("PUT", key, key.encode()).must().headers["ETag"] for key in ("a", "b", "c", "d", "e")}
    upload = Upload("parts")
    ask("PUT", upload.part(1), VALUE).must()
    tags["parts"] = upload.complete([VALUE]).must().texts("ETag")[0]
    stated_tags = {**tags, "b": tags["a"], "c": tags["c"].strip('"'), "d": "*", "e": "", "absent": "*"}
    answer = ask("POST", "?delete", deletion(*(f"<Key>{key}</Key><ETag>{tag}</ETag>" for key, tag in stated_tags.items())))
    assert answer.texts("Deleted/Key") == ["a", "c", "d", "parts"], answer
    assert answer.texts("Error/Code") == ["PreconditionFailed", "PreconditionFailed", "NoSuchKey"], answer
    assert ask("GET", "?list-type=2").texts("Contents/Key") == ["b", "e"]

    odd = ["a\x01b", "c\ufffe", "d\uffff", "e\r\n\t<&]]>", "f\x7f"]
    for key in odd:
        ask("PUT", quote(key), b"text").must()
    written = ["".join(f"&#{ord(character)};" for character in key) for key in odd] + ["\x02\uffff"]
    answer = ask("POST", "?delete", deletion(*(f"<Key>{key}</Key>" for key in written), "<Key>&#3;</Key><ETag>*</ETag>"))
    assert answer.texts("Deleted/Key") == ["a\ufffdb", "c\ufffd", "d\ufffd", *odd[3:], "\ufffd\ufffd"], answer
    assert answer.texts("Error/Key") == ["\ufffd"], answer
    assert ask("GET", "?list-type=2").texts("Contents/Key") == ["b", "e"]
    upload = Upload(quote(odd[0]))
    ask("PUT", upload.part(1), b"text").must()
    assert upload.complete([b"text"]).must().texts("Key") == ["a\ufffdb"]


def deletions_beside_a_writer() -> None:
    """Whichever comes first, the new object stays: it has the same bytes, but the ETag of an upload."""
    with ThreadPoolExecutor() as pool:
        for _ in range(20):
            tag, upload = ask("PUT", "k", b"text").must().headers["ETag"], Upload("k")
            ask("PUT", upload.part(1), b"text").must()
            completion = pool.submit(upload.complete, [b"text"])
            answer = ask("POST", "?delete", deletion(f"<Key>k</Key><ETag>{tag}</ETag>")).must()
            assert answer.texts("Error/Code") in ([], ["PreconditionFailed"]), answer
            completion.result().must()
            assert ask("HEAD", "k").must().headers["ETag"].endswith('-1"')


def forms() -> None:
    policy = r"""{"expiration": "2999-01-01T00:00:00.123456+00:00", "conditions": [
        {"bucket": "forms"}, ["eq", "$key", "\$5"], {"x-amz-meta-tag": "a,b"}, ["content-length-range", 0.0, 1e1],
        ["starts-with", "$success_action_redirect", ""],
    ]}"""
    encoded = base64.b64encode(policy.encode())
    signature = base64.b64encode(hmac.digest(os.environ["AWS_SECRET_ACCESS_KEY"].encode(), encoded, "sha1"))
    fields = [("policy", encoded.decode()), ("AWSAccessKeyId", "main"), ("signature", signature.decode()), ("key", "$5")]
    fields += [("x-amz-meta-tag", "a"), ("x-amz-meta-tag", "b"), ("success_action_redirect", "HTTPS://app.test/é#/done")]
    post([*fields, ("file", "eleven bytes")]).must("EntityTooLarge")
    location = post([*fields, ("file", "text")]).must("303").headers["Location"]
    assert location == f"HTTPS://app.test/%C3%A9?bucket=forms&key=%245&etag=%22{digest('MD5', b'text').hex()}%22#/done"


def attributes() -> None:
    upload = Upload("k", [header("algorithm", "CRC32")])
    for number, part in enumerate(PARTS, 1):
        ask("PUT", upload.part(number), part).must()
    tag = upload.complete(PARTS).must().texts("ETag")[0]
    every = ("x-amz-object-attributes", "ETag,Checksum,ObjectParts,StorageClass,ObjectSize")
    answer = ask("GET", "k?attributes", headers=[every, ("x-amz-max-parts", "1"), ("If-Match", tag)]).must()
    leaves = [(each.tag.partition("}")[2], each.text) for each in ElementTree.fromstring(answer.body).iter() if not len(each)]
    assert leaves == [
        ("ETag", tag.strip('"')), ("ChecksumCRC32", composite("CRC32", PARTS)), ("ChecksumType", "COMPOSITE"),
        ("PartsCount", "2"), ("PartNumberMarker", "0"), ("NextPartNumberMarker", "1"), ("MaxParts", "1"),
        ("IsTruncated", "true"), ("PartNumber", "1"), ("Size", str(len(PARTS[0]))),
        ("ChecksumCRC32", checksum("CRC32", PARTS[0])), ("StorageClass", "STANDARD"), ("ObjectSize", str(sum(map(len, PARTS)))),
    ], leaves
    modified, long_ago = answer.headers["Last-Modified"], "Sat, 01 Jan 2000 00:00:00 GMT"
    for conditions, outcome in [
        ([("If-Match", '"other"')], "PreconditionFailed"),
        ([("If-Unmodified-Since", long_ago)], "PreconditionFailed"),
        ([("If-Match", tag), ("If-Unmodified-Since", long_ago)], "done"),
        ([("If-Modified-Since", modified)], "304"),
        ([("If-None-Match", tag), ("If-Modified-Since", long_ago)], "304"),
    ]:
        ask("GET", "k?attributes", headers=[every, *conditions]).must(outcome)


CASES: list[Callable[[], None]] = [
    objects, other_places, presigned, uploads, uploads_without_algorithm, deletions, deletions_beside_a_writer, forms, attributes,
]

if __name__ == "__main__":
    ask("PUT", f"/{BUCKET}").must()
    {case.__name__: case for case in CASES}[sys.argv[1]]()
