import KVHTTP
import KVLinux
import KVS3
import Testing

/// The key and the time of AWS's own examples.
enum Example {
  static let accessKey = "AKIAIOSFODNN7EXAMPLE"
  static let secret = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"
  static let hashes = S3Hashes(
    sha256: SHA256.digest, hmac: { HMACSHA256.code($0, key: $1) }, hmacSHA1: { HMACSHA1.code($0, key: $1) })
  static let now = HTTPDate(secondsSince1970: HTTPDate.seconds(year: 2013, month: 5, day: 24))

  static func head(_ line: String, _ fields: HTTPFields) throws -> HTTPRequestHead {
    var bytes = Array("\(line) HTTP/1.1\r\n".utf8)
    fields.encode(into: &bytes)
    guard case .head(let head, _) = try HTTPRequestHead.parse(bytes.span) else { throw S3Error(.internalError) }
    return head
  }

  /// A head that is signed in a field.
  static func head(
    _ line: String, payload: String, names: String, signature: String, region: String = "us-east-1",
    _ further: HTTPFields = [:]
  ) throws -> HTTPRequestHead {
    var fields = further
    if !fields.contains("Host") { fields.append("Host", "localhost:7776") }
    fields.append("X-Amz-Date", "20130524T000000Z")
    fields.append("X-Amz-Content-SHA256", payload)
    let credential = "\(accessKey)/20130524/\(region)/s3/aws4_request"
    fields.append(
      "Authorization", "AWS4-HMAC-SHA256 Credential=\(credential), SignedHeaders=\(names), Signature=\(signature)")
    return try head(line, fields)
  }

  static func verify(
    _ head: HTTPRequestHead, secret: String = secret, after seconds: Int = 0
  ) throws -> (S3Authorization, S3SigningSeed) {
    guard let authorization = try S3Authorization(head) else { throw S3Error(.internalError, "nothing is signed") }
    let time = HTTPDate(secondsSince1970: now.secondsSince1970 + seconds)
    return (authorization, try authorization.verify(secret: secret, head, now: time, hashes))
  }

  static let empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
  static let presigned =
    "/bucket/a%20b?response-content-type=text%2Fplain%3B%20charset%3Dx&X-Amz-Algorithm=AWS4-HMAC-SHA256"
    + "&X-Amz-Credential=\(accessKey)%2F20130524%2Fus-east-1%2Fs3%2Faws4_request&X-Amz-Date=20130524T000000Z"
    + "&X-Amz-Expires=86400&X-Amz-SignedHeaders=host"
    + "&X-Amz-Signature=df5327553b76d772e0bc318161c72b638ca5e66143ce04a1fdc91b83eb150927"
}

/// What botocore 1.43 sends with the example's key at the example's time, less the fields that it does not sign.
struct S3AuthorizationTests {
  struct Sent: Sendable, CustomTestStringConvertible {
    var testDescription: String { line }
    let line: String
    var payload = Example.empty
    var region = "us-east-1"
    let names: String
    let signature: String
    var fields: HTTPFields = [:]
  }

  private static let small = "fcde2b2edba56bf408601fb721fe9b5c338d10ee429ea04fae5511b68fbf8fb9"

  @Test(arguments: [
    Sent(
      line: "GET /bucket/a%20b/%281%29%2B%C3%A9~%2A%27%26%3D.txt",
      names: "host;x-amz-checksum-mode;x-amz-content-sha256;x-amz-date",
      signature: "9f27ad50ee567dcb1bb5d6080a1dfa7b1efcdc56121f80f411a882da768b12e7",
      fields: ["x-amz-checksum-mode": "ENABLED"]),
    Sent(
      line: "GET /bucket?list-type=2&prefix=a%2Fb%20c%2B%C3%A9&delimiter=%2F&encoding-type=url",
      names: "host;x-amz-content-sha256;x-amz-date",
      signature: "77aafc6f11772052a5ea9c4edf6254ee42d1fd622fb60db642c8787d27578375"),
    // The same, encoded in other ways.
    Sent(
      line: "GET /bucket?list-type=2&prefix=a/b+c%2b%c3%a9&delimiter=/&encoding-type=url",
      names: "host;x-amz-content-sha256;x-amz-date",
      signature: "77aafc6f11772052a5ea9c4edf6254ee42d1fd622fb60db642c8787d27578375"),
    Sent(
      line: "GET /bucket?location", names: "host;x-amz-content-sha256;x-amz-date",
      signature: "6b0eed2fefdcae2d6a34c2b23ab6b2a2d853cfce5e1a814051b107e7ea063069"),
    Sent(
      line: "PUT /bucket/k", payload: small,
      names:
        "host;x-amz-checksum-crc32;x-amz-content-sha256;x-amz-date;x-amz-meta-m;x-amz-sdk-checksum-algorithm",
      signature: "2423bcaaba66899693ef05a7ca542fe2193882cc2bb825f1a9116f723d586ead",
      fields: ["x-amz-meta-m": "x  y   z", "x-amz-checksum-crc32": "dv+Mqg==", "x-amz-sdk-checksum-algorithm": "CRC32"]),
    Sent(
      line: "PUT /bucket/k", payload: "UNSIGNED-PAYLOAD", region: "eu-north-7",
      names: "host;x-amz-checksum-crc32;x-amz-content-sha256;x-amz-date;x-amz-sdk-checksum-algorithm",
      signature: "4caaa4d9773282427ffddbda14f2515fd3ed290de6750ab799f2e07a831698b7",
      fields: ["x-amz-checksum-crc32": "dv+Mqg==", "x-amz-sdk-checksum-algorithm": "CRC32"]),
    Sent(
      line: "PUT /bucket/k", payload: "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
      names: "content-encoding;host;x-amz-content-sha256;x-amz-date;x-amz-decoded-content-length;"
        + "x-amz-sdk-checksum-algorithm;x-amz-trailer",
      signature: "702c48b36c2f63ff7e46c899d264a9071e8b278093dfd61ab968e52c2dff16e3",
      fields: [
        "Content-Encoding": "aws-chunked", "X-Amz-Trailer": "x-amz-checksum-crc32", "X-Amz-Decoded-Content-Length": "3",
        "x-amz-sdk-checksum-algorithm": "CRC32",
      ]),
  ])
  func whatBotocoreSignsIsRecognised(sent: Sent) throws {
    let head = try Example.head(
      sent.line, payload: sent.payload, names: sent.names, signature: sent.signature, region: sent.region, sent.fields)
    let (authorization, _) = try Example.verify(head)
    #expect(authorization.accessKey == Example.accessKey)
    #expect(!authorization.isPresigned)
    expect(.signatureDoesNotMatch) { try Example.verify(head, secret: "another") }
    var changed = head
    changed.method = "DELETE"
    expect(.signatureDoesNotMatch) { try Example.verify(changed) }
  }

  /// curl 7.88 signs path and query as it sends them, and says nothing of a body.
  @Test(arguments: [
    ("/bucket/a%20b(1)", "aa14fa44391143def39279f028eed3ee349f85837362a4e2077589d56521a1b2"),
    (
      "/bucket?list-type=2&prefix=a/b%20c&delimiter=/",
      "7f99eed2675d4e874adef83469fc56a0cfc2b0c02f70879ae035d540a76b77e0"
    ),
    ("/bucket?location", "9b6abda9bc4664edf62bbdc03cb7449ca34a21b13ab94a1305d9839a9566a321"),
  ])
  func whatCurlSignsIsRecognised(target: String, signature: String) throws {
    let credential = "\(Example.accessKey)/20130524/us-east-1/s3/aws4_request"
    var fields: HTTPFields = [
      "Host": "h", "X-Amz-Date": "20130524T000000Z",
      "Authorization":
        "AWS4-HMAC-SHA256 Credential=\(credential), SignedHeaders=host;x-amz-date, Signature=\(signature)",
    ]
    _ = try Example.verify(Example.head("GET \(target)", fields))
    fields.append("Content-Length", "3")
    expect(.invalidRequest) { try Example.verify(Example.head("PUT \(target)", fields)) }
  }

  @Test func aSignedURLIsRecognisedWhileItIsGood() throws {
    let head = try Example.head("GET \(Example.presigned)", ["Host": "localhost:7776"])
    let (authorization, _) = try Example.verify(head, after: 86_400)
    #expect(authorization.isPresigned && authorization.payload == .unsigned)
    expect(.accessDenied) { try Example.verify(head, after: 86_401) }
    expect(.accessDenied) { try Example.verify(head, after: -901) }
    var other = head
    other.method = "PUT"
    expect(.signatureDoesNotMatch) { try Example.verify(other) }
  }

  /// Otherwise a client with a presigned upload URL could copy an object that it may not read.
  @Test func whatS3ObeysMustBeSigned() throws {
    let head = try Example.head(
      "GET \(Example.presigned)", ["Host": "localhost:7776", "X-Amz-Copy-Source": "other/secret"])
    expect(.accessDenied) { try Example.verify(head) }
  }

  @Test(arguments: [-901, 901]) func aClockMayBeAQuarterOfAnHourWrong(seconds: Int) throws {
    let head = try Example.head(
      "GET /bucket?location", payload: Example.empty, names: "host;x-amz-content-sha256;x-amz-date",
      signature: "6b0eed2fefdcae2d6a34c2b23ab6b2a2d853cfce5e1a814051b107e7ea063069")
    _ = try Example.verify(head, after: seconds - seconds.signum())
    expect(.requestTimeTooSkewed) { try Example.verify(head, after: seconds) }
  }

  @Test func aDateOfHTTPWillDo() throws {
    let credential = "AK/20130524/r/s3/aws4_request"
    let opening = "AWS4-HMAC-SHA256 Credential=\(credential),SignedHeaders=host;date,Signature="
    let day = "Fri, 24 May 2013 00:00:00 GMT"
    let canonical = "GET\n/b\n\nhost:h\ndate:\(day)\n\nhost;date\n\(Example.empty)"
    let digest = Hexadecimal.digits(SHA256.digest(Array(canonical.utf8)))
    var code = Array("AWS4s".utf8)
    for text in [
      "20130524", "r", "s3", "aws4_request",
      "AWS4-HMAC-SHA256\n20130524T000000Z\n20130524/r/s3/aws4_request\n\(digest)",
    ] { code = HMACSHA256.code(Array(text.utf8), key: code) }
    let head = try Example.head(
      "GET /b", ["Host": "h", "Date": day, "Authorization": opening + Hexadecimal.digits(code)])
    #expect(try Example.verify(head, secret: "s").0.accessKey == "AK")
  }

  @Test(
    arguments: [
      ("AWS AK", .invalidArgument), ("AWS4-HMAC-SHA256", .authorizationHeaderMalformed),
      ("AWS4-HMAC-SHA256 Credential=AK/20130524/r/s3/aws4_request", .authorizationHeaderMalformed),
      (
        "AWS4-HMAC-SHA256 Credential=AK/20130525/r/s3/aws4_request,SignedHeaders=host,Signature=00",
        .authorizationHeaderMalformed
      ),
      (
        "AWS4-HMAC-SHA256 Credential=AK/20130524/r/ec2/aws4_request,SignedHeaders=host,Signature=00",
        .authorizationHeaderMalformed
      ),
      (
        "AWS4-HMAC-SHA256 Credential=AK/20130524/r/s3/aws4_request,SignedHeaders=host,Signature=00",
        .authorizationHeaderMalformed
      ),
      (
        "AWS4-HMAC-SHA256 Credential=AK/20130524/r/s3/aws4_request,SignedHeaders=;,Signature=00",
        .authorizationHeaderMalformed
      ),
    ] as [(String, S3Error.Code)])
  func whatIsNoSignatureHasItsCode(text: String, code: S3Error.Code) throws {
    let head = try Example.head("GET /b", ["Host": "h", "X-Amz-Date": "20130524T000000Z", "Authorization": text])
    expect(code) { try S3Signature(head) }
  }

  @Test(arguments: [
    ("X-Amz-Expires=86400", "X-Amz-Expires=0"), ("X-Amz-Expires=86400", "X-Amz-Expires=604801"),
    ("X-Amz-Expires=86400", ""), ("X-Amz-Date=20130524T", "X-Amz-Date=20130532T"), ("X-Amz-Credential", "Credential"),
    ("AWS4-HMAC-SHA256", "AWS4-ECDSA-P256-SHA256"),
  ])
  func whatIsWrongInAnURLHasItsCode(text: String, replacement: String) throws {
    let line = "GET \(Example.presigned.replacing(text, with: replacement))"
    expect(.authorizationQueryParametersError) { try S3Authorization(Example.head(line, ["Host": "localhost:7776"])) }
  }

  @Test func whoSaysNothingIsNobody() throws {
    #expect(try S3Authorization(Example.head("GET /b", ["Host": "h", "Authorization": "Bearer kvnode_1"])) == nil)
  }
}

/// Expects an error of S3's with that code.
func expect<Result>(
  _ code: S3Error.Code, sourceLocation: SourceLocation = #_sourceLocation, _ body: () throws -> Result
) {
  let error = #expect(throws: S3Error.self, sourceLocation: sourceLocation) { _ = try body() }
  #expect(error?.code == code, sourceLocation: sourceLocation)
}
