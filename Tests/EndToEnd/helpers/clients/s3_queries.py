#!/usr/bin/python3
"""Sends every query of botocore's model of S3 with every method to every kind of target: s3_queries.py HOST PORT

Fails if a query that the model does not have for that method and target is not refused, if one that it has is refused as
misplaced, or if any of them changes the object or a bucket.
"""
import http.client
import itertools
import sys
from dataclasses import dataclass
from typing import Iterator
from urllib.parse import parse_qsl, urlencode

import botocore.session

METHODS = ["GET", "HEAD", "PUT", "POST", "DELETE"]
# The bucket is empty, so that nothing but its query keeps a DELETE from deleting it.
PATHS = {"/": "/", "/{Bucket}": "/empty", "/{Bucket}/{Key+}": "/full/key"}
OF_KVNODE = ["cluster", "health", "history", "layout", "list", "message", "owners", "parts", "pass", "status", "upload"]
VALUES = {"versionId": "null", "encoding-type": "url", "continuation-token": "YQ==", "uploadId": "00"}
# Applications use it too often, and S3 only beside a sub-resource.
LEFT_TO_APPLICATIONS = {"id"}
EXTENSIONS = {
    # kvnode encodes the key in a list of parts, if it is asked to.
    ("GET", "/{Bucket}/{Key+}"): {"encoding-type"},
    # The model of Debian 12 is too old for these.
    ("GET", "/"): {"continuation-token", "prefix"},
    ("HEAD", "/{Bucket}/{Key+}"): {
        f"response-{name}"
        for name in ["cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires"]
    },
}

Query = tuple[tuple[str, str], ...]


@dataclass(frozen=True)
class Operation:
    method: str
    target: str
    required: Query
    optional: Query


def operations() -> Iterator[Operation]:
    model = botocore.session.get_session().get_service_model("s3")
    for name in model.operation_names:
        operation = model.operation_model(name)
        target, _, query = operation.http["requestUri"].partition("?")
        required, optional = parse_qsl(query, keep_blank_values=True), []
        shape = operation.input_shape
        for member, details in shape.members.items() if shape else []:
            if details.serialization.get("location") == "querystring":
                parameter = details.serialization["name"]
                (required if member in shape.required_members else optional).append((parameter, VALUES.get(parameter, "1")))
        yield Operation(operation.http["method"], target, tuple(required), tuple(optional))


def ask(method: str, path: str, query: Query = (), body: bytes = b"") -> tuple[int, bytes]:
    connection.request(method, f"{path}?{urlencode(query)}".rstrip("?="), body, {"x-amz-date": "20260101T000000Z"})
    answer = connection.getresponse()
    return answer.status, answer.read()


def restore() -> None:
    for path, body in [("/empty", b""), ("/full", b""), ("/full/key", b"value")]:
        assert ask("PUT", path, body=body)[0] == 200


def is_intact() -> bool:
    return ask("GET", "/full/key") == (200, b"value") and ask("HEAD", "/empty")[0] == 200


def fault(method: str, target: str, query: Query) -> str | None:
    """What is wrong with the node's handling of the request."""
    own = [each for each in model if (each.method, each.target) == (method, target)]
    allowed = {name for each in own for name, _ in each.required + each.optional} | EXTENSIONS.get((method, target), set())
    is_misplaced = not {name for name, _ in query} <= allowed | LEFT_TO_APPLICATIONS
    status, answer = ask(method, PATHS[target], query)
    if is_misplaced and status not in (400, 405, 412, 501):
        return f"is answered with {status}"
    is_operation = any(query in (each.required, each.required + each.optional) for each in own)
    if is_operation and b"nothing was done" in answer:
        return "is refused"
    # With nothing but options, these are PutObject and DeleteObject.
    is_plain = not is_misplaced and {name for name, _ in query} <= LEFT_TO_APPLICATIONS | {"versionId"}
    if method in ("PUT", "POST", "DELETE") and not is_intact():
        restore()
        return None if is_plain else "changes the object or the bucket"
    return None


connection = http.client.HTTPConnection(sys.argv[1], int(sys.argv[2]), timeout=120)
model = list(operations())
queries = {query for each in model for query in (each.required, each.required + each.optional) if query}
queries |= {(parameter,) for query in queries for parameter in query} | {((name, ""),) for name in OF_KVNODE}
assert len(queries) > 80, len(queries)
restore()
faults = []
for request in itertools.product(METHODS, PATHS, sorted(queries)):
    if reason := fault(*request):
        faults.append(f"{request[0]} {PATHS[request[1]]}?{urlencode(request[2])} {reason}")
        restore()
print(f"{len(faults)} faults in {len(METHODS) * len(PATHS) * len(queries)} requests", *faults[:20], sep="\n")
sys.exit(bool(faults))
