"""Objects as AWS's Common Runtime stores and reads them, which Mountpoint and the faster SDKs use: s3_crt.py HOST:PORT BUCKET"""
import os
import pathlib
import sys

from awscrt import auth, http, io, s3

MIB = 1 << 20
bootstrap = io.ClientBootstrap.get_or_create_static_default()
keys = auth.AwsCredentialsProvider.new_static(os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"])
client = s3.S3Client(
    bootstrap=bootstrap, region="us-east-1", tls_mode=s3.S3RequestTlsMode.DISABLED,
    signing_config=s3.create_default_s3_signing_config(region="us-east-1", credential_provider=keys), part_size=5 * MIB)


def request(method: str, key: str, *fields: tuple[str, str]) -> http.HttpRequest:
    return http.HttpRequest(method, f"/{sys.argv[2]}/{key}", http.HttpHeaders([("Host", sys.argv[1]), *fields]))


def put(key: str, value: bytes) -> None:
    pathlib.Path("sent").write_bytes(value)
    checksum = s3.S3ChecksumConfig(algorithm=s3.S3ChecksumAlgorithm.CRC32C, location=s3.S3ChecksumLocation.TRAILER)
    client.make_request(
        type=s3.S3RequestType.PUT_OBJECT, request=request("PUT", key, ("Content-Length", str(len(value)))),
        send_filepath="sent", checksum_config=checksum).finished_future.result(200)


def get(key: str, validates: bool, *fields: tuple[str, str]) -> bytes:
    """With `validates` the runtime asks for part 1 first, and else for a range."""
    client.make_request(
        type=s3.S3RequestType.GET_OBJECT, request=request("GET", key, *fields), recv_filepath="received",
        checksum_config=s3.S3ChecksumConfig(validate_response=validates)).finished_future.result(200)
    return pathlib.Path("received").read_bytes()


for size in (0, 1, 5 * MIB, 11 * MIB):
    value = os.urandom(size)
    put(f"of-{size}", value)
    for validates in (False, True):
        assert get(f"of-{size}", validates) == value, (size, validates)
assert get(f"of-{size}", False, ("Range", "bytes=100-6000000")) == value[100:6000001]
try:
    get("absent", False)
    raise SystemExit("an absent object was read")
except s3.S3ResponseError as error:
    assert b"<Key>absent</Key>" in error.body, error.body
