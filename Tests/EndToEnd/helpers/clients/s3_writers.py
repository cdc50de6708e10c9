#!/usr/bin/python3
"""Two S3 clients write the same keys of a versioned bucket: s3_writers.py BUCKET, with the settings of `use_s3`.

Prints a line for each acknowledged version, until the file "stop" exists. Then all of them must be listed, and have their bytes.
A request may fail with 503 only if it has met the file "degraded".
"""
import hashlib
import itertools
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

from botocore.exceptions import ClientError
from s3_answers import BUCKET, MIB, connect

KEY_COUNT, WRITES_MAX = 11, 3000
PART_BYTES = 5 * MIB
SIZES = (100, 300_000, 2000, 70_000, 100, 300_000, PART_BYTES + 1)


class Version(NamedTuple):
    key: str
    identifier: str
    digest: bytes


def upload(s3: Any, key: str, body: bytes) -> str:
    target = {"Bucket": BUCKET, "Key": key}
    if len(body) <= PART_BYTES:
        return str(s3.put_object(**target, Body=body)["VersionId"])
    target["UploadId"] = s3.create_multipart_upload(**target)["UploadId"]
    parts = [
        {"PartNumber": number, "ETag": s3.upload_part(**target, PartNumber=number, Body=part)["ETag"]}
        for number, part in enumerate((body[:PART_BYTES], body[PART_BYTES:]), 1)
    ]
    return str(s3.complete_multipart_upload(**target, MultipartUpload={"Parts": parts})["VersionId"])


def write(s3: Any) -> list[Version]:
    versions = []
    for number, size in zip(range(WRITES_MAX), itertools.cycle(SIZES)):
        if os.path.exists("stop"):
            break
        key, body, was_degraded = f"key{number % KEY_COUNT}", os.urandom(size), os.path.exists("degraded")
        try:
            versions.append(Version(key, upload(s3, key, body), hashlib.sha256(body).digest()))
        except ClientError as error:
            print(key, error, file=sys.stderr)
            if error.response["ResponseMetadata"]["HTTPStatusCode"] != 503 or not (was_degraded or os.path.exists("degraded")):
                raise
        else:
            print(f"{key} {versions[-1].identifier}\n", end="", flush=True)
    return versions


def check(hosts: list[Any], versions: list[Version]) -> None:
    """One writer's versions of a key must be listed in the order of their writes, the latest first."""
    expected = sorted(((version.key, version.identifier) for version in reversed(versions)), key=lambda pair: pair[0])
    for s3 in hosts:
        pages = s3.get_paginator("list_object_versions").paginate(Bucket=BUCKET)
        listed = [(entry["Key"], entry["VersionId"]) for page in pages for entry in page["Versions"]]
        assert [pair for pair in listed if pair in expected] == expected, f"missing, or else out of order: {set(expected) - set(listed)}"
    for s3, version in zip(itertools.cycle(hosts), versions):
        body = s3.get_object(Bucket=BUCKET, Key=version.key, VersionId=version.identifier)["Body"].read()
        assert hashlib.sha256(body).digest() == version.digest, version


def main() -> None:
    hosts = [connect(endpoint=f"http://127.0.0.{number}:7776") for number in range(1, 5)]
    hosts[0].create_bucket(Bucket=BUCKET)
    hosts[0].put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    with ThreadPoolExecutor() as pool:
        histories = list(pool.map(write, hosts[:2]))
    for versions in histories:
        check(hosts, versions)


main()
