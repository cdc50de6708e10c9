import KVCore
import KVHTTP
import KVLinux
import KVS3
import Testing

/// Documents are read again: what clients look for is where they look for it.
struct S3AnswerTests {
  private static let date = HTTPDate(secondsSince1970: 0)
  private static let owner = S3Owner(id: "1", displayName: "Anna & Bert")

  private static func action(_ line: String, _ fields: HTTPFields = ["x-amz-date": "-"]) throws -> S3Action? {
    var fields = fields
    fields.append("Host", "h")
    return try S3Request(Example.head(line, fields), domain: nil)?.action
  }

  private static func listing(_ query: String, next: String? = nil) throws -> XMLElement {
    guard case .listObjects(let listing) = try action("GET /bbb?\(query)") else { throw S3Error(.internalError) }
    let object = S3ListedObject(key: Array("a +/<".utf8), byteCount: 5, modified: date, tag: "t-1", owner: owner)
    return try XMLDocument.parse(
      listing.document(
        bucket: "bbb", [object], prefixes: [Array("b&/".utf8)], next: next.map { Array($0.utf8) }))
  }

  @Test func theFirstListingHasMarkers() throws {
    let list = try Self.listing("marker=%0A&delimiter=/", next: "b&/")
    #expect(list.name == "ListBucketResult")
    #expect(list["Marker"]?.text == "\n" && list["NextMarker"]?.text == "b&/" && list["Delimiter"]?.text == "/")
    #expect(list["IsTruncated"]?.text == "true" && list["MaxKeys"]?.text == "1000" && list["Prefix"]?.text == "")
    let object = try #require(list["Contents"])
    #expect(object["Key"]?.text == "a +/<" && object["Size"]?.text == "5" && object["ETag"]?.text == "\"t-1\"")
    #expect(object["LastModified"]?.text == "1970-01-01T00:00:00.000Z")
    #expect(object["Owner"]?["DisplayName"]?.text == "Anna & Bert")
    #expect(list["CommonPrefixes"]?["Prefix"]?.text == "b&/")
  }

  /// Some clients decode it, and some do not.
  @Test(arguments: [("%0A/", "\n/"), ("a%2Bb", "a%2Bb"), ("%25", "%25")])
  func aPrefixIsEncodedWhereDecodingWouldChangeIt(query: String, text: String) throws {
    #expect(try Self.listing("encoding-type=url&prefix=\(query)")["Prefix"]?.text == text)
  }

  @Test func theSecondListingHasTokens() throws {
    let list = try Self.listing("list-type=2&start-after=&encoding-type=url&continuation-token=", next: "z")
    #expect(list["ContinuationToken"]?.text == "" && list["StartAfter"]?.text == "" && list["KeyCount"]?.text == "2")
    #expect(list["Delimiter"] == nil && list["Marker"] == nil && list["Contents"]?["Owner"] == nil)
    #expect(list["Contents"]?["Key"]?.text == "a%20%2B/%3C" && list["EncodingType"]?.text == "url")
    let token = try #require(list["NextContinuationToken"]?.text)
    guard case .listObjects(let next) = try Self.action("GET /bbb?list-type=2&continuation-token=\(token)") else {
      throw S3Error(.internalError)
    }
    #expect(next.after == Array("z".utf8))
    #expect(try Self.listing("list-type=2")["NextContinuationToken"] == nil)
  }

  @Test func eachObjectHasOneVersion() throws {
    let list = try Self.listing("versions", next: "k")
    #expect(list.name == "ListVersionsResult" && list["NextKeyMarker"]?.text == "k")
    #expect(list["Version"]?["VersionId"]?.text == "null" && list["Version"]?["IsLatest"]?.text == "true")
  }

  @Test func bucketsComeByPages() throws {
    guard case .listBuckets(let listing) = try Self.action("GET /?max-buckets=1") else { throw S3Error(.internalError) }
    let list = try XMLDocument.parse(listing.document([("bbb", Self.date)], owner: Self.owner, next: "bbb"))
    #expect(list["Buckets"]?["Bucket"]?["Name"]?.text == "bbb")
    let token = try #require(list["ContinuationToken"]?.text)
    guard case .listBuckets(let next) = try Self.action("GET /?continuation-token=\(token)") else {
      throw S3Error(.internalError)
    }
    #expect(next.after == "bbb" && next.max == nil && listing.max == 1)
  }

  private static let parts = (1...6).map { number in
    S3Part(
      number: number, byteCount: 5, checksum: S3Checksum(.sha256, text: "c\(number)"),
      arrival: .init(date: date, tag: "t\(number)"))
  }

  @Test func attributesHaveAPageOfTheParts() throws {
    let fields: HTTPFields = [
      "x-amz-object-attributes": "ETag, Checksum,ObjectParts", "x-amz-max-parts": "1", "x-amz-part-number-marker": "3",
    ]
    guard case .objectAttributes(let question) = try Self.action("GET /bbb/k?attributes", fields) else {
      throw S3Error(.internalError)
    }
    let answer = try XMLDocument.parse(
      question.document(
        tag: "t", byteCount: 30, checksum: S3Checksum(.sha256, .composite, text: "c-6"), partCount: 6, parts: Self.parts
      ))
    let parts = try #require(answer["ObjectParts"])
    #expect(parts["PartsCount"]?.text == "6" && parts["NextPartNumberMarker"]?.text == "4")
    #expect(parts["IsTruncated"]?.text == "true" && parts.all("Part").count == 1)
    #expect(
      answer["Checksum"]?["ChecksumSHA256"]?.text == "c-6" && answer["Checksum"]?["ChecksumType"]?.text == "COMPOSITE")
    #expect(answer["ETag"]?.text == "t" && answer["ObjectSize"] == nil && answer["StorageClass"] == nil)
  }

  @Test func uploadsAndTheirPartsAreListed() throws {
    let upload = S3Upload(
      key: Array("k&".utf8), id: "u", initiatedAt: Self.date, owner: Self.owner, checksum: (.crc32, .fullObject))
    guard case .listParts(let parts) = try Self.action("GET /bbb/k?uploadId=u&max-parts=2"),
      case .listUploads(let uploads) = try Self.action("GET /bbb?uploads")
    else { throw S3Error(.internalError) }
    let page = try XMLDocument.parse(parts.document(bucket: "bbb", upload, Array(Self.parts[..<2]), isTruncated: true))
    #expect(page.all("Part").compactMap { $0["ETag"]?.text } == ["\"t1\"", "\"t2\""])
    #expect(page["NextPartNumberMarker"]?.text == "2" && page["ChecksumType"]?.text == "FULL_OBJECT")
    let list = try XMLDocument.parse(uploads.document(bucket: "bbb", [upload], next: (upload.key, "u")))
    #expect(list["Upload"]?["Initiator"]?["ID"]?.text == "1" && list["NextUploadIdMarker"]?.text == "u")
  }

  @Test func resultsTellTagAndChecksum() throws {
    let checksum = S3Checksum(.crc64nvme, digest: [0, 0, 0])
    let complete = S3CompleteResult(location: "http://h/b/k", bucket: "b", key: [0x6B], tag: "t-2", checksum: checksum)
    let document = try XMLDocument.parse(complete.document)
    #expect(document["ETag"]?.text == "\"t-2\"" && document["ChecksumCRC64NVME"]?.text == "AAAA")
    let copy = try XMLDocument.parse(S3CopyResult(tag: "t", modified: Self.date).document(isPart: true))
    #expect(copy.name == "CopyPartResult" && copy["LastModified"] != nil)
  }

  @Test(arguments: [true, false]) func errorsOfDeletionsAreToldInAnyCase(isQuiet: Bool) throws {
    let results = [S3DeleteResult(key: [0x61]), S3DeleteResult(key: [0x62], error: S3Error(.accessDenied))]
    let document = try XMLDocument.parse(S3DeleteResult.document(results, isQuiet: isQuiet))
    #expect(document.all("Deleted").count == (isQuiet ? 0 : 1))
    #expect(document["Error"]?["Code"]?.text == "AccessDenied")
  }
}
