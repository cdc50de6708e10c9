#!/usr/bin/python3
"""What applications expect of S3's answers beyond the usual: s3_answers.py CHECK, with the settings of `use_s3`."""
import http.client
import os
import sys
from typing import Any, Callable
from urllib.parse import urlsplit

import boto3
from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

ENDPOINT, SECRET = os.environ["ENDPOINT"], os.environ["AWS_SECRET_ACCESS_KEY"]
BUCKET = sys.argv[1].replace("_", "-")
HOST = "node1" if os.environ.get("KVNODE_SETUP") == "lone" else "node2"
MIB = 1 << 20


def connect(key: str = "main", secret: str = "", endpoint: str = ENDPOINT) -> Any:
    secret = secret or (SECRET if key == "main" else f"{SECRET}-{key}")
    config = Config(read_timeout=200, retries={"max_attempts": 2}, signature_version="s3v4")
    return boto3.client("s3", endpoint_url=endpoint, aws_access_key_id=key, aws_secret_access_key=secret, config=config)


def refused(call: Callable[..., Any], code: str, details: dict[str, str], **arguments: Any) -> dict[str, str]:
    try:
        call(**{"Bucket": BUCKET, **arguments})
    except ClientError as failure:
        error: dict[str, str] = failure.response["Error"]
        assert error["Code"] == code and details.items() <= error.items(), error
        assert failure.response["ResponseMetadata"]["HostId"] == HOST, failure.response
        return error
    raise SystemExit(f"expected {code} for {arguments}")


def status(answer: dict[str, Any]) -> int:
    return int(answer["ResponseMetadata"]["HTTPStatusCode"])


def presigned(method: str, path: str, body: bytes = b"", **fields: str) -> tuple[int, bytes]:
    """Sends the query as it is written, which boto3 would not."""
    request = AWSRequest(method, f"{ENDPOINT}/{BUCKET}{path}", fields)
    S3SigV4QueryAuth(Credentials("main", SECRET), "s3", "us-east-1").add_auth(request)
    url = urlsplit(request.url)
    connection = http.client.HTTPConnection(url.netloc, timeout=200)
    connection.request(method, f"{url.path}?{url.query}", body, fields)
    answer = connection.getresponse()
    return answer.status, answer.read()


def details() -> None:
    s3.put_object(Bucket=BUCKET, Key="empty")
    s3.put_object(Bucket=BUCKET, Key="five", Body=b"12345")
    get, copy = s3.get_object, s3.copy_object
    refused(get, "InvalidRange", {"ActualObjectSize": "0", "RangeRequested": "bytes=0-9"}, Key="empty", Range="bytes=0-9")
    refused(get, "InvalidRange", {"ActualObjectSize": "5", "RangeRequested": "bytes=5-"}, Key="five", Range="bytes=5-")
    refused(get, "NoSuchKey", {"Key": "a <b> ä"}, Key="a <b> ä")
    refused(get, "NoSuchKey", {"Key": "no XML has \ufffd"}, Key="no XML has \x01")
    refused(get, "NoSuchBucket", {"BucketName": "absent"}, Bucket="absent", Key="key", PartNumber=1)
    refused(get, "NoSuchVersion", {"Key": "five", "VersionId": "7"}, Key="five", VersionId="7")
    refused(get, "PreconditionFailed", {"Condition": "If-Match"}, Key="five", IfMatch="other")
    refused(get, "InvalidPart", {"PartNumberRequested": "2", "ActualPartCount": "1"}, Key="five", PartNumber=2)
    refused(get, "InvalidArgument", {"ArgumentName": "partNumber", "ArgumentValue": "0"}, Key="five", PartNumber=0)
    refused(get, "KeyTooLongError", {"Size": "2000", "MaxSizeAllowed": "1016"}, Key="k" * 2000)
    refused(copy, "NoSuchKey", {"Key": "source"}, Key="key", CopySource=f"{BUCKET}/source")
    refused(copy, "NoSuchBucket", {"BucketName": "absent"}, Key="key", CopySource="absent/source")
    refused(copy, "PreconditionFailed", {"Condition": "x-amz-copy-source-If-None-Match"}, Key="key",
            CopySource=f"{BUCKET}/five", CopySourceIfNoneMatch="*")
    refused(s3.put_object, "InvalidStorageClass", {"StorageClassRequested": "GLACIER"}, Key="key", StorageClass="GLACIER")
    refused(s3.put_object, "NotImplemented", {"Header": "x-amz-server-side-encryption"}, Key="key", ServerSideEncryption="AES256")
    refused(s3.put_object, "InvalidDigest", {"Content-MD5": "short"}, Key="key", ContentMD5="short")
    refused(s3.put_object, "InvalidTag", {"TagKey": "a"}, Key="key", Tagging="a=1&a=2")
    refused(s3.delete_bucket, "BucketNotEmpty", {"BucketName": BUCKET})
    refused(s3.get_bucket_policy, "NoSuchBucketPolicy", {"BucketName": BUCKET})
    refused(s3.create_bucket, "InvalidBucketName", {"BucketName": "A_b"}, Bucket="A_b")
    refused(s3.list_parts, "NoSuchUpload", {"UploadId": "00"}, Key="key", UploadId="00")
    details_of_uploads()
    refused(connect("stranger").list_objects, "InvalidAccessKeyId", {"AWSAccessKeyId": "stranger"})
    error = refused(connect(secret="wrong").list_objects, "SignatureDoesNotMatch", {"AWSAccessKeyId": "main"})
    assert error["CanonicalRequest"].startswith(f"GET\n/{BUCKET}\n") and error["StringToSign"].startswith("AWS4-"), error


def details_of_uploads() -> None:
    upload = {"Key": "parts", "UploadId": s3.create_multipart_upload(Bucket=BUCKET, Key="parts")["UploadId"]}
    tags = [s3.upload_part(Bucket=BUCKET, PartNumber=number, Body=b"few", **upload)["ETag"] for number in (1, 2)]
    parts = [{"PartNumber": number, "ETag": tag} for number, tag in enumerate(tags, 1)]
    complete = s3.complete_multipart_upload
    refused(complete, "EntityTooSmall", {"PartNumber": "1", "ProposedSize": "3", "MinSizeAllowed": str(5 * MIB)},
            MultipartUpload={"Parts": parts}, **upload)
    refused(complete, "InvalidPart", {"PartNumber": "3", "ETag": "abc", "UploadId": upload["UploadId"]},
            MultipartUpload={"Parts": [{"PartNumber": 3, "ETag": "abc"}]}, **upload)


def first_part() -> None:
    stored = s3.put_object(Bucket=BUCKET, Key="five", Body=b"12345", ChecksumAlgorithm="CRC32")
    part = s3.get_object(Bucket=BUCKET, Key="five", PartNumber=1, ChecksumMode="ENABLED")
    assert (status(part), part["ContentRange"], part["Body"].read()) == (206, "bytes 0-4/5", b"12345"), part
    assert part["ChecksumCRC32"] == stored["ChecksumCRC32"] and "PartsCount" not in part, part
    assert status(s3.head_object(Bucket=BUCKET, Key="five", PartNumber=1)) == 206
    s3.put_object(Bucket=BUCKET, Key="empty")
    assert s3.get_object(Bucket=BUCKET, Key="empty", PartNumber=1)["Body"].read() == b""


def making_buckets() -> None:
    s3.put_bucket_tagging(Bucket=BUCKET, Tagging={"TagSet": [{"Key": "a", "Value": "1"}]})
    for key in ("other", "below"):
        assert status(connect(key).create_bucket(Bucket=BUCKET)) == 200
    assert s3.get_bucket_tagging(Bucket=BUCKET)["TagSet"] and s3.get_bucket_acl(Bucket=BUCKET)["Owner"]["ID"] == "main"
    refused(connect("adder").create_bucket, "AccessDenied", {})
    refused(connect("below").create_bucket, "AccessDenied", {}, Bucket="not-made")
    refused(s3.list_objects, "NoSuchBucket", {}, Bucket="not-made")
    region = {"CreateBucketConfiguration": {"LocationConstraint": "eu-central-1"}}
    s3.create_bucket(Bucket="in-frankfurt", **region)
    try:
        connect(endpoint=os.environ["WITH_REGION"]).create_bucket(Bucket="in-frankfurt", **region)
        raise SystemExit("a host with Region= has accepted another")
    except ClientError as failure:
        assert failure.response["Error"]["LocationConstraint"] == "eu-central-1", failure.response


def deleted_buckets() -> None:
    other = connect(endpoint=os.environ["WITH_REGION"])
    for _ in range(10):
        s3.create_bucket(Bucket=BUCKET)
        s3.delete_object(Bucket=BUCKET, Key="key")
        other.delete_bucket(Bucket=BUCKET)
        refused(s3.put_object, "NoSuchBucket", {}, Key="key")


def settings() -> None:
    for name in ("bucket_policy", "bucket_lifecycle", "bucket_cors", "bucket_encryption", "bucket_website",
                 "bucket_replication", "bucket_ownership_controls", "public_access_block"):
        assert status(getattr(s3, f"delete_{name}")(Bucket=BUCKET)) == 204
    assert status(s3.delete_bucket_metrics_configuration(Bucket=BUCKET, Id="any")) == 204
    refused(s3.delete_bucket_policy, "NoSuchBucket", {}, Bucket="absent")
    refused(connect("adder").delete_bucket_policy, "AccessDenied", {})
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Suspended"})
    s3.put_bucket_accelerate_configuration(Bucket=BUCKET, AccelerateConfiguration={"Status": "Suspended"})
    s3.put_bucket_request_payment(Bucket=BUCKET, RequestPaymentConfiguration={"Payer": "BucketOwner"})
    s3.put_bucket_logging(Bucket=BUCKET, BucketLoggingStatus={})
    s3.put_bucket_notification_configuration(Bucket=BUCKET, NotificationConfiguration={})
    s3.put_bucket_ownership_controls(Bucket=BUCKET, OwnershipControls={"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]})
    block = {"PublicAccessBlockConfiguration": {"RestrictPublicBuckets": True}}
    s3.put_public_access_block(Bucket=BUCKET, **block)
    s3.create_bucket(Bucket="public")
    refused(s3.put_public_access_block, "NotImplemented", {}, Bucket="public", **block)
    refused(s3.put_bucket_versioning, "NotImplemented", {}, VersioningConfiguration={"Status": "Enabled", "MFADelete": "Enabled"})
    rule = {"Status": "Enabled", "Prefix": "", "NoncurrentVersionTransitions": [{"NoncurrentDays": 1, "StorageClass": "GLACIER"}]}
    refused(s3.put_bucket_lifecycle_configuration, "InvalidStorageClass", {}, LifecycleConfiguration={"Rules": [rule]})
    policy = {name: s3.get_bucket_acl(Bucket=BUCKET)[name] for name in ("Owner", "Grants")}
    s3.put_bucket_acl(Bucket=BUCKET, AccessControlPolicy=policy)
    policy["Grants"].append({"Grantee": {"Type": "CanonicalUser", "ID": "reader"}, "Permission": "WRITE"})
    refused(s3.put_bucket_acl, "NotImplemented", {}, AccessControlPolicy=policy)
    s3.head_bucket(Bucket=BUCKET)


def any_case() -> None:
    assert presigned("PUT", "/a%20b?X-Amz-Meta-Colour=Red&X-AMZ-TAGGING=a%3D1", b"value")[0] == 200
    assert s3.head_object(Bucket=BUCKET, Key="a b")["Metadata"] == {"colour": "Red"}
    assert s3.get_object_tagging(Bucket=BUCKET, Key="a b")["TagSet"] == [{"Key": "a", "Value": "1"}]
    assert presigned("PUT", "/locked?X-Amz-Server-Side-Encryption=AES256")[0] == 501
    listing = presigned("GET", "?list-type=2&encoding-type=URL&fetch-owner=True")[1]
    assert b"<Key>a%20b</Key>" in listing and b"<Owner>" in listing, listing


def retried(condition: dict[str, str], operation: str = "put_object", **arguments: Any) -> Any:
    """Has the SDK repeat a request whose first attempt was carried out, as it does after a 503."""
    client = connect()
    client.meta.events.register("before-call.s3", lambda params, **_: params["headers"].update(condition))
    client.meta.events.register_first("needs-retry.s3", lambda attempts, **_: 0 if attempts == 1 else None)
    answer = getattr(client, operation)(Bucket=BUCKET, Key="lock", **arguments)
    assert answer["ResponseMetadata"]["RetryAttempts"] == 1, answer
    return answer


def retries() -> None:
    absent = {"If-None-Match": "*"}
    first = retried(absent, Body=b"first")["ETag"]
    # Another call has the same bytes, and does not hold the lock.
    refused(lambda **_: retried(absent, Body=b"first"), "PreconditionFailed", {"Condition": "If-None-Match"})
    second = retried({"If-Match": first}, Body=bytes(MIB))["ETag"]
    refused(lambda **_: retried({"If-Match": first}, Body=bytes(MIB)), "PreconditionFailed", {"Condition": "If-Match"})
    s3.put_object(Bucket=BUCKET, Key="source", Body=b"third")
    retried({"If-Match": second}, "copy_object", CopySource=f"{BUCKET}/source")
    assert s3.get_object(Bucket=BUCKET, Key="lock")["Body"].read() == b"third"


def large_retries() -> None:
    first = retried({"If-None-Match": "*"}, Body=bytes(65 * MIB))["ETag"]
    retried({"If-Match": first}, Body=bytes(66 * MIB))
    refused(lambda **_: retried({"If-Match": first}, Body=bytes(66 * MIB)), "PreconditionFailed", {})
    assert s3.head_object(Bucket=BUCKET, Key="lock")["ContentLength"] == 66 * MIB


def form_fields() -> None:
    """Prints a signed form as arguments of curl."""
    for name, value in s3.generate_presigned_post(BUCKET, "key")["fields"].items():
        print(f"--form-string\n{name}={value}")


if __name__ == "__main__":
    s3 = connect()
    s3.create_bucket(Bucket=BUCKET)
    CHECKS = [details, first_part, making_buckets, deleted_buckets, settings, any_case, retries, large_retries, form_fields]
    {check.__name__: check for check in CHECKS}[sys.argv[1]]()
