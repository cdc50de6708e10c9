#!/usr/bin/python3
"""A bucket's rules through boto3: s3_rules.py CHECK, with the settings of `use_s3`."""
import json
import sys
from typing import Any

import requests
from s3_answers import BUCKET, ENDPOINT, connect, refused

# Requests without a key go to another host than the changes.
ELSEWHERE = ENDPOINT.replace("127.0.0.2", "127.0.0.3")
DAILY = {"Rules": [{"ID": "daily", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 1}}]}
SITE = {"CORSRules": [{"AllowedOrigins": ["https://*.example"], "AllowedMethods": ["PUT", "POST"], "AllowedHeaders": ["x-*"]}]}
stranger = requests.Session()


def anonymous(method: str, path: str, **arguments: Any) -> int:
    return stranger.request(method, f"{ELSEWHERE}/{BUCKET}{path}", timeout=200, **arguments).status_code


def as_s3(method: str, path: str) -> int:
    return anonymous(method, path, headers={"x-amz-content-sha256": "UNSIGNED-PAYLOAD"})


def policy(*actions: str, **more: Any) -> str:
    resources = [f"arn:aws:s3:::{BUCKET}", f"arn:aws:s3:::{BUCKET}/*"]
    statement = {"Effect": "Allow", "Principal": "*", "Action": actions, "Resource": resources, **more}
    return json.dumps({"Version": "2012-10-17", "Statement": statement}, indent=1)


def is_public() -> bool:
    return bool(s3.get_bucket_policy_status(Bucket=BUCKET)["PolicyStatus"]["IsPublic"])


def policies() -> None:
    s3.put_object(Bucket=BUCKET, Key="key")
    assert (anonymous("GET", "/key"), is_public()) == (401, False)
    s3.put_bucket_policy(Bucket=BUCKET, Policy=policy("s3:GetObject"))
    assert (anonymous("GET", "/key"), is_public()) == (200, True)
    assert (anonymous("PUT", "/key"), anonymous("GET", "/?list"), as_s3("GET", "?location")) == (401, 401, 200)
    s3.put_object(Bucket=BUCKET, Key="key", ACL="public-read")
    error = refused(s3.put_bucket_policy, "NotImplemented", {}, Policy=policy("s3:PutObject", Effect="Deny"))
    assert "Deny" in error["Message"]
    assert s3.get_bucket_policy(Bucket=BUCKET)["Policy"] == policy("s3:GetObject")
    s3.delete_bucket_policy(Bucket=BUCKET)
    assert (anonymous("GET", "/key"), is_public()) == (401, False)


def only_objects() -> None:
    s3.put_bucket_policy(Bucket=BUCKET, Policy=policy("s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:ListBucket"))
    assert [as_s3(method, "/key") for method in ("PUT", "GET", "DELETE")] == [200, 200, 204]
    assert as_s3("GET", "?list-type=2") == 200
    for request in ("DELETE ", "DELETE ?policy", "DELETE ?tagging", "DELETE ?publicAccessBlock", "PUT ?acl", "GET ?policy",
                    "GET ?acl", "GET ?uploads", "GET ?tagging", "GET /key?acl"):
        assert as_s3(*request.split(" ")) == 403, request
    assert stranger.get(ELSEWHERE, headers={"amz-sdk-request": "attempt=1"}, timeout=200).status_code == 403


def access_lists() -> None:
    s3.delete_bucket(Bucket=BUCKET)
    refused(connect("writer").create_bucket, "AccessDenied", {}, ACL="public-read")
    refused(s3.head_bucket, "404", {})
    for _ in range(2):
        s3.create_bucket(Bucket=BUCKET, ACL="public-read")
    s3.create_bucket(Bucket=BUCKET, ACL="private")
    assert (anonymous("GET", "/?list"), anonymous("PUT", "/key", data="x")) == (200, 401)
    refused(s3.create_bucket, "NotImplemented", {}, ACL="public-read-write")
    s3.put_bucket_acl(Bucket=BUCKET, ACL="public-read-write")
    assert (anonymous("PUT", "/key", data="x"), anonymous("GET", "/key")) == (201, 200)
    acl = {name: s3.get_bucket_acl(Bucket=BUCKET)[name] for name in ("Owner", "Grants")}
    assert [grant["Permission"] for grant in acl["Grants"]] == ["FULL_CONTROL", "READ", "WRITE"]
    s3.put_bucket_acl(Bucket=BUCKET, ACL="private")
    assert anonymous("GET", "/key") == 401
    s3.put_bucket_acl(Bucket=BUCKET, AccessControlPolicy=acl)
    assert anonymous("DELETE", "/key") == 204


def permissions() -> None:
    writer, manager = connect("writer"), connect("manager")
    for name, put, setting in (("policy", "policy", {"Policy": policy("s3:GetObject")}), ("cors", "cors", {"CORSConfiguration": SITE}),
                               ("lifecycle", "lifecycle_configuration", {"LifecycleConfiguration": DAILY})):
        getattr(writer, f"delete_bucket_{name}")(Bucket=BUCKET)
        refused(getattr(writer, f"put_bucket_{put}"), "AccessDenied", {}, **setting)
        for client in (manager, writer):
            getattr(client, f"put_bucket_{put}")(Bucket=BUCKET, **setting)
            getattr(client, f"get_bucket_{put}")(Bucket=BUCKET)
        assert "manage" in refused(getattr(writer, f"delete_bucket_{name}"), "AccessDenied", {})["Message"]
    refused(writer.delete_bucket, "AccessDenied", {})
    s3.create_bucket(Bucket="not-managed")
    refused(manager.put_bucket_acl, "AccessDenied", {}, Bucket="not-managed", ACL="public-read")


def new_bucket() -> None:
    s3.put_bucket_policy(Bucket=BUCKET, Policy=policy("s3:GetObject"))
    s3.put_bucket_acl(Bucket=BUCKET, ACL="public-read")
    s3.put_bucket_cors(Bucket=BUCKET, CORSConfiguration=SITE)
    s3.put_bucket_lifecycle_configuration(Bucket=BUCKET, LifecycleConfiguration=DAILY)
    s3.put_object(Bucket=BUCKET, Key="key")
    refused(s3.delete_bucket, "BucketNotEmpty", {})
    assert anonymous("GET", "/key") == 200
    s3.delete_object(Bucket=BUCKET, Key="key")
    s3.delete_bucket(Bucket=BUCKET)
    s3.create_bucket(Bucket=BUCKET)
    assert anonymous("GET", "/key") == 401
    refused(s3.get_bucket_policy, "NoSuchBucketPolicy", {})
    refused(s3.get_bucket_cors, "NoSuchCORSConfiguration", {})
    refused(s3.get_bucket_lifecycle_configuration, "NoSuchLifecycleConfiguration", {})


def blocks() -> None:
    block = {"BlockPublicAcls": True, "IgnorePublicAcls": False, "BlockPublicPolicy": True, "RestrictPublicBuckets": False}
    s3.put_public_access_block(Bucket=BUCKET, PublicAccessBlockConfiguration=block)
    s3.put_bucket_tagging(Bucket=BUCKET, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    assert s3.get_public_access_block(Bucket=BUCKET)["PublicAccessBlockConfiguration"] == block
    refused(s3.put_bucket_acl, "AccessDenied", {}, ACL="public-read")
    refused(s3.put_bucket_policy, "AccessDenied", {}, Policy=policy("s3:GetObject"))
    s3.delete_public_access_block(Bucket=BUCKET)
    s3.put_bucket_policy(Bucket=BUCKET, Policy=policy("s3:GetObject"))
    refused(s3.put_public_access_block, "NotImplemented", {}, PublicAccessBlockConfiguration=block)
    s3.put_public_access_block(Bucket=BUCKET, PublicAccessBlockConfiguration={"BlockPublicAcls": True})
    assert s3.get_bucket_tagging(Bucket=BUCKET)["TagSet"] == [{"Key": "a", "Value": "b"}]


def origins() -> None:
    """All on one connection, which is older than the rule."""
    asking = {"Origin": "https://app.example", "Access-Control-Request-Method": "PUT", "Access-Control-Request-Headers": "x-a"}
    form = s3.generate_presigned_post(BUCKET, "key")

    def post(origin: str) -> int:
        return anonymous("POST", "", data=form["fields"], files={"file": "text"}, headers={"Origin": origin})

    assert anonymous("OPTIONS", "/key", headers=asking) == 204
    s3.put_bucket_cors(Bucket=BUCKET, CORSConfiguration=SITE)
    answer = stranger.options(f"{ELSEWHERE}/{BUCKET}/key", headers=asking, timeout=200)
    allowed = [answer.headers[f"Access-Control-Allow-{name}"] for name in ("Origin", "Methods", "Headers")]
    assert (answer.status_code, allowed) == (200, ["https://app.example", "PUT, POST", "x-a"])
    assert anonymous("OPTIONS", "/key", headers={**asking, "Access-Control-Request-Method": "DELETE"}) == 403
    assert stranger.get(f"{ELSEWHERE}/{BUCKET}/key", timeout=200).headers["Vary"] == "Origin, User-Agent"
    assert (post("https://app.example"), post("https://other.test")) == (204, 403)
    s3.delete_bucket_cors(Bucket=BUCKET)
    assert post("https://app.example") == 403


s3 = connect()
s3.create_bucket(Bucket=BUCKET)
globals()[sys.argv[1]]()
