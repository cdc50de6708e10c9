import KVCore
import KVHTTP
import Testing

@testable import KVServer

/// Checks the merge of two listings when a key is deleted after the first, and the second shows its delete marker.
struct VersionListEntryTests {
  private let key: Key
  private let first = Self.record(1)
  private let marker = Self.record(2)

  init() throws { key = try Key("key".utf8) }

  @Test func aNumberedValueBecomesAnOldVersion() throws {
    let versions = try merged(current: value(named: key, first), olds: [])
    #expect(versions.current?.versionRecord?.number == marker.number)
    #expect(Array(versions.olds.keys) == [first.number])
    #expect(!versions.isIncomplete)
  }

  @Test func anUnnumberedValueMustBeListedAgain() throws {
    #expect(try merged(current: value(named: key, nil), olds: []).isIncomplete)
  }

  @Test func anUnnumberedValueIsCompleteWithItsOldVersion() throws {
    var saved = first
    (saved.isNull, saved.replacedAtMilliseconds) = (true, 2000)
    let old = value(named: try #require(key.oldVersion(saved.number)), saved)
    let versions = try merged(current: value(named: key, nil), olds: [old])
    #expect(Array(versions.olds.keys) == [first.number])
    #expect(!versions.isIncomplete)
  }

  private static func record(_ counter: UInt64) -> VersionRecord {
    VersionRecord(number: VersionID(Ballot(counter: counter, member: Member(1))), storedAtMilliseconds: 1000)
  }

  private func value(named name: Key, _ record: VersionRecord?) -> ListedValue {
    ListedValue(
      key: name.bytes, byteCount: 4, checksum: ValueChecksum(high: 1, low: 2),
      modifiedAt: HTTPDate(secondsSince1970: 1), versionRecord: record)
  }

  private func merged(current: ListedValue, olds: [ListedValue]) throws -> ListedVersions {
    var record = marker
    record.isMarker = true
    let deletion = ListedValue(marker: record, named: Key.oldVersionsPrefix(below: key.bytes) + [0])
    let entries = VersionListEntry.merged(
      ListPage(entries: [.value(current)], next: nil),
      ListPage(entries: ([deletion] + olds).map(ListEntry.value), next: nil))
    let histories = entries.compactMap { if case .history(let history) = $0 { history } else { nil } }
    try #require(histories.count == 1)
    return histories[0]
  }
}
