import KVCore
import KVLinux
import TestSupport
import Testing

@testable import KVStore

@Suite(.locksAgain, .hangLimit, .ownExecutor) struct InternalRecordCountTests {
  @Test(arguments: [true, false]) func changesAndRecountsAgree(hasIndex: Bool) async throws {
    let directory = try TemporaryDirectory()
    let fixture = try StoreFixture(directory, durability: .relaxed)
    let (store, long) = (fixture.store, String(repeating: "x", count: 450))
    func recount() throws { for shard in 0..<Slot.groupCount { try store.indexer.count(shard: shard) } }
    if hasIndex { try await store.indexer.build() }
    try recount()
    let keys = try ["\0a", "a", long, "\0kvnode/bucket/a", "\0kvnode/settings", "\0kvnode/upload/\(long)"].map {
      try Key(text: $0)
    }
    for key in keys { try await fixture.put(key, [1]) }
    let expected = StoreUsage.Count(values: 6, bytes: 6, internalRecords: 3)
    #expect(store.usage.total.count == expected)
    #expect(store.indexer.indexedInternalRecordCount(of: keys[5].slot.group) == (hasIndex ? 1 : nil))
    try recount()
    #expect(store.usage.total.count == expected)
  }

  /// After the slot, a name has 0 and the key, or 1 and the digest of a long key.
  @Test(arguments: [
    ("\0\0a", "\0\0kvnode/"), ("\0\0kvnode/bucket/a", "\0\0kvnode/bucket/a"), ("\0\0kvnode/old/a", "\0\0kvnode/old0"),
    ("\0\0kvnode/part/a", "\0\0kvnode/part/a"), ("\0\0z", "\u{1}"), ("\0a", "\u{1}"), ("\u{1}digest", "\u{1}digest"),
  ])
  func theCountSkipsClientKeysAndOldVersions(name: String, next: String) {
    #expect(KeyRecord.nextInternalName(from: [7, 9] + name.utf8) == [7, 9] + next.utf8)
  }
}
