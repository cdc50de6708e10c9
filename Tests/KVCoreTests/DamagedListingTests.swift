import KVCore
import KVHTTP
import Testing

@Suite struct DamagedListingTests {
  private let date = HTTPDate(secondsSince1970: 0)

  @Test func theMarkPassesBetweenNodesInALineThatEarlierReleasesRead() throws {
    let page = ListPage(entries: [.value(ListedValue(damaged: [97], byteCount: 0, modifiedAt: date))], next: nil)
    let lines = page.serialized(as: .lines)
    #expect(
      String(decoding: lines, as: UTF8.self)
        == "value\ta\t0\t1970-01-01T00:00:00Z\t-\tapplication/vnd.kvnode.damaged\nend\n")
    #expect(try ListPage(parsing: lines) == page)
    #expect(String(decoding: page.serialized(as: .json), as: UTF8.self).contains(#","damaged":true}"#))
  }

  @Test func aClientCannotStoreAValueThatLooksDamaged() {
    let value = ListedValue(
      key: [97], byteCount: 0, checksum: ValueChecksum(high: 1, low: 2), modifiedAt: date,
      contentType: "application/vnd.kvnode.damaged")
    #expect(!value.isDamaged)
  }

  @Test func aLabelWithoutAChecksumHasZerosForEarlierReleases() {
    let label = PartListMetadata(byteCount: 5, checksum: nil, contentType: nil)
    #expect(label.text == "application/vnd.kvnode.parts; length=5; checksum=\(String(repeating: "0", count: 32))")
    #expect(PartListMetadata(parsing: label.text) == label)
  }
}
