#!/usr/bin/python3
"""What boto3 does with a store: s3_client.py ENDPOINT FILE, of more than 16 MiB. Fails where an answer is not S3's."""
import sys

import boto3
import urllib3
from boto3.s3.transfer import TransferConfig
from botocore.config import Config
from botocore.exceptions import ClientError

endpoint, path = sys.argv[1:]
settings = {"s3": {"addressing_style": "path"}, "retries": {"max_attempts": 2}}
client = boto3.client("s3", endpoint_url=endpoint, config=Config(signature_version="s3v4", **settings))
# It signs forms and URLs as in former times.
older_client = boto3.client("s3", endpoint_url=endpoint, config=Config(**settings))


def refused(code, call, **arguments):
    """Fails unless the call is refused with this code."""
    try:
        call(**arguments)
    except ClientError as error:
        assert error.response["Error"]["Code"] == code, error
    else:
        raise AssertionError(f"{call.__name__} was not refused with {code}")


def put_if(field, tag, body):
    """Stores an object on a condition, which Debian's boto3 has no parameter for."""

    def add(params, **_):
        params["headers"][field] = tag

    client.meta.events.register_first("before-call.s3.PutObject", add)
    try:
        client.put_object(Bucket="boto3", Key="once", Body=body)
    finally:
        client.meta.events.unregister("before-call.s3.PutObject", add)


def post(form, name, body, **others):
    """Sends a form as a browser does; returns the status, and what S3 calls the error."""
    fields = {**form["fields"], **others, "file": (name, body)}
    answer = urllib3.PoolManager().request("POST", form["url"], fields=fields)
    return answer.status, answer.data.partition(b"<Code>")[2].partition(b"</Code>")[0].decode()


client.create_bucket(Bucket="boto3")
with open(path, "rb") as file:
    value = file.read()

client.upload_file(
    path, "boto3", "parts", ExtraArgs={"Metadata": {"colour": "blue"}, "ContentType": "image/png"},
    Config=TransferConfig(multipart_threshold=5 << 20, multipart_chunksize=5 << 20, max_concurrency=4),
)
head = client.head_object(Bucket="boto3", Key="parts")
assert head["ContentLength"] == len(value) and head["ETag"].endswith('-4"'), head
assert head["Metadata"] == {"colour": "blue"} and head["ContentType"] == "image/png", head
part = client.get_object(Bucket="boto3", Key="parts", Range="bytes=5242870-5242889", IfMatch=head["ETag"])
assert part["Body"].read() == value[5242870:5242890]
assert client.get_object(Bucket="boto3", Key="parts")["Body"].read() == value

client.copy_object(Bucket="boto3", Key="copy", CopySource="boto3/parts")
copy = client.get_object(Bucket="boto3", Key="copy")
assert copy["Body"].read() == value and copy["Metadata"] == {"colour": "blue"}

client.put_object(Bucket="boto3", Key="once", Body=b"first")
refused("PreconditionFailed", client.get_object, Bucket="boto3", Key="once", IfMatch='"other"')
tag = client.head_object(Bucket="boto3", Key="once")["ETag"]
refused("304", client.head_object, Bucket="boto3", Key="once", IfNoneMatch=tag)
put_if("If-Match", tag, b"second")
refused("PreconditionFailed", put_if, field="If-Match", tag=tag, body=b"third")
refused("PreconditionFailed", put_if, field="If-None-Match", tag="*", body=b"third")
assert client.get_object(Bucket="boto3", Key="once")["Body"].read() == b"second"
refused("NoSuchKey", client.get_object, Bucket="boto3", Key="never")
refused("BucketNotEmpty", client.delete_bucket, Bucket="boto3")

form = client.generate_presigned_post(
    "boto3", "forms/${filename}", Fields={"x-amz-meta-colour": "red"},
    Conditions=[{"x-amz-meta-colour": "red"}, ["content-length-range", 1, len(value)]],
)
assert post(form, "a b", value) == (204, "")
sent = client.get_object(Bucket="boto3", Key="forms/a b")
assert sent["Body"].read() == value and sent["Metadata"] == {"colour": "red"}, sent
assert post(form, "c", value + b"x") == (400, "EntityTooLarge")
assert post(form, "c", b"") == (400, "EntityTooSmall")
assert post(form, "c", value, key="elsewhere") == (403, "AccessDenied")
assert post(form, "c", value, acl="private") == (403, "AccessDenied")
assert post(form, "c", value, **{"x-amz-signature": "0" * 64}) == (403, "SignatureDoesNotMatch")
form = older_client.generate_presigned_post("boto3", "forms/older")
assert post(form, "d", value) == (204, "")
assert post(form, "d", value, signature="AAAA") == (403, "SignatureDoesNotMatch")
refused("404", client.head_object, Bucket="boto3", Key="forms/c")

keys = [f"many/{number}" for number in range(50)]
for key in keys:
    client.put_object(Bucket="boto3", Key=key, Body=key.encode())
pages = client.get_paginator("list_objects_v2").paginate(Bucket="boto3", Prefix="many/", PaginationConfig={"PageSize": 7})
assert sorted(keys) == [entry["Key"] for page in pages for entry in page["Contents"]]
gone = client.delete_objects(Bucket="boto3", Delete={"Objects": [{"Key": key} for key in keys + ["parts", "copy", "once", "forms/a b", "forms/older"]]})
assert len(gone["Deleted"]) == 55 and "Errors" not in gone, gone
client.delete_bucket(Bucket="boto3")
