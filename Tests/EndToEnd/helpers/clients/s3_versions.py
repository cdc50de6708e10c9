#!/usr/bin/python3
"""Versions and locks through boto3: s3_versions.py CHECK, with the settings of `use_s3`."""
import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from typing import Any

import requests
from s3_answers import BUCKET, ENDPOINT, MIB, connect, refused

TOMORROW = datetime.now(timezone.utc).replace(microsecond=0) + timedelta(days=1)
COMPLIANCE = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": TOMORROW}
GOVERNANCE = {**COMPLIANCE, "ObjectLockMode": "GOVERNANCE"}
s3, writer = connect(), connect("writer")


def set_versioning(status: str) -> None:
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": status})


def create(locks: bool = False) -> None:
    s3.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=locks)
    set_versioning("Enabled")


def put(key: str, body: bytes = b"", **more: Any) -> str:
    return str(s3.put_object(Bucket=BUCKET, Key=key, Body=body, **more).get("VersionId", "null"))


def read(key: str, **more: Any) -> bytes:
    return bytes(s3.get_object(Bucket=BUCKET, Key=key, **more)["Body"].read())


def headers(answer: dict[str, Any]) -> dict[str, str]:
    return dict(answer["ResponseMetadata"]["HTTPHeaders"])


def entries(page: dict[str, Any]) -> list[tuple[str, str]]:
    found = page.get("Versions", []) + page.get("DeleteMarkers", [])
    found.sort(key=lambda each: (each["Key"], -each["LastModified"].timestamp()))
    return [(each["Key"], each["VersionId"]) for each in found]


def listed(**more: Any) -> list[tuple[str, str]]:
    return entries(s3.list_object_versions(Bucket=BUCKET, **more))


def fetch(method: str, key: str, version: str = "") -> requests.Response:
    arguments = {"Bucket": BUCKET, "Key": key, **({"VersionId": version} if version else {})}
    return requests.request(method, s3.generate_presigned_url(f"{method.lower()}_object", arguments), timeout=200)


def upload(key: str, parts: list[bytes], **more: Any) -> dict[str, Any]:
    """Returns the arguments that complete it."""
    names = {"Bucket": BUCKET, "Key": key, "UploadId": s3.create_multipart_upload(Bucket=BUCKET, Key=key, **more)["UploadId"]}
    tags = [s3.upload_part(**names, PartNumber=number, Body=part)["ETag"] for number, part in enumerate(parts, 1)]
    return {**names, "MultipartUpload": {"Parts": [{"PartNumber": number, "ETag": tag} for number, tag in enumerate(tags, 1)]}}


def post(key: str, fields: dict[str, str]) -> requests.Response:
    form = s3.generate_presigned_post(BUCKET, key, dict(fields), [{name: value} for name, value in fields.items()])
    return requests.post(form["url"], form["fields"], files={"file": b"form"}, timeout=200)


def named_versions() -> None:
    s3.create_bucket(Bucket=BUCKET)
    put("key", b"before")
    set_versioning("Enabled")
    assert s3.head_object(Bucket=BUCKET, Key="key")["VersionId"] == "null"
    completion = upload("key", [b"a" * 5 * MIB, b"end"])
    in_parts = s3.complete_multipart_upload(**completion)["VersionId"]
    assert s3.complete_multipart_upload(**completion)["VersionId"] == in_parts
    by_form = post("key", {}).headers["x-amz-version-id"]
    copy = s3.copy_object(Bucket=BUCKET, Key="key", CopySource={"Bucket": BUCKET, "Key": "key", "VersionId": "null"})
    again = s3.copy_object(Bucket=BUCKET, Key="key", CopySource=f"{BUCKET}/key", MetadataDirective="REPLACE", Metadata={"a": "b"})
    assert (copy["CopySourceVersionId"], again["CopySourceVersionId"]) == ("null", copy["VersionId"])
    assert listed() == [("key", each) for each in (again["VersionId"], copy["VersionId"], by_form, in_parts, "null")]
    assert (read("key"), read("key", VersionId=by_form), read("key", VersionId=in_parts, PartNumber=2)) == (b"before", b"form", b"end")
    assert read("key", VersionId="null", Range="bytes=1-2") == b"ef"
    assert s3.head_object(Bucket=BUCKET, Key="key", VersionId=copy["VersionId"])["Metadata"] == {}
    assert headers(s3.get_object_acl(Bucket=BUCKET, Key="key", VersionId=by_form))["x-amz-version-id"] == by_form
    assert not [name for name in fetch("GET", "key", by_form).headers if name.lower().startswith("kvnode")]
    refused(s3.delete_object, "NoSuchVersion", {}, Key="key", VersionId="7")
    refused(s3.get_object, "NoSuchVersion", {"Key": "other", "VersionId": by_form}, Key="other", VersionId=by_form)


def markers() -> None:
    create()
    first = put("key", b"value")
    marker = s3.delete_object(Bucket=BUCKET, Key="key")["VersionId"]
    for method in ("GET", "HEAD"):
        for version, status in (("", 404), (marker, 405)):
            answer = fetch(method, "key", version)
            assert (answer.status_code, answer.headers["x-amz-delete-marker"], answer.headers["x-amz-version-id"]) == (status, "true", marker)
    refused(s3.copy_object, "InvalidRequest", {}, Key="copy", CopySource={"Bucket": BUCKET, "Key": "key", "VersionId": marker})
    refused(s3.put_object_tagging, "MethodNotAllowed", {}, Key="key", VersionId=marker, Tagging={"TagSet": []})
    assert "Contents" not in s3.list_objects_v2(Bucket=BUCKET)
    assert s3.delete_object(Bucket=BUCKET, Key="key", VersionId=marker)["DeleteMarker"]
    assert "DeleteMarker" not in s3.delete_object(Bucket=BUCKET, Key="key", VersionId=marker)
    assert (read("key"), listed()) == (b"value", [("key", first)])


def tags() -> None:
    s3.create_bucket(Bucket=BUCKET)
    bodies = {put("key", b"before"): b"before"}
    set_versioning("Enabled")
    bodies |= {put("key", body): body for body in (b"", b"x" * MIB, b"same")}
    bodies[put("key", b"same")] = b"same"
    before = s3.list_object_versions(Bucket=BUCKET)["Versions"]
    for version in bodies:
        tagging = {"TagSet": [{"Key": "id", "Value": version}]}
        assert s3.put_object_tagging(Bucket=BUCKET, Key="key", VersionId=version, Tagging=tagging)["VersionId"] == version
    for version, body in bodies.items():
        assert s3.get_object_tagging(Bucket=BUCKET, Key="key", VersionId=version)["TagSet"] == [{"Key": "id", "Value": version}]
        assert read("key", VersionId=version) == body
    assert s3.delete_object_tagging(Bucket=BUCKET, Key="key")["VersionId"] == list(bodies)[-1]
    assert s3.list_object_versions(Bucket=BUCKET)["Versions"] == before


def much_metadata() -> None:
    create()
    refused(s3.put_object, "MetadataTooLarge", {}, Key="key", Metadata={"a": "x" * 3750})
    refused(s3.create_multipart_upload, "MetadataTooLarge", {}, Key="key", Metadata={"a": "x" * 3750})
    kept_sums = []
    for count in (3000, 3420):
        completion = upload("key", [b"value"], Metadata={"a": "x" * count}, ChecksumAlgorithm="SHA256")
        version = s3.complete_multipart_upload(**completion)["VersionId"]
        put("key")
        parts = s3.get_object_attributes(Bucket=BUCKET, Key="key", VersionId=version, ObjectAttributes=["ObjectParts"])
        kept_sums.append("ChecksumSHA256" in parts["ObjectParts"]["Parts"][0])
    assert kept_sums == [True, False], kept_sums


def split_values() -> None:
    create(locks=True)
    body, tag_set = bytes(range(256)) * 260 * 1024, [{"Key": "a", "Value": "b"}]
    source = {"Bucket": BUCKET, "Key": "key", "VersionId": put("key", body, **GOVERNANCE)}
    put("key")
    s3.put_object_tagging(**source, Tagging={"TagSet": tag_set})
    copy = s3.copy_object(Bucket=BUCKET, Key="key", CopySource=source)["VersionId"]
    assert [each["Size"] for each in s3.list_object_versions(Bucket=BUCKET)["Versions"]] == [len(body), 0, len(body)]
    refused(s3.delete_object, "AccessDenied", {}, **source)
    s3.delete_object(**source, BypassGovernanceRetention=True)
    assert read("key", VersionId=copy) == body and s3.get_object_tagging(Bucket=BUCKET, Key="key")["TagSet"] == tag_set


def conditional_removal() -> None:
    s3.create_bucket(Bucket=BUCKET)
    versions = [put("key", b"before")]
    set_versioning("Enabled")
    versions += [put("key", b"old"), put("key", b"new")]
    for version in versions:
        url = s3.generate_presigned_url("delete_object", {"Bucket": BUCKET, "Key": "key", "VersionId": version})
        tag = s3.head_object(Bucket=BUCKET, Key="key", VersionId=version)["ETag"]
        assert [requests.delete(url, headers={"If-Match": each}, timeout=200).status_code for each in ('"other"', tag)] == [412, 204]
    assert listed() == []


def moving_versions() -> None:
    """The version is the current one when the requests begin, and is replaced while they run."""
    create()
    for _ in range(10):
        version = put("key", b"named")
        source, tag_set = {"Bucket": BUCKET, "Key": "key", "VersionId": version}, [{"Key": "a", "Value": "b"}]
        with ThreadPoolExecutor() as pool:
            tagged = pool.submit(s3.put_object_tagging, **source, Tagging={"TagSet": tag_set})
            copied = pool.submit(s3.copy_object, Bucket=BUCKET, Key="copy", CopySource=source)
            put("key", b"later")
        assert tagged.result()["VersionId"] == copied.result()["CopySourceVersionId"] == version
        assert (read("copy"), s3.get_object_tagging(**source)["TagSet"]) == (b"named", tag_set)
        assert (read("key"), s3.get_object_tagging(Bucket=BUCKET, Key="key")["TagSet"]) == (b"later", [])


def paging() -> None:
    keys = ["a", "a b+%", "d/1", "d/2", "e"]
    s3.create_bucket(Bucket=BUCKET)
    history = {key: [put(key)] for key in keys}
    set_versioning("Enabled")
    for key in keys[1:]:
        history[key] += [put(key), s3.delete_object(Bucket=BUCKET, Key=key)["VersionId"]] + ([put(key)] if key != "d/1" else [])
    expected = [(key, version) for key in keys for version in reversed(history[key])]
    assert listed() == expected
    assert listed(KeyMarker="d/1", VersionIdMarker="null") == listed(KeyMarker="d/1") == expected[-8:]
    refused(s3.list_object_versions, "InvalidArgument", {}, VersionIdMarker=history["e"][1])
    paginator = s3.get_paginator("list_object_versions")
    for size in (1, 2, 5):
        pages = list(paginator.paginate(Bucket=BUCKET, Delimiter="/", PaginationConfig={"PageSize": size}))
        assert [each for page in pages for each in entries(page)] == [each for each in expected if "/" not in each[0]]
        assert [each["Prefix"] for page in pages for each in page.get("CommonPrefixes", [])] == ["d/"]
    removed = []
    for page in paginator.paginate(Bucket=BUCKET, PaginationConfig={"PageSize": 2}):
        refused(s3.delete_bucket, "BucketNotEmpty", {})
        removed += entries(page)
        s3.delete_objects(Bucket=BUCKET, Delete={"Objects": [{"Key": key, "VersionId": version} for key, version in entries(page)]})
    assert removed == expected, removed
    s3.delete_bucket(Bucket=BUCKET)
    s3.create_bucket(Bucket=BUCKET)
    assert "Status" not in s3.get_bucket_versioning(Bucket=BUCKET)


def many_deletions() -> None:
    create()
    objects = [{"Key": "key", "VersionId": put("key")} for _ in range(40)][::-1]
    answer = s3.delete_objects(Bucket=BUCKET, Delete={"Objects": objects})
    assert (answer["Deleted"], "Errors" in answer, listed()) == (objects, False, [])


def permissions() -> None:
    create(locks=True)
    held, governed = put("key", b"held", ObjectLockLegalHoldStatus="ON"), put("key", **GOVERNANCE)
    plain = put("key")
    refused(writer.delete_object, "AccessDenied", {}, Key="key", VersionId=plain)
    objects = {"Objects": [{"Key": "key", "VersionId": plain}, {"Key": "key"}]}
    answer = writer.delete_objects(Bucket=BUCKET, Delete=objects)
    assert (answer["Errors"][0]["Code"], answer["Deleted"][0]["DeleteMarker"]) == ("AccessDenied", True)
    answer = connect("purger").delete_objects(Bucket=BUCKET, Delete=objects)
    assert (answer["Errors"][0]["Code"], answer["Deleted"][0]["VersionId"]) == ("AccessDenied", plain)
    lift = {"Key": "key", "VersionId": held, "LegalHold": {"Status": "OFF"}}
    clear = {"Key": "key", "VersionId": governed, "Retention": {}, "BypassGovernanceRetention": True}
    refused(writer.put_object_legal_hold, "AccessDenied", {}, **lift)
    refused(writer.put_object_retention, "AccessDenied", {}, **clear)
    longer = {"Mode": "GOVERNANCE", "RetainUntilDate": TOMORROW + timedelta(days=1)}
    writer.put_object_retention(Bucket=BUCKET, Key="key", VersionId=governed, Retention=longer)
    s3.put_object_legal_hold(Bucket=BUCKET, **lift)
    s3.put_object_retention(Bucket=BUCKET, **clear)
    refused(s3.get_object_retention, "NoSuchObjectLockConfiguration", {}, Key="key", VersionId=governed)
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    refused(writer.put_object_lock_configuration, "AccessDenied", {}, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule})
    writer.create_bucket(Bucket="unversioned")
    refused(writer.put_bucket_versioning, "AccessDenied", {}, Bucket="unversioned", VersioningConfiguration={"Status": "Enabled"})
    writer.put_bucket_versioning(Bucket="unversioned", VersioningConfiguration={"Status": "Suspended"})
    assert "Status" not in s3.get_bucket_versioning(Bucket="unversioned")


def public_rules() -> None:
    create(locks=True)
    old = put("key", b"secret")
    put("key", b"public")
    actions = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:ListBucket"]
    resources = [f"arn:aws:s3:::{BUCKET}", f"arn:aws:s3:::{BUCKET}/*"]
    statement = {"Effect": "Allow", "Principal": "*", "Action": actions, "Resource": resources}
    s3.put_bucket_policy(Bucket=BUCKET, Policy=json.dumps({"Version": "2012-10-17", "Statement": statement}))

    def anonymous(method: str, path: str, fields: dict[str, str] | None = None, body: bytes = b"") -> int:
        fields = {"x-amz-content-sha256": "UNSIGNED-PAYLOAD", **(fields or {})}
        return requests.request(method, f"{ENDPOINT}/{BUCKET}{path}", headers=fields, data=body, timeout=200).status_code

    assert (anonymous("GET", "/key"), anonymous("PUT", "/new"), anonymous("GET", "?list-type=2")) == (200, 200, 200)
    for path in ("?versions", f"/key?versionId={old}", f"/key?tagging&versionId={old}", "/key?legal-hold"):
        assert anonymous("GET", path) == 403, path
    assert anonymous("DELETE", f"/key?versionId={old}") == 403
    assert anonymous("PUT", "/copy", {"x-amz-copy-source": f"{BUCKET}/key?versionId={old}"}) == 403
    assert anonymous("PUT", "/new", {"x-amz-object-lock-legal-hold": "ON"}) == 403
    assert anonymous("PUT", "/key?legal-hold", body=b"<LegalHold><Status>ON</Status></LegalHold>") == 403


def locked_writes() -> None:
    writer.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
    writer.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
    put("put", b"value", **COMPLIANCE)
    s3.copy_object(Bucket=BUCKET, Key="copy", CopySource=f"{BUCKET}/put", **COMPLIANCE)
    s3.complete_multipart_upload(**upload("parts", [b"value"], **COMPLIANCE))
    post("form", {"x-amz-object-lock-mode": "COMPLIANCE", "x-amz-object-lock-retain-until-date": TOMORROW.isoformat()})
    for key in ("put", "copy", "parts", "form"):
        head = s3.head_object(Bucket=BUCKET, Key=key)
        assert COMPLIANCE.items() <= head.items(), key
        refused(s3.delete_object, "AccessDenied", {}, Key=key, VersionId=head["VersionId"], BypassGovernanceRetention=True)
    s3.copy_object(Bucket=BUCKET, Key="free", CopySource=f"{BUCKET}/put")
    assert "ObjectLockMode" not in s3.head_object(Bucket=BUCKET, Key="free")
    refused(s3.put_object, "InvalidArgument", {}, Key="half", ObjectLockMode="COMPLIANCE")
    refused(s3.put_object, "InvalidArgument", {}, Key="past", **{**COMPLIANCE, "ObjectLockRetainUntilDate": datetime(2020, 1, 1)})
    s3.create_bucket(Bucket="lockless")
    refused(s3.put_object, "InvalidRequest", {}, Bucket="lockless", Key="key", **COMPLIANCE)
    refused(s3.create_bucket, "InvalidBucketState", {}, Bucket="lockless", ObjectLockEnabledForBucket=True)


def locks_over_values() -> None:
    for bucket in ("filled", "kept"):
        refused(writer.create_bucket, "AccessDenied", {}, Bucket=bucket, ObjectLockEnabledForBucket=True)
        s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)


def completion_after_copy() -> None:
    create()
    completion = upload("key", [b"value"])
    s3.complete_multipart_upload(**completion)
    s3.copy_object(Bucket=BUCKET, Key="key", CopySource=f"{BUCKET}/key", MetadataDirective="REPLACE")
    refused(s3.complete_multipart_upload, "NoSuchUpload", {}, **completion)


def ended_retention() -> None:
    create(locks=True)
    until = datetime.now(timezone.utc).replace(microsecond=100_000) + timedelta(seconds=8)
    version = put("key", **{**COMPLIANCE, "ObjectLockRetainUntilDate": until})
    time.sleep(max(until.timestamp() - time.time(), 0))
    s3.delete_object(Bucket=BUCKET, Key="key", VersionId=version)
    assert listed() == []


def kept_only() -> None:
    """The bucket lies below a rule to keep values."""
    s3.create_bucket(Bucket=BUCKET)
    answers = [s3.put_object(Bucket=BUCKET, Key="key", Body=body) for body in (b"one", b"two")]
    answers += [s3.put_object_tagging(Bucket=BUCKET, Key="key", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})]
    answers += [s3.head_object(Bucket=BUCKET, Key="key", VersionId="null")]
    assert listed() == [("key", "null")]
    answers += [writer.delete_object(Bucket=BUCKET, Key="key", VersionId="null")]
    assert not [name for each in answers for name in headers(each) if "version" in name or "marker" in name]
    assert "x-amz-delete-marker" not in fetch("GET", "key").headers and listed() == []
    s3.put_bucket_lifecycle_configuration(Bucket=BUCKET, LifecycleConfiguration={"Rules": [{"Status": "Enabled", "Prefix": "", "Expiration": {"Days": 1}}]})
    s3.delete_bucket(Bucket=BUCKET)


def lifecycle() -> None:
    s3.create_bucket(Bucket=BUCKET)
    rule = {"ID": "old", "Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"ExpiredObjectDeleteMarker": True},
            "NoncurrentVersionExpiration": {"NoncurrentDays": 30, "NewerNoncurrentVersions": 2}}
    s3.put_bucket_lifecycle_configuration(Bucket=BUCKET, LifecycleConfiguration={"Rules": [rule]})
    set_versioning("Enabled")
    assert s3.get_bucket_lifecycle_configuration(Bucket=BUCKET)["Rules"] == [rule]


globals()[sys.argv[1]]()
