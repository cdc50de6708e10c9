import KVCore
import KVHTTP
import KVLinux
import KVS3
import Testing

struct S3BodyTests {
  private static func document(_ text: String) throws -> XMLElement { try XMLDocument.parse(Array(text.utf8)) }

  private static func completion(_ parts: String) throws -> S3Completion {
    try S3Completion(document("<CompleteMultipartUpload xmlns=\"http://s3\">\(parts)</CompleteMultipartUpload>"))
  }

  @Test func partsMayHaveQuotesAndChecksums() throws {
    let completion = try Self.completion(
      """
      <Part><ETag>&quot;ab&quot;</ETag><PartNumber> 1 </PartNumber></Part>
      <Part><PartNumber>7</PartNumber><ChecksumCRC32/><ChecksumSHA256>cd=</ChecksumSHA256><ETag>ef</ETag></Part>
      """)
    #expect(completion.parts.map(\.number) == [1, 7])
    #expect(completion.parts.map(\.tag) == ["ab", "ef"])
    #expect(completion.parts.map(\.checksum) == [nil, S3Checksum(.sha256, text: "cd=")])
  }

  @Test func ofAPartThatIsNamedTwiceTheLaterCounts() throws {
    let twice = ["ab", "cd"].map { "<Part><PartNumber>2</PartNumber><ETag>\($0)</ETag></Part>" }
    #expect(try Self.completion(twice.joined()).parts.map(\.tag) == ["cd"])
  }

  @Test(
    arguments: [
      ("", .malformedXML), ("<Part><PartNumber>1</PartNumber></Part>", .malformedXML),
      ("<Part><PartNumber>1</PartNumber><ETag>a</ETag></Part><ChecksumCRC32>a</ChecksumCRC32>", .malformedXML),
      ("<Part><PartNumber>1</PartNumber><ETag>a</ETag><ChecksumMD4>a</ChecksumMD4></Part>", .invalidRequest),
      (
        "<Part><PartNumber>1</PartNumber><ETag>a</ETag><ChecksumMD5>a</ChecksumMD5><ChecksumSHA1>a</ChecksumSHA1></Part>",
        .invalidRequest
      ),
      ("<Part><PartNumber>x</PartNumber><ETag>a</ETag></Part>", .malformedXML),
      (
        "<Part><PartNumber>2</PartNumber><ETag>a</ETag></Part><Part><PartNumber>1</PartNumber><ETag>a</ETag></Part>",
        .invalidPartOrder
      ),
    ] as [(String, S3Error.Code)])
  func whatIsNoListOfPartsHasItsCode(parts: String, code: S3Error.Code) { expect(code) { try Self.completion(parts) } }

  @Test func whatCannotBeDeletedHasItsErrorAlready() throws {
    let deletions = try S3Deletions(
      Self.document(
        """
        <Delete><Quiet>true</Quiet><Object><Key> a </Key><VersionId>null</VersionId></Object>
        <Object><Key>b</Key><VersionId>1</VersionId></Object><Object><Key>c</Key><Size>1</Size></Object>
        <Object><Key>d</Key><ETag>1</ETag></Object></Delete>
        """), bucket: "bbb")
    #expect(deletions.isQuiet)
    #expect(deletions.objects.map { String(decoding: $0.key, as: UTF8.self) } == [" a ", "b", "c", "d"])
    #expect(deletions.objects.map(\.tag) == [nil, nil, nil, "\"1\""])
    #expect(deletions.objects.map(\.error?.code) == [nil, .noSuchVersion, .notImplemented, nil])
  }

  @Test(arguments: [0, 1001]) func onlySoManyAreDeletedAtOnce(count: Int) throws {
    let objects = String(repeating: "<Object><Key>k</Key></Object>", count: count)
    expect(.malformedXML) { try S3Deletions(Self.document("<Delete>\(objects)</Delete>"), bucket: "bbb") }
  }

  @Test func tagsComeFromAFieldOrADocumentInOrder() throws {
    let head = try Example.head("PUT /b/k", ["Host": "h", "x-amz-tagging": "foo=bar&bar&%C3%A9=+"])
    let tags = try S3Tags(head)
    #expect(tags.tags.map(\.key) == ["bar", "foo", "é"])
    #expect(tags.tags.map(\.value) == ["", "bar", " "])
    #expect(try S3Tags(XMLDocument.parse(tags.document)) == tags)
    #expect(try S3Tags(Example.head("PUT /b/k", ["Host": "h"])).tags == [])
  }

  @Test func tagsHaveLimits() throws {
    let tag = { S3Tags.Tag(key: String(repeating: "k", count: $0), value: String(repeating: "v", count: $1)) }
    _ = try S3Tags((1...10).map { tag($0, 256) })
    _ = try S3Tags((1...50).map { tag($0, 0) }, of: .bucket)
    for tags in [(1...11).map { tag($0, 1) }, [tag(129, 1)], [tag(1, 257)], [tag(0, 1)], [tag(1, 1), tag(1, 2)]] {
      expect(.invalidTag) { try S3Tags(tags) }
    }
  }

  @Test(arguments: ["private", "public-read", "public-read-write", "authenticated-read"])
  func accessListsComeBackAsTheyWere(name: String) throws {
    let list = try S3AccessList(canned: name, owner: S3Owner("anna"))
    #expect(list.grants.first == .init(grantee: .user(S3Owner("anna")), permission: .fullControl))
    #expect(try S3AccessList(XMLDocument.parse(list.document)) == list)
  }

  @Test func aRegionMayBeNamed() throws {
    let text = { (content: String) in "<CreateBucketConfiguration>\(content)</CreateBucketConfiguration>" }
    #expect(try S3BucketLocation.region(Self.document(text("<LocationConstraint>eu</LocationConstraint>"))) == "eu")
    #expect(try S3BucketLocation.region(Self.document(text(""))) == nil)
    expect(.malformedXML) { try S3BucketLocation.region(Self.document("<a/>")) }
  }
}

struct S3ChecksumTests {
  private static func request(_ fields: HTTPFields) throws -> S3ChecksumRequest? {
    var fields = fields
    fields.append("Host", "h")
    return try S3ChecksumRequest(Example.head("PUT /b/k", fields))
  }

  @Test func whatIsStatedIsCompared() throws {
    let stated = try #require(
      try Self.request(["x-amz-checksum-crc32": "dv+Mqg==", "x-amz-sdk-checksum-algorithm": "CRC32"]))
    try stated.check(S3Checksum(.crc32, digest: [0x76, 0xFF, 0x8C, 0xAA]))
    expect(.badDigest) { try stated.check(S3Checksum(.crc32, digest: [0, 0, 0, 0])) }
    let announced = try #require(try Self.request(["X-Amz-Trailer": "x-amz-checksum-sha1"]))
    #expect(announced.algorithm == .sha1 && announced.isInTrailer)
    expect(.badDigest) { try announced.check(S3Checksum(.sha1, text: "a"), trailers: ["x-amz-checksum-sha1": "b"]) }
    #expect(try Self.request([:]) == nil)
  }

  @Test(
    arguments: [
      ("CRC32", nil, .composite), ("CRC32", "FULL_OBJECT", .fullObject), ("CRC64NVME", nil, .fullObject),
      ("SHA256", "COMPOSITE", .composite), ("sha256", "FULL_OBJECT", nil), ("CRC64NVME", "COMPOSITE", nil),
      ("MD4", nil, nil), ("MD5", nil, .composite), ("XXHASH3", "FULL_OBJECT", nil),
      ("CRC32", "HALF", nil),
    ] as [(String, String?, S3Checksum.Kind?)])
  func notEachAlgorithmHasEachKind(algorithm: String, kind: String?, expected: S3Checksum.Kind?) {
    var fields: HTTPFields = ["x-amz-checksum-algorithm": algorithm]
    if let kind { fields.append("x-amz-checksum-type", kind) }
    let actual = try? Self.request(fields)?.uploadKind()
    #expect(actual == expected)
  }

  @Test func oneChecksumIsEnough() {
    expect(.invalidRequest) { try Self.request(["x-amz-checksum-crc32": "a", "x-amz-checksum-sha1": "b"]) }
  }
}

struct S3ConditionsTests {
  @Test func tagsNeedNoQuotes() throws {
    let head = try Example.head(
      "PUT /b/k",
      [
        "Host": "h", "If-Match": "ABC", "If-None-Match": "*", "x-amz-copy-source-if-match": "\"a\"",
        "x-amz-copy-source-if-modified-since": "x",
      ])
    #expect(S3Conditions.ofObject(head) == ["If-Match": "\"ABC\"", "If-None-Match": "*"])
    #expect(S3Conditions.ofSource(head) == ["If-Match": "\"a\"", "If-Modified-Since": "x"])
  }

  @Test(
    arguments: [
      ("gzip", "gzip"), ("deflate, gzip", "deflate, gzip"), ("gzip, aws-chunked", "gzip"), ("aws-chunked,gzip", "gzip"),
      ("aws-chunked, aws-chunked", nil), ("", nil),
    ] as [(String, String?)])
  func chunksOfAWSAreNoCodingOfTheObject(stated: String, kept: String?) throws {
    #expect(
      S3Conditions.contentEncoding(try Example.head("PUT /b/k", ["Host": "h", "Content-Encoding": stated]).fields)
        == kept)
  }
}
