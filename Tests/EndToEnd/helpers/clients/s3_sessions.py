#!/usr/bin/python3
"""Temporary access keys through boto3: s3_sessions.py CHECK, with the settings of `use_s3`.

The checks `table`, `links` and `tools` assert only what every store with STS does, so they also run against MinIO.
"""

import base64
import hmac
import json
import os
import struct
import sys
import time
from collections.abc import Callable
from typing import Any

import boto3
import requests
from botocore.config import Config
from botocore.exceptions import ClientError

ENDPOINT = os.environ["ENDPOINT"]
# Temporary keys are used on another host than the one that issued them.
ELSEWHERE = ENDPOINT.replace("127.0.0.2", "127.0.0.3")
BUCKET = sys.argv[1].replace("_", "-")
TOKEN_PREFIX = "kvnode.session."

Keys = dict[str, Any]


def connect(service: str, keys: Keys | None = None, signature: str | None = None) -> Any:
    """Uses the temporary keys, or else the permanent key in the environment."""
    return boto3.client(
        service,
        endpoint_url=ELSEWHERE if keys else ENDPOINT,
        aws_access_key_id=keys and keys["AccessKeyId"],
        aws_secret_access_key=keys and keys["SecretAccessKey"],
        aws_session_token=keys and keys["SessionToken"],
        config=Config(read_timeout=200, retries={"max_attempts": 2}, signature_version=signature),
    )


def statement(actions: str, resource: str, effect: str = "Allow", **more: Any) -> dict[str, Any]:
    names = [f"s3:{name}" for name in actions.split()]
    return {"Effect": effect, "Action": names, "Resource": f"arn:aws:s3:::{BUCKET}{resource}", **more}


def assume(*statements: dict[str, Any], parent: Keys | None = None, **more: Any) -> Keys:
    if statements:
        more["Policy"] = json.dumps({"Version": "2012-10-17", "Statement": statements})
    answer = connect("sts", parent).assume_role(RoleArn="arn:aws:iam::123456789012:role/any", RoleSessionName="job-1", **more)
    return dict(answer["Credentials"])


def code(call: Callable[..., Any], *arguments: Any, **named: Any) -> str:
    """Returns the code of the error with which the call fails."""
    try:
        call(*arguments, **named)
    except ClientError as failure:
        return str(failure.response["Error"]["Code"])
    return "success"


def denied(call: Callable[..., Any], **arguments: Any) -> None:
    outcome = code(call, Bucket=BUCKET, **arguments)
    assert outcome == "AccessDenied", (call.__name__, arguments, outcome)


def assume_for_table() -> Keys:
    """Asks for what a catalog gives to a job that writes the table t."""
    return assume(
        statement("GetObject GetObjectVersion PutObject DeleteObject", "/t/*"),
        statement("ListBucket", "", Condition={"StringLike": {"s3:prefix": "t/*"}}),
        statement("GetBucketLocation", ""),
        statement("GetObject", "/t/*.key", "Deny"),
        DurationSeconds=900,
    )


def table() -> None:
    for key in ("t2/other", "t/a.key"):
        owner.put_object(Bucket=BUCKET, Key=key, Body=b"private")
    keys = assume_for_table()
    job = connect("s3", keys)
    job.get_bucket_location(Bucket=BUCKET)
    job.put_object(Bucket=BUCKET, Key="t/small", Body=b"small")
    upload = {"Bucket": BUCKET, "Key": "t/parts"}
    upload["UploadId"] = job.create_multipart_upload(**upload)["UploadId"]
    tag = job.upload_part(**upload, PartNumber=1, Body=b"part")["ETag"]
    job.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": tag}]})
    job.copy_object(Bucket=BUCKET, Key="t/copy", CopySource=f"{BUCKET}/t/parts")
    assert job.get_object(Bucket=BUCKET, Key="t/copy")["Body"].read() == b"part"
    assert len(job.list_objects_v2(Bucket=BUCKET, Prefix="t/")["Contents"]) == 4
    for key in ("t2/other", "t/a.key"):
        denied(job.get_object, Key=key)
        denied(job.copy_object, Key="t/stolen", CopySource=f"{BUCKET}/{key}")
    denied(job.put_object, Key="t2/other")
    denied(job.list_objects_v2)
    denied(job.list_objects_v2, Prefix="t")
    denied(job.delete_bucket)
    answer = job.delete_objects(Bucket=BUCKET, Delete={"Objects": [{"Key": "t/small"}, {"Key": "t2/other"}]})
    assert [entry["Key"] for entry in answer["Deleted"]] == ["t/small"], answer
    assert [(entry["Key"], entry["Code"]) for entry in answer["Errors"]] == [("t2/other", "AccessDenied")], answer
    assert owner.get_object(Bucket=BUCKET, Key="t2/other")["Body"].read() == b"private"
    assert code(assume, parent=keys) == "AccessDenied"


def links(signature: str = "s3v4") -> None:
    job = connect("s3", assume_for_table(), signature)
    for key, status in (("t/link", 200), ("t2/link", 403)):
        target = {"Bucket": BUCKET, "Key": key}
        assert requests.put(job.generate_presigned_url("put_object", target), b"link", timeout=200).status_code == status
        assert requests.get(job.generate_presigned_url("get_object", target), timeout=200).status_code == status
        form = job.generate_presigned_post(BUCKET, key, {"success_action_status": "200"}, [{"success_action_status": "200"}])
        answer = requests.post(form["url"], form["fields"], files={"file": b"form"}, timeout=200)
        assert answer.status_code == status, answer.text
    assert [entry["Key"] for entry in owner.list_objects_v2(Bucket=BUCKET)["Contents"]] == ["t/link"]
    assert owner.get_object(Bucket=BUCKET, Key="t/link")["Body"].read() == b"form"


def old_links() -> None:
    links("s3")


def tools() -> None:
    """Prints a temporary key for the table t, for another program."""
    keys = assume_for_table()
    print(keys["AccessKeyId"], keys["SecretAccessKey"], keys["SessionToken"])


def parents() -> None:
    """The key `reader` may only read."""
    owner.put_object(Bucket=BUCKET, Key="k")
    reader = {"AccessKeyId": "reader", "SecretAccessKey": os.environ["AWS_SECRET_ACCESS_KEY"] + "-reader", "SessionToken": None}
    for keys in (assume(parent=reader), assume(statement("*", "*"), parent=reader)):
        connect("s3", keys).get_object(Bucket=BUCKET, Key="k")
        denied(connect("s3", keys).put_object, Key="k")
    unlimited = assume()
    connect("s3", unlimited).put_object(Bucket=BUCKET, Key="k")
    denied(connect("s3", unlimited).put_bucket_acl, ACL="public-read")
    # A permanent key ignores any session token, and gains nothing from it.
    for token in (unlimited["SessionToken"], "anything", TOKEN_PREFIX):
        connect("s3", {**reader, "SessionToken": token}).get_object(Bucket=BUCKET, Key="k")
        denied(connect("s3", {**reader, "SessionToken": token}).put_object, Key="k")
    # The secret of a temporary key is no key of the plain HTTP interface.
    answer = requests.get(f"{ENDPOINT}/{BUCKET}/k", auth=("main", unlimited["SecretAccessKey"]), timeout=200)
    assert answer.status_code == 401


def actions() -> None:
    """Actions that share one of kvnode's permissions stay distinct."""
    stored = owner.put_object(Bucket=BUCKET, Key="k", Tagging="a=b", ObjectLockLegalHoldStatus="ON")
    job = connect("s3", assume(statement("GetObject PutObject DeleteObject CreateBucket", "*")))
    assert "ObjectLockLegalHoldStatus" in owner.head_object(Bucket=BUCKET, Key="k")
    assert "ObjectLockLegalHoldStatus" not in job.head_object(Bucket=BUCKET, Key="k")
    version = {"Key": "k", "VersionId": stored["VersionId"]}
    denied(job.get_object, **version)
    denied(job.delete_object, **version)
    assert job.delete_objects(Bucket=BUCKET, Delete={"Objects": [version]})["Errors"][0]["Code"] == "AccessDenied"
    assert job.delete_objects(Bucket="absent", Delete={"Objects": [{"Key": "k"}]})["Errors"][0]["Code"] == "AccessDenied"
    denied(job.get_object_tagging, Key="k")
    denied(job.put_object, Key="new", Tagging="a=b")
    denied(job.put_object, Key="new", ObjectLockLegalHoldStatus="ON")
    denied(job.copy_object, Key="new", CopySource=f"{BUCKET}/k")
    job.copy_object(Bucket=BUCKET, Key="new", CopySource=f"{BUCKET}/k", TaggingDirective="REPLACE")
    tags = {"tagging": "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"}
    form = job.generate_presigned_post(BUCKET, "new", dict(tags), [tags])
    assert "s3:PutObjectTagging" in requests.post(form["url"], form["fields"], files={"file": b""}, timeout=200).text


def with_expiration(keys: Keys, seconds: int) -> Keys:
    """Rewrites a session without a policy as docs/internals/formats.md specifies, which the parent's holder can do."""
    payload = base64.b64decode(keys["SessionToken"].removeprefix(TOKEN_PREFIX))[:-32]
    payload = payload[:-9] + struct.pack(">qB", seconds, 0)

    def derive(purpose: str) -> bytes:
        return hmac.digest(f"kvnode session {purpose}\n{os.environ['AWS_SECRET_ACCESS_KEY']}".encode(), payload, "sha256")

    token = TOKEN_PREFIX + base64.b64encode(payload + derive("token")).decode()
    return {**keys, "SessionToken": token, "SecretAccessKey": "kvnode_" + derive("secret")[:16].hex()}


def refusals() -> None:
    before = int(time.time())
    keys, other, sts = assume(DurationSeconds=43200), assume(), connect("sts")
    assert before <= keys["Expiration"].timestamp() - 43200 <= time.time()
    outcomes = [
        (with_expiration(keys, before + 9000), "success"),
        (with_expiration(keys, before - 1), "ExpiredToken"),
        ({**keys, "SessionToken": None}, "InvalidAccessKeyId"),
        ({**keys, "SessionToken": other["SessionToken"]}, "InvalidAccessKeyId"),
        ({**keys, "SessionToken": keys["SessionToken"][:-1]}, "InvalidToken"),
        ({**keys, "SecretAccessKey": other["SecretAccessKey"]}, "SignatureDoesNotMatch"),
    ]
    for candidate, expected in outcomes:
        assert code(connect("s3", candidate).list_buckets) == expected, expected
        assert code(connect("sts", candidate).get_caller_identity) == expected.replace("AccessKey", "ClientToken"), expected
    assert sts.get_caller_identity()["Arn"] == "arn:aws:iam::000000000000:user/main"
    assert connect("sts", keys).get_caller_identity()["Arn"] == "arn:aws:sts::000000000000:assumed-role/main/job-1"
    assert "user/main" in requests.get(sts.generate_presigned_url("get_caller_identity", HttpMethod="GET"), timeout=200).text
    assert code(sts.get_session_token) == "InvalidAction"
    assert code(sts.assume_role_with_web_identity, RoleArn="a" * 20, RoleSessionName="ab", WebIdentityToken="abcd") == "InvalidAction"
    assert requests.post(ENDPOINT, {"Action": "AssumeRole"}, timeout=200).status_code == 403
    assert code(assume, DurationSeconds=43201) == "ValidationError"
    unknown = {"Condition": {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}}
    assert code(assume, statement("*", "*"), statement("*", "*", "Deny", **unknown)) == "MalformedPolicyDocument"
    denied(connect("s3", assume(statement("*", "*", **unknown))).list_objects_v2)


owner = connect("s3")
owner.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=sys.argv[1] == "actions")
globals()[sys.argv[1]]()
