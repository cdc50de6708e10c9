import KVCore
import KVHTTP
import TestSupport
import Testing

@Suite struct SlotsTests {
  private static let prefix = Array("photos/".utf8)
  private let request = SlotsRequest(prefix: prefix, group: 7, slotIndices: [0, 255])

  private var answer: SlotsResponse {
    let key = Self.prefix + [0, 255]
    var value = ListedValue(
      key: key, byteCount: 3, checksum: ValueChecksum(high: 1, low: 2), modifiedAt: HTTPDate(secondsSince1970: 5),
      contentType: "text/plain", tag: "x",
      versionRecord: VersionRecord(
        number: VersionID(Ballot(counter: 9, member: Member(1))), storedAtMilliseconds: 5074))
    value.millisecond = 74
    var answer = SlotsResponse()
    (answer.groupDigests, answer.slotDigests) = ([1], (0..<256).map { $0 == 255 ? nil : $0 })
    answer.listings = [
      [SlotKey(key: key, versions: [SlotKey.Version(ListedVersion(value, isCurrent: true), detailsHash: 4)])],
      [SlotKey(key: key, versions: nil)],
    ]
    return answer
  }

  @Test(arguments: ["", "7", "255.0.255"])
  func aRequestIsReadAsItWasWritten(text: String) {
    #expect(SlotsRequest(Array(text.utf8), prefix: Self.prefix)?.text == text)
  }

  @Test(arguments: ["256", "1.256", "1.", ".1", "1.2.2", "-1", "x", (0...33).map(String.init).joined(separator: ".")])
  func aRequestForOtherSlotsIsRefused(text: String) {
    #expect(SlotsRequest(Array(text.utf8), prefix: Self.prefix) == nil)
  }

  @Test func anAnswerIsReadAsItWasWritten() throws { #expect(try SlotsResponse(answer.bytes, to: request) == answer) }

  @Test func anAnswerThatIsShortOrAboutOtherKeysIsRefused() {
    let bytes = answer.bytes
    for count in 0..<bytes.count { #expect((try? SlotsResponse(Array(bytes.prefix(count)), to: request)) == nil) }
    let others = [
      SlotsRequest(prefix: Self.prefix), SlotsRequest(prefix: Self.prefix, group: 7),
      SlotsRequest(prefix: [1], group: 7, slotIndices: [0, 1]),
    ]
    for other in others { #expect((try? SlotsResponse(bytes, to: other)) == nil) }
  }

  @Test func aChangedByteNeverGivesTheSameAnswer() {
    let (whole, bytes) = (answer, answer.bytes)
    for index in bytes.indices {
      var changed = bytes
      changed[index] ^= 0xFF
      #expect((try? SlotsResponse(changed, to: request)) != whole)
    }
  }

  @Test func onlyMetadataAndTagsCountAsDetails() throws {
    let hash = { (fields: HTTPFields) in try ValueFields(fields).detailsHash }
    let original = try hash([ValueFields.s3Name: "owner=a&*x=1&*y=2", "Kvnode-Meta-A": "1"])
    #expect(
      try hash([
        "Kvnode-Meta-a": "1", "Content-Type": "application/octet-stream", ValueFields.s3Name: "etag=b&*y=2&*x=1",
      ]) == original)
    #expect(try hash([ValueFields.s3Name: "*x=1&*y=3", "Kvnode-Meta-A": "1"]) != original)
    #expect(try hash([ValueFields.s3Name: "*x=1&*y=2", "Kvnode-Meta-A": "2"]) != original)
  }
}
