import KVHTTP
import KVS3
import Testing

struct S3PropertiesTests {
  private static func full() -> S3Properties {
    var properties = S3Properties()
    properties.tag = "b2add96cc9702bbf4efb0ccdfc6b7747-3"
    properties.uploadID = "u 1"
    properties.partCount = 3
    properties.partSizes = [5_242_880, 5_242_880, 7]
    properties.partChecksums = ["a+/=", "b", "c"]
    properties.checksum = S3Checksum(.sha256, .composite, text: "uWBw=-3")
    properties.owner = "anna"
    properties.tags = [S3Tags.Tag(key: "a=&%é\n", value: " + "), S3Tags.Tag(key: "etag", value: "x")]
    return properties
  }

  @Test func theyComeBackAsTheyWere() throws {
    let text = try Self.full().encoded()
    #expect(text.hasPrefix("etag=b2add96cc9702bbf4efb0ccdfc6b7747-3&upload=u%201&count=3&owner=anna&"))
    #expect(text.contains("&parts=5242880x2,7&"))
    #expect(S3Properties(decoding: text) == Self.full())
    // It can be sent as a field.
    let fields: HTTPFields = ["Kvnode-S3": text]
    #expect(S3Properties(decoding: fields["Kvnode-S3"] ?? "") == Self.full())
    #expect(try S3Properties().encoded() == "")
    var record = S3Properties()
    record.replacedValueID = "xxh3-00,17"
    #expect(S3Properties(decoding: try record.encoded()) == record)
  }

  @Test func partsHaveTheirNumbersAndChecksums() {
    let parts = Self.full().parts(.sha256)
    #expect(parts.map(\.number) == [1, 2, 3])
    #expect(parts.last == S3Part(number: 3, byteCount: 7, checksum: S3Checksum(.sha256, text: "c")))
  }

  @Test func theLargestTagsFit() throws {
    var properties = S3Properties()
    properties.tags = (0..<10).map {
      S3Tags.Tag(key: "\($0)" + String(repeating: "k", count: 127), value: String(repeating: "v", count: 256))
    }
    #expect(S3Properties(decoding: try properties.encoded()) == properties)
    properties.tags[0] = S3Tags.Tag(key: "k", value: String(repeating: "\u{1}", count: 256))
    expect(.metadataTooLarge) { try properties.encoded() }
  }

  @Test func whatDoesNotFitOfThePartsIsLeftOut() throws {
    var properties = Self.full()
    properties.partCount = 100
    properties.partSizes = [Int](repeating: 5_242_880, count: 100)
    properties.partChecksums = [String](repeating: String(repeating: "c", count: 44), count: 100)
    let withoutChecksums = S3Properties(decoding: try properties.encoded())
    #expect(withoutChecksums.partSizes == properties.partSizes)
    #expect(withoutChecksums.partChecksums == [])
    properties.partCount = 10_000
    properties.partSizes = [Int](5_242_880..<5_252_880)
    let withoutSizes = S3Properties(decoding: try properties.encoded())
    #expect(withoutSizes.partCount == 10_000 && withoutSizes.partSizes == [])
  }

  /// Other clients can store such a text too, and these are told in fields.
  @Test(arguments: ["etag=%0A", "etag=%22", "etag=%C4%80", "sum=CRC32,FULL_OBJECT,%0A", "count=1&sums=%0A"])
  func whatNoFieldCanHaveIsLeftOut(text: String) {
    let properties = S3Properties(decoding: text)
    #expect(properties.tag == nil && properties.checksum == nil && properties.partChecksums == [])
  }

  @Test func whatElseIsKeptTakesRoom() throws {
    let length = try Self.full().encoded().unicodeScalars.count
    #expect(S3Properties(decoding: try Self.full().encoded(bytesMax: length - 1)).partChecksums == [])
  }

  @Test(arguments: [
    "count=2&parts=9223372036854775807x2", "count=2&parts=5x1000000000000", "count=2&parts=5", "count=2&parts=5x3,a",
    "parts=5", "a&=&%&sum=a,b",
  ])
  func whatIsNotUnderstoodIsLeftOut(text: String) {
    #expect(S3Properties(decoding: text).parts(.sha256) == [])
  }
}
