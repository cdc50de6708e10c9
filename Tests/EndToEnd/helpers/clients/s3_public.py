#!/usr/bin/python3
"""What clients without an access key get of a bucket: s3_public.py CHECK, with the settings of `use_s3`."""
import json
import sys
from typing import Any

import requests
from s3_answers import BUCKET, ENDPOINT, connect, refused

# Requests without a key go to another host than the changes.
ELSEWHERE = ENDPOINT.replace("127.0.0.2", "127.0.0.3")
AS_S3 = {"x-amz-content-sha256": "UNSIGNED-PAYLOAD"}


def ask(path: str, headers: dict[str, str] | None = None, method: str = "GET") -> requests.Response:
    return requests.request(method, f"{ELSEWHERE}/{BUCKET}{path}", headers=headers, timeout=200)


def statement(effect: str, action: str, *resources: str) -> dict[str, Any]:
    return {"Sid": "", "Effect": effect, "Principal": {"AWS": ["*"]}, "Action": [action], "NotAction": [],
            "Resource": [f"arn:aws:s3:::{BUCKET}{resource}" for resource in resources]}


def set_policy(*statements: dict[str, Any]) -> None:
    s3.put_bucket_policy(Bucket=BUCKET, Policy=json.dumps({"ID": "", "Version": "2012-10-17", "Statement": statements}))


def patterns() -> None:
    keys = ["one", "one2", "a/pictures/b", "a/pictures/secret", "files/a/b"]
    for key in keys:
        s3.put_object(Bucket=BUCKET, Key=key)

    def public() -> list[str]:
        found = [key for key in keys if ask(f"/{key}").status_code == 200]
        assert found == [key for key in keys if ask(f"/{key}", AS_S3).status_code == 200]
        return found

    set_policy(statement("Allow", "s3:GetObject", "/*"))
    assert public() == keys
    set_policy(statement("Allow", "s3:GetObject", "/one"))
    assert public() == ["one"]
    set_policy(statement("Allow", "s3:GetObject", "/*/pictures/*", "/files/**"), statement("Deny", "s3:GetObject", "/*/secret"))
    assert public() == ["a/pictures/b", "files/a/b"]
    s3.put_bucket_acl(Bucket=BUCKET, ACL="public-read-write")
    assert "a/pictures/secret" not in public()
    copying = {**AS_S3, "x-amz-copy-source": f"{BUCKET}/a/pictures/secret"}
    assert ask("/copy", copying, "PUT").status_code == 403
    s3.head_object(Bucket=BUCKET, Key="a/pictures/secret")
    assert ask("", AS_S3).status_code == 200
    s3.delete_bucket_policy(Bucket=BUCKET)
    s3.put_public_access_block(Bucket=BUCKET, PublicAccessBlockConfiguration={"BlockPublicPolicy": True})
    set_policy(statement("Deny", "s3:ListBucket", ""))
    assert ask("", AS_S3).status_code == 403
    s3.delete_bucket_policy(Bucket=BUCKET)
    assert public() == keys


def managers() -> None:
    writer, opening = connect("writer"), json.dumps({"Statement": [statement("Allow", "s3:GetObject", "/*")]})
    # The permission is checked before the policy is translated, which would give another error.
    refused(writer.put_bucket_policy, "AccessDenied", {}, Policy=json.dumps({"Statement": [statement("Deny", "s3:*", "/*")]}))
    writer.put_bucket_policy(Bucket=BUCKET, Policy='{"Statement": []}')
    refused(writer.put_bucket_policy, "AccessDenied", {}, Policy=opening)
    s3.put_bucket_policy(Bucket=BUCKET, Policy=opening)
    writer.put_bucket_policy(Bucket=BUCKET, Policy=opening)
    refused(writer.put_bucket_policy, "AccessDenied", {}, Policy='{"Statement": []}')


def versions() -> None:
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    old, current = (s3.put_object(Bucket=BUCKET, Key="key", Body=body)["VersionId"] for body in (b"old", b"current"))

    def statuses() -> list[int]:
        return [ask(path).status_code for path in (f"/key?versionId={current}", f"/key?versionId={old}", "?versions")]

    opening = [statement("Allow", "s3:GetObject", "/*"), statement("Allow", "s3:ListBucket", "")]
    set_policy(*opening)
    assert statuses() == [200, 403, 403]
    assert ask(f"/key?versionId={old}", {"Host": "unknown.example"}).status_code == 403
    set_policy(*opening, statement("Allow", "s3:GetObjectVersion", "/*"))
    assert statuses() == [200, 200, 403]
    assert ask(f"/key?versionId={old}").content == b"old"
    set_policy(*opening, statement("Allow", "s3:ListBucketVersions", ""))
    assert statuses() == [200, 403, 200]

    def copies() -> list[int]:
        return [ask("/copy", {**AS_S3, "x-amz-copy-source": f"{BUCKET}/key?versionId={version}"}, "PUT").status_code
                for version in (current, old, "null")]

    assert copies() == [403, 403, 403]
    opening.append(statement("Allow", "s3:PutObject", "/*"))
    set_policy(*opening)
    assert copies() == [200, 403, 403]
    assert ask("/copy").content == b"current"
    set_policy(*opening, statement("Allow", "s3:GetObjectVersion", "/*"))
    assert copies() == [200, 200, 404]
    set_policy(*opening, statement("Allow", "s3:ListBucketVersions", ""))
    assert ask(f"/key?versionId={current}", method="DELETE").status_code == 403
    s3.delete_object(Bucket=BUCKET, Key="key")
    assert statuses() == [403, 403, 200]


def locks() -> None:
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    s3.put_object_lock_configuration(Bucket=BUCKET, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"})
    s3.put_object(Bucket=BUCKET, Key="key", ObjectLockLegalHoldStatus="ON")
    set_policy(statement("Allow", "s3:GetObject", "/*"))
    assert s3.head_object(Bucket=BUCKET, Key="key")["ObjectLockLegalHoldStatus"] == "ON"
    for answer, named in ((ask("/key"), "kvnode-version"), (ask("/key", AS_S3), "x-amz-version-id")):
        shown = [name.lower() for name in answer.headers if "version" in name.lower() or "lock" in name.lower()]
        assert (answer.status_code, shown) == (200, [named]), answer.headers


def credentials() -> None:
    rule = {"AllowedOrigins": ["https://app.example:443", "*"], "AllowedMethods": ["GET"]}
    s3.put_bucket_cors(Bucket=BUCKET, CORSConfiguration={"CORSRules": [rule]})
    signed = s3.generate_presigned_url("get_object", {"Bucket": BUCKET, "Key": "key"})

    def allowed(url: str, origin: str, method: str = "GET") -> list[str | None]:
        asking = {"Origin": origin, **({"Access-Control-Request-Method": "GET"} if method == "OPTIONS" else {})}
        headers = requests.request(method, url, headers=asking, timeout=200).headers
        return [headers.get(f"Access-Control-Allow-{name}") for name in ("Origin", "Credentials")]

    for method in ("OPTIONS", "GET"):
        assert allowed(signed, "https://app.example", method) == ["https://app.example", "true"]
        assert allowed(signed, "https://other.example", method) == ["*", None]
        assert allowed(signed.split("?")[0], "https://app.example", method) == ["*", None]


def refusals() -> None:
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    version = s3.put_object(Bucket=BUCKET, Key="key")["VersionId"]
    answer = connect("writer").delete_objects(Bucket=BUCKET, Delete={"Objects": [{"Key": "key", "VersionId": version}]})
    assert "lacks purge permission" in answer["Errors"][0]["Message"], answer
    refused(s3.delete_object, "InvalidArgument", {"ArgumentName": "versionId"}, Key="key", VersionId="")
    answer = s3.delete_objects(Bucket=BUCKET, Delete={"Objects": [{"Key": "key", "VersionId": ""}]})
    assert [error["Code"] for error in answer["Errors"]] == ["InvalidArgument"], answer
    assert "DeleteMarkers" not in s3.list_object_versions(Bucket=BUCKET)


s3 = connect()
s3.create_bucket(Bucket=BUCKET)
globals()[sys.argv[1]]()
