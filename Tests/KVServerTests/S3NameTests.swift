import KVCore
import KVHTTP
import Testing

@testable import KVReplica
@testable import KVServer

struct S3NameTests {
  private static let id = "0000019b3f2a1c00a1b2c3d4e5f60718"

  @Test(arguments: ["big", "a/b", "", "with\0zero", "\u{F6}"])
  func theNameOfAnUploadTellsWhatItIsOf(key: String) throws {
    let upload = S3UploadName(Self.id, of: Array(key.utf8), in: "backup")
    let read = try #require(S3UploadName(parsing: upload.name))
    #expect((read.bucket, read.objectKey, read.id) == ("backup", Array(key.utf8), Self.id))
  }

  @Test(arguments: ["backup/big", "\0kvnode/bucket/backup", "\0kvnode/upload/backup", "\0kvnode/upload/backup/big"])
  func otherNamesAreNoUploads(name: String) {
    #expect(S3UploadName(parsing: Array(name.utf8)) == nil)
  }

  @Test func partsLieWhereTheObjectWill() throws {
    for key in ["a", "b", "photos/2026/1.jpg"] {
      let upload = S3UploadName(Self.id, of: Array(key.utf8), in: "backup")
      #expect(try Key(upload.part(1)).slot == upload.object.slot)
      #expect(try Key(upload.part(10_000)).slot == upload.object.slot)
    }
  }

  @Test func partsAreInTheOrderOfTheirNumbers() {
    let upload = S3UploadName(Self.id, of: [1], in: "backup")
    let names = [1, 2, 10, 9999, 10_000].map(upload.part)
    #expect(names == names.sorted { $0.lexicographicallyPrecedes($1) })
    #expect(names.map(S3UploadName.number(ofPart:)) == [1, 2, 10, 9999, 10_000])
  }

  @Test func anEmptyPageAmidAListingIsNotItsEnd() async throws {
    let pages = [[UInt8](): [UInt8(1)], [1]: [2], [2]: nil]
    let value = ListedValue(key: [3], byteCount: 0, checksum: nil, modifiedAt: HTTPDate(secondsSince1970: 0))
    let page = try await ListRequest(prefix: []).page { request throws(ExchangeError) in
      let next = pages[request.from] ?? nil
      return ListPage(entries: next == nil ? [.value(value)] : [], next: next)
    }
    #expect(page.entries == [.value(value)])
  }

  /// Behind a key comes the next one, behind a group whatever does not begin so.
  @Test(arguments: [("b/a", "b/a\0"), ("b/dir/", "b/dir0"), ("b/dir/x", "b/dir/x\0")])
  func aPageGoesOnBehindTheLast(position: String, next: String) {
    var request = ListRequest(prefix: Array("b/".utf8))
    request.delimiter = Array("/".utf8)
    #expect(request.first(after: Array(position.utf8)) == Array(next.utf8))
  }
}
