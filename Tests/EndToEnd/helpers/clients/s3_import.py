"""Fills another S3 store, and compares it with the cluster.

usage: s3_import.py SOURCE COMMAND BUCKET [ARGUMENT...]; the commands are the functions in COMMANDS.
"""

import json
import os
import random
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

PART_BYTES = 5 << 20
ODD_KEYS = ["a b+c", "%41 %", "q?x=1&y#z", "tab\tline\n", "ctl\x01", "é😀", "back\\slash", "dir/", "dir/x", "dir-x", "$(x);'\"<&>"]
HEADERS = ["ETag", "ContentLength", "ContentType", "ContentEncoding", "ContentDisposition", "ContentLanguage", "CacheControl", "Metadata"]
LOCKS = ["ObjectLockMode", "ObjectLockRetainUntilDate"]


def connect(url: str, key: str, secret: str, region: str) -> Any:
    config = Config(retries={"max_attempts": 10}, s3={"addressing_style": "path"})
    s3 = boto3.client("s3", endpoint_url=url, aws_access_key_id=key, aws_secret_access_key=secret, region_name=region, config=config)
    # After an empty body that was announced so, this boto3 misreads the next answer of MinIO and Garage.
    s3.meta.events.register("before-send.s3", lambda request, **_: request.headers.pop("Expect", None) and None)
    return s3


old = connect(sys.argv[1], os.environ["SOURCE_KEY"], os.environ["SOURCE_SECRET"], os.environ.get("SOURCE_REGION", "us-east-1"))
new = connect(os.environ["ENDPOINT"], "main", os.environ["AWS_SECRET_ACCESS_KEY"], "us-east-1")


def put_in_parts(bucket: str, key: str, sizes: list[int]) -> None:
    upload = {"Bucket": bucket, "Key": key, "UploadId": old.create_multipart_upload(Bucket=bucket, Key=key)["UploadId"]}
    parts = [
        {"PartNumber": number, "ETag": old.upload_part(**upload, PartNumber=number, Body=random.randbytes(size))["ETag"]}
        for number, size in enumerate(sizes, 1)
    ]
    old.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def fill(bucket: str, *more_keys: str) -> None:
    """What every store can have."""
    old.create_bucket(Bucket=bucket)
    for key in [*ODD_KEYS, *more_keys]:
        old.put_object(Bucket=bucket, Key=key, Body=b"" if key.endswith("/") else key.encode())
    old.put_object(
        Bucket=bucket, Key="described", Body=random.randbytes(700_000), ContentType="image/jpeg", ContentEncoding="br",
        ContentDisposition='attachment; filename="a b.jpg"', ContentLanguage="de", CacheControl="max-age=60", Metadata={"colour": "dark red"},
    )  # fmt: skip
    put_in_parts(bucket, "parts", [PART_BYTES + 7, PART_BYTES, 1000])


def fill_many(bucket: str, count: str, byte_count: str) -> None:
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda n: old.put_object(Bucket=bucket, Key=f"{n % 7}/{n}", Body=random.randbytes(int(byte_count))), range(int(count))))


def set_versioning(bucket: str, status: str) -> None:
    old.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})


def fill_versions(bucket: str) -> None:
    """Versions from before versioning, while it is enabled, and while it is suspended."""
    fill(bucket)
    set_versioning(bucket, "Enabled")
    for text in ["two", "two", None, "three"]:
        if text is None:
            old.delete_object(Bucket=bucket, Key="a b+c")
        else:
            old.put_object(Bucket=bucket, Key="a b+c", Body=text.encode(), Tagging=f"state={text}&a%20b=c%2Fd")
    old.delete_object(Bucket=bucket, Key="described")
    set_versioning(bucket, "Suspended")
    old.put_object(Bucket=bucket, Key="dir-x", Body=b"suspended")


def fill_locks(bucket: str) -> None:
    """Locks, and the settings of a bucket."""
    old.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    until = datetime.now(UTC) + timedelta(days=2)
    old.put_object(Bucket=bucket, Key="free", Body=b"free")
    old.put_object(Bucket=bucket, Key="locked", Body=b"1", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=until)
    old.put_object(Bucket=bucket, Key="locked", Body=b"2", ObjectLockLegalHoldStatus="ON")
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 3}}
    old.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule})
    old.put_object(Bucket=bucket, Key="public/by-default", Body=b"3")
    statement = {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": ["s3:GetObject"], "Resource": [f"arn:aws:s3:::{bucket}/public/*"]}
    old.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    old.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "team", "Value": "photos"}]})
    set_lifecycle(bucket)


# What fill_histories writes to each key, oldest first. None is a deletion. The keys in EARLY_KEYS get their first value before versioning.
HISTORIES: dict[str, list[str | None]] = {
    **{key: ["old", "new"] for key in ["%41 %", "a", "a b+c", "a/b", "dir-x", "dir.y/z", "dir/x", "folder/x", "early-replaced", "é😀"]},
    "folder/": [""],
    "deleted": ["old", None],
    "returned": ["old", None, "new"],
    "early": ["only"],
    "early-deleted": ["old", None],
}
EARLY_KEYS = [key for key in HISTORIES if key.startswith("early")]


def fill_histories(bucket: str) -> None:
    """For a store whose listings are no model for `compare`; see check_histories."""
    old.create_bucket(Bucket=bucket)
    for key in EARLY_KEYS:
        put(bucket, key, str(HISTORIES[key][0]))
    set_versioning(bucket, "Enabled")
    for key, texts in HISTORIES.items():
        for text in texts[key in EARLY_KEYS :]:
            if text is None:
                delete(bucket, key)
            else:
                put(bucket, key, text)


def check_histories(bucket: str) -> None:
    """The cluster has what fill_histories has written, and nothing else."""
    listing = new.list_object_versions(Bucket=bucket)
    found: dict[str, list[str | None]] = {}
    entries = listing["Versions"] + listing.get("DeleteMarkers", [])
    # In the cluster, a newer version has a lower id. The id `null`, which only the oldest has here, sorts after all others.
    for entry in sorted(entries, key=lambda entry: (not entry["IsLatest"], entry["VersionId"]), reverse=True):
        named = {"Bucket": bucket, "Key": entry["Key"], "VersionId": entry["VersionId"]}
        found.setdefault(entry["Key"], []).append(new.get_object(**named)["Body"].read().decode() if "Size" in entry else None)
    wrong = {key: found.get(key) for key in found | HISTORIES if found.get(key) != HISTORIES.get(key)}
    assert not wrong, wrong


def set_lifecycle(bucket: str) -> None:
    rule = {"ID": "tmp", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 7}}
    old.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})


def set_cors(bucket: str) -> None:
    old.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [{"AllowedOrigins": ["https://a.example"], "AllowedMethods": ["GET"]}]})


def put(bucket: str, key: str, text: str) -> None:
    old.put_object(Bucket=bucket, Key=key, Body=text.encode())


def delete(bucket: str, key: str) -> None:
    old.delete_object(Bucket=bucket, Key=key)


def create_encrypted(bucket: str) -> None:
    old.create_bucket(Bucket=bucket)
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    old.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})


def amend(bucket: str) -> None:
    """Changes what no listing shows, in a bucket of fill_locks."""
    old.put_object_tagging(Bucket=bucket, Key="free", Tagging={"TagSet": [{"Key": "new", "Value": "tag"}]})
    old.put_object_legal_hold(Bucket=bucket, Key="free", LegalHold={"Status": "ON"})
    retention = {"Mode": "GOVERNANCE", "RetainUntilDate": datetime.now(UTC) + timedelta(days=9)}
    old.put_object_retention(Bucket=bucket, Key="public/by-default", Retention=retention)


def details(s3: Any, bucket: str, entry: dict[str, Any]) -> dict[str, Any]:
    named = {"Bucket": bucket, "Key": entry["Key"]} | ({"VersionId": entry["VersionId"]} if "VersionId" in entry else {})
    found = s3.get_object(**named)
    facts = {name: found.get(name) for name in HEADERS + LOCKS + ["LastModified"]} | {"bytes": hash(found["Body"].read())}
    # Garage leaves it out, and S3's clients then assume this one.
    facts["ContentType"] = facts["ContentType"] or "application/octet-stream"
    facts["hold"] = found.get("ObjectLockLegalHoldStatus") == "ON"
    facts["tags"] = sorted(map(str, s3.get_object_tagging(**named)["TagSet"])) if found.get("TagCount") else []
    if "-" in found["ETag"]:
        facts["first part"] = s3.head_object(**named, PartNumber=1)["ContentLength"]
    return facts


def contents(s3: Any, bucket: str) -> list[dict[str, Any]]:
    """All that clients see of each version, in the order of the listings."""
    found = [
        {name: entry[name] for name in ["Key", "LastModified", "ETag", "Size"]}
        for page in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket)
        for entry in page.get("Contents", [])
    ]
    # SeaweedFS lists in the order of its directories.
    found.sort(key=lambda entry: entry["Key"])
    if "Status" not in old.get_bucket_versioning(Bucket=bucket):
        return [entry | {"details": details(s3, bucket, entry)} for entry in found]
    pages = list(s3.get_paginator("list_object_versions").paginate(Bucket=bucket))
    for kind in ["Versions", "DeleteMarkers"]:
        for entry in [entry for page in pages for entry in page.get(kind, [])]:
            facts = {name: entry[name] for name in ["Key", "LastModified", "IsLatest"]} | {"null": entry["VersionId"] == "null"}
            found.append(facts | {"details": details(s3, bucket, entry) if kind == "Versions" else None})
    return found


def setting(s3: Any, bucket: str, call: str) -> Any:
    try:
        answer = getattr(s3, call)(Bucket=bucket)
    except ClientError:
        return None
    return {name: value for name, value in answer.items() if name != "ResponseMetadata"}


def compare(bucket: str) -> None:
    wanted, found = contents(old, bucket), contents(new, bucket)
    assert wanted, "the source is empty"
    for one, other in zip(wanted, found, strict=True):
        # kvnode lists its own objects by the second, and their versions by the millisecond.
        if one["LastModified"].microsecond == 0:
            other["LastModified"] = other["LastModified"].replace(microsecond=0)
        assert one == other, f"\n{one}\n{other}"
    calls = ["bucket_versioning", "object_lock_configuration", "bucket_lifecycle_configuration", "bucket_cors", "bucket_policy", "bucket_tagging"]
    for call in calls:
        one, other = setting(old, bucket, f"get_{call}"), setting(new, bucket, f"get_{call}")
        assert one == other, f"{call}:\n{one}\n{other}"


COMMANDS = [
    fill, fill_many, fill_versions, fill_locks, fill_histories, check_histories, create_encrypted, set_lifecycle, set_cors, set_versioning,
    put, delete, amend, compare,
]  # fmt: skip
{command.__name__: command for command in COMMANDS}[sys.argv[2]](*sys.argv[3:])
