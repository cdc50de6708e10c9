import KVCore
import KVHTTP
import KVS3
import Testing

struct S3RequestTests {
  private static func request(
    _ line: String, _ fields: HTTPFields = ["x-amz-date": "-"], host: String = "localhost:7776", domain: String? = nil
  ) throws(S3Error) -> S3Request? {
    let text = "\(line) HTTP/1.1\r\nHost: \(host)\r\n"
    var bytes = Array(text.utf8)
    fields.encode(into: &bytes)
    guard case .head(let head, _) = try? HTTPRequestHead.parse(bytes.span) else {
      preconditionFailure("\(line) is no request")
    }
    return try S3Request(head, domain: domain)
  }

  @Test(
    arguments: [
      ("GET /b/k", [:], nil), ("PUT /b/k", ["Authorization": "Bearer kvnode_1"], nil),
      ("GET /b/k", ["Authorization": "AWS4-HMAC-SHA256 Credential=a"], "bbb/k"),
      ("GET /b/k", ["Authorization": "AWS AK:signature"], "bbb/k"), ("GET /b/k", ["X-Amz-Acl": "private"], "bbb/k"),
      ("GET /b/k", ["amz-sdk-request": "attempt=1"], "bbb/k"), ("GET /b/k", ["x-amazing": "1"], nil),
      ("GET /b/k?a&X-Amz-Signature=1", [:], "bbb/k"), ("GET /b/k?X-Amz-Algorithm=1", [:], "bbb/k"),
      ("GET /b/k?Signature=1&AWSAccessKeyId=a&Expires=1", [:], "bbb/k"), ("GET /b/k?Expires=1", [:], nil),
      ("GET /b/k?Signature=1&Key-Pair-Id=a&Expires=1", [:], nil),
      ("GET /b/k?q=X-Amz-Signature=1", [:], nil), ("GET /b/k", ["x-amz-cf-id": "1"], nil),
      ("GET /b/?list-type=2", [:], "bbb/"), ("GET /b/?location", [:], "bbb/"), ("GET /b/?location=", [:], "bbb/"),
      ("GET /b/?versions", [:], "bbb/"), ("GET /b/k?versions", [:], nil), ("GET /b/?list&versions", [:], nil),
      ("GET /b/?uploads", [:], "bbb/"), ("GET /b/k?location=here", [:], nil), ("GET /b/k?versionId=null", [:], "bbb/k"),
      ("OPTIONS /b/k?X-Amz-Signature=1", [:], nil), ("PUT /b/k", ["Content-Type": "multipart/form-data"], nil),
      ("POST /b/", ["Content-Type": "Multipart/Form-Data; boundary=a"], "bbb/"),
      ("POST /b/?delete=", [:], "bbb/"), ("GET /b/k?delete", [:], nil), ("GET /b/k?x-amz-acl=private", [:], nil),
      ("HEAD /b/", ["User-Agent": "MinIO (linux; amd64) minio-go/v7"], "bbb/"),
      ("GET /b/k", ["User-Agent": "duckdb/v1.5.1(linux_amd64)"], "bbb/k"),
      ("GET /No_Bucket/k", ["User-Agent": "duckdb/v1.5.1(linux_amd64)"], nil),
      ("GET /b/k?version=1", ["User-Agent": "duckdb/v1.5.1(linux_amd64)"], nil),
      ("POST /b/", ["Content-Type": "application/x-www-form-urlencoded"], nil),
    ] as [(String, HTTPFields, String?)])
  func onlyWhatS3HasMakesARequestItsOwn(line: String, fields: HTTPFields, resource: String?) throws {
    let request = try Self.request(line.replacing("/b/", with: "/bbb/"), fields)
    #expect(request.map { "\($0.bucket ?? "")/\(String(decoding: $0.key ?? [], as: UTF8.self))" } == resource)
  }

  @Test func aPartWithoutAnUploadIsNoObject() {
    #expect(throws: S3Error.self) { try Self.request("PUT /bbb/k?partNumber=1") }
  }

  @Test(arguments: [S3Checksum.Algorithm.crc32, .crc32c, .sha1, .sha256])
  func aCompositeChecksumMayLackTheNumberOfParts(algorithm: S3Checksum.Algorithm) throws {
    let made = S3Checksum(algorithm, compositeDigest: [1, 2, 3, 4], partCount: 3)
    for (stated, isRight) in [("AQIDBA==-3", true), ("AQIDBA==", true), ("AQIDBA==-2", false), ("AQIDBB==", false)] {
      var fields = HTTPFields()
      fields.append(algorithm.field, stated)
      let head = HTTPRequestHead(method: "POST", target: HTTPTarget(key: Array("b/k".utf8)), fields: fields)
      let request = try #require(try S3ChecksumRequest(head))
      if isRight { try request.check(made) } else { #expect(throws: S3Error.self) { try request.check(made) } }
    }
  }

  /// A plain HTTP client is told in plain HTTP what is wrong with its query.
  @Test(arguments: ["a=%ZZ", "x-amz-acl=private", "q=X-Amz-Signature=1&%ZZ"])
  func aQueryThatIsNotSignedMakesNoRequestOneOfS3(query: String) throws {
    let head = HTTPRequestHead(method: "GET", target: HTTPTarget(key: Array("k".utf8), query: Array(query.utf8)))
    #expect(!S3Request.isS3Request(head, domain: nil))
  }

  @Test func aFieldInAQueryThatIsNotSignedIsHonouredOrRefused() throws {
    func head(_ query: String) throws(S3Error) -> HTTPRequestHead {
      let target = HTTPTarget(key: Array("k".utf8), query: Array(query.utf8))
      return try HTTPRequestHead(method: "PUT", target: target, fields: ["x-amz-acl": "private"]).withFieldsOfURL()
    }
    #expect(try head("X-Amz-Copy-Source=b%2Fk&x-amz-acl=private").fields["x-amz-copy-source"] == "b/k")
    for query in ["x-amz-acl=public-read", "X-Amz-Content-Sha256=00", "x-amz-meta-a=1&x-amz-meta-a=2"] {
      #expect(throws: S3Error.self) { try head(query) }
    }
  }

  @Test func whatURLsSayIsMadeFitForFields() throws {
    func head(_ parameter: String) throws(S3Error) -> HTTPRequestHead {
      let target = HTTPTarget(key: Array("k".utf8), query: Array("X-Amz-Signature=1&\(parameter)".utf8))
      return try HTTPRequestHead(method: "GET", target: target).withFieldsOfURL()
    }
    #expect(try head("x-amz-meta-a=%20b%09").fields["x-amz-meta-a"] == "b")
    for parameter in ["x-amz-meta-%20=b", "x-amz-meta-%C3%A9=b", "x-amz-meta-a=%0A"] {
      expect(.invalidArgument) { try head(parameter) }
    }
  }

  @Test(arguments: [
    ("bbb.s3.example.com", "bbb", "c/d"), ("BBB.S3.example.com:80", "bbb", "c/d"),
    ("a.bbb.s3.example.com", "a.bbb", "c/d"),
    ("s3.example.com", "ccc", "d"), ("other.example.com", "ccc", "d"),
  ])
  func aBucketMayBePartOfTheHost(host: String, bucket: String, key: String) throws {
    let path = key == "d" ? "/ccc/d" : "/c/d"
    let request = try #require(try Self.request("GET \(path)", host: host, domain: "s3.example.com"))
    #expect(request.bucket == bucket)
    #expect(request.key == Array(key.utf8))
  }

  @Test func aHostWithABucketIsEnough() throws {
    #expect(try Self.request("GET /k", [:], host: "bbb.s3", domain: "s3")?.bucket == "bbb")
    #expect(try Self.request("GET /k", [:], host: "s3", domain: "s3") == nil)
  }

  @Test(
    arguments: [
      ("PUT /bbb", .createBucket), ("PUT /bbb/", .createBucket), ("HEAD /bbb", .headBucket),
      ("DELETE /bbb", .deleteBucket),
      ("GET /bbb?location", .bucketSetting(.location)), ("GET /bbb?policy", .bucketSetting(.policy)),
      ("GET /bbb?policyStatus", .bucketSetting(.policyStatus)), ("GET /bbb?object-lock=", .bucketSetting(.objectLock)),
      ("GET /bbb?tagging", .getBucketTagging), ("PUT /bbb?tagging", .putBucketTagging),
      ("DELETE /bbb?tagging", .deleteBucketTagging), ("POST /bbb?delete", .deleteObjects),
      ("GET /bbb?acl", .getACL), ("GET /bbb/k?acl", .getACL), ("PUT /bbb/k?acl", .putACL(canned: nil)),
      ("PUT /bbb/k", .putObject), ("PUT /bbb/k?x-id=PutObject", .putObject), ("DELETE /bbb/k", .deleteObject),
      ("DELETE /bbb/k?versionId=null", .deleteObject), ("GET /bbb/k?tagging", .getObjectTagging),
      ("PUT /bbb/k?tagging", .putObjectTagging), ("DELETE /bbb/k?tagging", .deleteObjectTagging),
      ("POST /bbb/k?uploads", .createUpload), ("POST /bbb/k?uploadId=u", .completeUpload(uploadID: "u")),
      ("DELETE /bbb/k?uploadId=u", .abortUpload(uploadID: "u")),
      ("PUT /bbb/k?partNumber=10000&uploadId=u", .uploadPart(number: 10_000, uploadID: "u")),
      ("GET /bbb/k?retention", .getLock(.retention)), ("PUT /bbb/k?legal-hold", .putLock(.legalHold)),
      ("PUT /bbb?versioning", .putBucketSetting(.versioning)),
      ("DELETE /bbb?lifecycle", .deleteBucketSetting(.lifecycle)), ("DELETE /bbb?metrics", .deleteBucketSetting(nil)),
      ("DELETE /bbb?versioning", .notImplemented("deleting ?versioning of a bucket")),
      ("GET /bbb?metrics", .notImplemented("?metrics of a bucket")),
      ("POST /bbb/k?select&select-type=2", .notImplemented("?select of an object")),
    ] as [(String, S3Action)])
  func methodAndQuerySayWhatIsAskedFor(line: String, action: S3Action) throws {
    #expect(try Self.request(line)?.action == action)
  }

  @Test(arguments: [
    ("x-amz-server-side-encryption", "AES256"), ("x-amz-server-side-encryption-customer-key", "k"),
    ("x-amz-object-lock-other", "ON"), ("x-amz-write-offset-bytes", "5"),
  ])
  func whatWouldBeMissedIsNotPassedOver(name: String, value: String) throws {
    let action = try #require(try Self.request("PUT /bbb/k", [name: value])).action
    guard case .notImplemented = action else {
      Issue.record("\(action)")
      return
    }
  }

  @Test(
    arguments: [
      ("GET /bbb?max-keys=blah", .invalidArgument), ("GET /bbb?max-keys=-1", .invalidArgument),
      ("GET /bbb?encoding-type=xml", .invalidArgument),
      ("GET /bbb?list-type=2&continuation-token=%21", .invalidArgument),
      ("GET /bbb/%AE", .invalidURI), ("GET /bbb/k?a=%2", .invalidURI),
      ("PUT /bbb/k?versionId=ffffffffffffff00fffe", .invalidArgument), ("DELETE /bbb/k?retention", .invalidRequest),
      ("GET /bbb/k?versionId=1", .noSuchVersion), ("PUT /bbb/k?uploadId=u", .invalidArgument),
      ("PUT /bbb/k?uploadId=u&partNumber=0", .invalidArgument),
      ("PUT /bbb/k?uploadId=u&partNumber=10001", .invalidArgument), ("POST /bbb/k", .methodNotAllowed),
      ("POST /bbb", .preconditionFailed),
      ("PATCH /bbb/k", .methodNotAllowed), ("GET /bbb/\(String(repeating: "k", count: 1021))", .keyTooLong),
      ("GET //k", .invalidBucketName), ("GET /bbb/k?response-expires=a%0D%0Ab", .invalidArgument),
    ] as [(String, S3Error.Code)])
  func whatIsWrongHasItsCode(line: String, code: S3Error.Code) {
    let error = #expect(throws: S3Error.self) { try Self.request(line) }
    #expect(error?.code == code)
  }

  @Test(arguments: [("%C2%80", true), ("%C2%AE%C2%8A-", true), ("%C2%9F", true), ("%C2%A0", false), ("%C3%80", false)])
  func aKeyWithAC1ControlCharacterIsAccepted(encoded: String, hasControl: Bool) throws {
    let text = Array(encoded.utf8)
    _ = try Self.request("GET /bbb/\(encoded)")
    #expect(S3ObjectKey.hasC1Control(try PercentCoding.decode(text.span)) == hasControl)
  }

  @Test(arguments: [
    "PUT /bbb/k?cors", "DELETE /bbb/k?policy=", "DELETE /bbb/k?acl", "DELETE /bbb?acl", "DELETE /bbb/k?partNumber=1",
    "DELETE /bbb/k?uploads", "DELETE /bbb/k?uploadId=u&partNumber=1", "PUT /bbb/k?%63ors", "PUT /bbb/k?cors=1",
    "PUT /bbb/k?upload=00", "DELETE /bbb/k?list", "GET /bbb/k?status", "HEAD /bbb/k?tagging", "GET /?acl",
    "PUT /bbb/k?unheard-of", "DELETE /bbb?unheard-of=", "PUT /bbb/k?acl&tagging", "DELETE /bbb/k?tagging&uploadId=u",
  ])
  func aMisplacedNameInTheQueryIsRefused(line: String) {
    let error = #expect(throws: S3Error.self) { try Self.request(line) }
    #expect(error?.code == .invalidRequest)
  }

  @Test(arguments: ["x-id=PutObject", "id=7&from=mail", "x-amz-meta-empty=&X-Amz-Security-Token=", "content-type="])
  func anApplicationMayAddItsOwnParameters(query: String) throws {
    #expect(try Self.request("PUT /bbb/k?\(query)")?.action == .putObject)
    #expect(try Self.request("DELETE /bbb/k?\(query)")?.action == .deleteObject)
    #expect(try Self.request("GET /bbb/k?download&\(query)")?.action == Self.request("GET /bbb/k")?.action)
  }

  @Test(arguments: ["abc", "1ab", "a-b.c", String(repeating: "a", count: 63), "1.2.3", "1.2.3.4a"])
  func bucketsMayBeCalledSo(name: String) throws { #expect(try Self.request("PUT /\(name)")?.bucket == name) }

  @Test(arguments: [
    "a", "aa", String(repeating: "a", count: 64), "_abc", "foo_bar", "Foo", "foo-", "-foo", "foo..bar", "foo.-bar",
    "foo-.bar", "foo.", "192.168.5.4", "f%C3%B6o",
  ])
  func bucketsMayNotBeCalledSo(name: String) {
    let error = #expect(throws: S3Error.self) { try Self.request("PUT /\(name)") }
    #expect(error?.code == .invalidBucketName)
  }

  @Test func listingsTakeTheirOptions() throws {
    guard
      case .listObjects(let first) = try Self.request(
        "GET /bbb?prefix=a+b&delimiter=%2F&marker=%0A&max-keys=5000&encoding-type=url")?.action,
      case .listObjects(let second) = try Self.request(
        "GET /bbb?list-type=2&delimiter=&start-after=a&continuation-token=\(S3ObjectListing.token(after: [0xFF]))")?
        .action
    else { throw S3Error(.internalError) }
    #expect((first.form, first.prefix, first.delimiter, first.after) == (.version1, Array("a b".utf8), [0x2F], [0x0A]))
    #expect(first.max == 1000 && first.encodesKeys && first.fetchesOwner)
    #expect((second.form, second.delimiter, second.after, second.marker) == (.version2, nil, [0xFF], [0x61]))
    #expect(second.max == 1000 && !second.encodesKeys && !second.fetchesOwner)
  }

  @Test func anEmptyTokenIsTheBeginning() throws {
    guard case .listObjects(let listing) = try Self.request("GET /bbb?list-type=2&continuation-token=")?.action else {
      throw S3Error(.internalError)
    }
    #expect(listing.after == nil)
    #expect(listing.continuationToken == "")
  }

  @Test(arguments: [
    ("bbb/k", "k", nil), ("/bbb/k", "k", nil), ("bbb/%3FversionId%20%C3%A9%2B/", "?versionId é+/", nil),
    ("bbb/k?versionId=null", "k", nil), ("bbb/a+b%2B", "a b+", "a+b+"),
  ])
  func aSourceIsPercentEncodedAndAPlusMayBeABlank(source: String, key: String, other: String?) throws {
    guard case .copyObject(let copy) = try Self.request("PUT /ccc/k", ["x-amz-copy-source": source])?.action else {
      throw S3Error(.internalError)
    }
    #expect(copy.bucket == "bbb")
    #expect(String(decoding: copy.key, as: UTF8.self) == key)
    #expect(copy.keyWithPluses.map { String(decoding: $0, as: UTF8.self) } == other)
  }

  @Test(arguments: ["0-2", "bytes=0", "bytes=hello-world", "bytes=0-bar", "bytes=hello-", "bytes=0-2,3-5", "bytes=-3"])
  func aSourcesRangeHasBothEnds(range: String) {
    let fields: HTTPFields = ["x-amz-copy-source": "bbb/k", "x-amz-copy-source-range": range]
    let error = #expect(throws: S3Error.self) { try Self.request("PUT /ccc/k?uploadId=u&partNumber=1", fields) }
    #expect(error?.code == .invalidArgument)
  }

  @Test func anAnswerMayHaveOtherFields() throws {
    let line = "GET /bbb/k?partNumber=2&response-content-type=text%2Fplain&response-expires=+%E9"
    guard case .getObject(let reading) = try Self.request(line, ["x-amz-checksum-mode": "ENABLED"])?.action else {
      throw S3Error(.internalError)
    }
    #expect(reading.part == 2 && reading.wantsChecksum)
    #expect(reading.overrides.map(\.name) == ["Content-Type", "Expires"])
    #expect(reading.overrides.map(\.value) == ["text/plain", "\u{E9}"])
  }
}
