import KVCore
import KVHTTP
import KVS3
import Testing

struct STSRequestTests {
  private static let form = "Content-Type: application/x-www-form-urlencoded; charset=utf-8"

  private static func signed(for service: String) -> String {
    "Authorization: AWS4-HMAC-SHA256 Credential=a/20300101/r/\(service)/aws4_request"
  }

  private func head(_ lines: String) throws -> HTTPRequestHead {
    let all = lines.split(separator: "\n")
    let bytes = Array((["\(all[0]) HTTP/1.1", "Host: a"] + all.dropFirst() + ["", ""]).joined(separator: "\r\n").utf8)
    guard case .head(let head, _) = try HTTPRequestHead.parse(bytes.span) else { throw S3Error(.incompleteBody) }
    return head
  }

  private func call(_ body: String) throws -> STSRequest {
    try STSRequest(STSRequest.parameters(head("POST /"), body: Array(body.utf8)))
  }

  @Test(arguments: [
    ("POST /\n\(form)", true), ("POST /?Action=AssumeRole", true), ("POST /sts\n\(signed(for: "sts"))", true),
    ("GET /?Action=GetCallerIdentity\n\(signed(for: "sts"))", true),
    ("GET /?Action=A&X-Amz-Algorithm=a&X-Amz-Credential=a%2F20300101%2Fr%2Fsts%2Faws4_request", true),
    ("GET /?Action=AssumeRole\n\(signed(for: "s3"))", false), ("GET /?Action=AssumeRole", false), ("POST /", false),
    ("POST /bbb?delete\n\(form)\n\(signed(for: "s3"))", false),
  ])
  func onlyCallsOfSTSAreTakenAsSuch(request: String, isSTS: Bool) throws {
    #expect(try (S3Request(head(request), domain: nil)?.action == .tokenService) == isSTS)
  }

  @Test func whatCannotLimitASessionIsIgnored() throws {
    let tags = (1...50).map { "Tags.member.\($0).Key=k&Tags.member.\($0).Value=v&TransitiveTagKeys.member.\($0)=k" }
    let body = "Action=AssumeRole&Version=2011-06-15&RoleArn=x&ExternalId=y&PolicyArns=&" + tags.joined(separator: "&")
    guard case .assumeRole(let terms) = try call(body) else { throw S3Error(.invalidAction) }
    #expect(terms.seconds == 3600 && terms.sessionName == nil && terms.policy == nil)
  }

  @Test(arguments: [
    ("GetSessionToken", S3Error.Code.invalidAction), ("", .invalidAction), ("AssumeRole&Action=A", .validationError),
    ("AssumeRole&DurationSeconds=899", .validationError), ("AssumeRole&DurationSeconds=43201", .validationError),
    ("AssumeRole&DurationSeconds=", .validationError), ("AssumeRole&RoleSessionName=a%0Ab", .validationError),
    ("AssumeRole&RoleSessionName=a/b", .validationError), ("AssumeRole&Policy=", .malformedPolicyDocument),
    ("AssumeRole&policy={}", .validationError), ("AssumeRole&PolicyArns.member.1.arn=a", .validationError),
    ("AssumeRole&Policy=%zz", .validationError),
  ])
  func aCallThatCannotBeServedAsAskedIsRefused(parameters: String, code: S3Error.Code) {
    #expect(#expect(throws: S3Error.self) { try call("Action=\(parameters)") }?.code == code)
  }

  /// The expectations are the actions that AWS's reference requires.
  @Test(arguments: [
    ("GET /", "ListAllMyBuckets *"), ("HEAD /bbb", "ListBucket bbb"), ("DELETE /bbb", "DeleteBucket bbb"),
    ("GET /bbb?prefix=p", "ListBucket bbb with the prefix 'p'"), ("GET /bbb?uploads", "ListBucketMultipartUploads bbb"),
    ("GET /bbb?versions", "ListBucketVersions bbb with the prefix ''"), ("GET /bbb?location", "GetBucketLocation bbb"),
    (
      "PUT /bbb\nx-amz-bucket-object-lock-enabled: true",
      "CreateBucket bbb, PutBucketObjectLockConfiguration bbb, PutBucketVersioning bbb"
    ),
    ("DELETE /bbb?cors", "PutBucketCORS bbb"), ("DELETE /bbb?policy", "DeleteBucketPolicy bbb"),
    ("DELETE /bbb?tagging", "PutBucketTagging bbb"), ("PUT /bbb?acl", "PutBucketAcl bbb"),
    ("HEAD /bbb/k", "GetObject bbb/k"), ("GET /bbb/k?versionId=null", "GetObjectVersion bbb/k"),
    ("GET /bbb/k?attributes\nx-amz-object-attributes: ETag", "GetObject bbb/k, GetObjectAttributes bbb/k"),
    ("GET /bbb/k?tagging&versionId=null", "GetObjectVersionTagging bbb/k"),
    ("DELETE /bbb/k?tagging", "DeleteObjectTagging bbb/k"), ("PUT /bbb/k?legal-hold", "PutObjectLegalHold bbb/k"),
    (
      "PUT /bbb/k?retention\nx-amz-bypass-governance-retention: true",
      "PutObjectRetention bbb/k, BypassGovernanceRetention bbb/k"
    ),
    ("PUT /bbb/k\nIf-None-Match: *", "PutObject bbb/k"),
    ("PUT /bbb/k\nIf-Match: *", "PutObject bbb/k, GetObject bbb/k"),
    ("POST /bbb/k?uploads\nx-amz-tagging: a=b", "PutObject bbb/k, PutObjectTagging bbb/k"),
    ("PUT /bbb/k\nx-amz-object-lock-mode: COMPLIANCE", "PutObject bbb/k, PutObjectRetention bbb/k"),
    ("PUT /bbb/k\nx-amz-copy-source: src/a+b", "PutObject bbb/k, GetObject src/a b, GetObject src/a+b"),
    (
      "PUT /bbb/k?uploadId=u&partNumber=1\nx-amz-copy-source: src/a?versionId=null",
      "PutObject bbb/k, GetObjectVersion src/a"
    ),
    ("GET /bbb/k?uploadId=u", "ListMultipartUploadParts bbb/k"),
    ("DELETE /bbb/k?uploadId=u", "AbortMultipartUpload bbb/k"),
    ("DELETE /bbb/k", "DeleteObject bbb/k"),
    (
      "DELETE /bbb/k?versionId=null\nx-amz-bypass-governance-retention: true",
      "DeleteObjectVersion bbb/k, BypassGovernanceRetention bbb/k"
    ),
    ("GET /bbb?prefix=\(String(repeating: "p", count: Key.bytesMax + 1))", "never"),
    ("GET /bbb?\(SlotsRequest.parameter)", "never"), ("GET /bbb?\(SiteRequest.parameter)", "never"),
  ])
  func eachRequestNeedsTheActionsOfAWS(request: String, actions: String) throws {
    let head = try head(request)
    let requests = try S3Request(head).policyRequests(head)
    let text = requests?.map { $0.description.dropFirst(3).replacing(" on arn:aws:s3:::", with: " ") }
    #expect(text?.joined(separator: ", ") ?? "never" == actions)
  }
}
