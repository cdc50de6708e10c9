import KVCore
import KVLinux
import Testing
import TestSupport

@testable import KVStore

@Suite struct JoiningTests {
  /// Three keys of one group, the last too long for one name, and one of another.
  private static func keys() throws -> (together: [Key], other: Key) {
    let first = try Key(text: "key0")
    var together = [first]
    var other: Key?
    for key in try (1...5000).map({ try Key(text: "key\($0)") }) {
      if key.slot.group == first.slot.group, together.count < 2 { together.append(key) }
      if key.slot.group != first.slot.group { other = other ?? key }
    }
    let long = try (1...5000).map { try Key(text: String(repeating: "x", count: 300) + "\($0)") }
      .first { $0.slot.group == first.slot.group }
    return (together + [try #require(long)], try #require(other))
  }

  private func waiting(_ store: Store) throws -> [Key] {
    var keys: [Key] = []
    for group in try store.holdingDirectories.groups(in: StoreName.joining) {
      var walk = try #require(try store.holdingDirectories.walk(group, in: StoreName.joining))
      while let entry = walk.next() { if case .value(let key, _, _) = entry { keys.append(key) } }
    }
    return keys.sorted { $0.description < $1.description }
  }

  @Test func leavesWhatIsNotKeptAndTakesItBack() async throws {
    let fixture = try StoreFixture()
    let (together, other) = try Self.keys()
    for key in together + [other] { try await fixture.put(key, key.bytes) }
    let kept = together[1].slot
    let hasLeft = try fixture.store.joining.moveValuesToJoining { $0 == kept }
    #expect(hasLeft)
    let left = (together + [other]).filter { $0.slot != kept }
    let expected = left.sorted { $0.description < $1.description }
    #expect(try waiting(fixture.store) == expected)
    for key in left { #expect(try fixture.get(key) == nil) }
    #expect(try fixture.get(together[1]) == together[1].bytes)
    for shard in ValuePath.shards.indices { try fixture.store.indexer.count(shard: shard) }
    #expect(fixture.store.usage.total.count.values == 1)

    try fixture.store.joining.moveValuesBackFromJoining()
    for key in together + [other] { #expect(try fixture.get(key) == key.bytes) }
    #expect(try waiting(fixture.store) == [])
    #expect(try fixture.store.holdingDirectories.groups(in: StoreName.joining) == [])
  }

  @Test func movesNothingOfAnEmptyStore() throws {
    let fixture = try StoreFixture()
    let hasLeft = try fixture.store.joining.moveValuesToJoining { _ in false }
    #expect(!hasLeft)
    let data = try Directory(path: fixture.directory.path + "/data")
    #expect(try !data.names().contains(StoreName.joining))
  }

  @Test func keepsWhatIsRefusedWithItsReason() async throws {
    let fixture = try StoreFixture()
    let (together, _) = try Self.keys()
    for key in together { try await fixture.put(key, key.bytes) }
    _ = try fixture.store.joining.moveValuesToJoining { _ in false }
    for key in together {
      let (place, name) = try #require(try await fixture.store.holdingDirectories.place(of: key, in: StoreName.joining))
      try fixture.store.holdingDirectories.refuse(key, name, in: place, because: "a reason")
      #expect(try await fixture.store.holdingDirectories.place(of: key, in: StoreName.joining) == nil)
    }
    #expect(try fixture.store.holdingDirectories.refusalCountsByReason() == ["a reason": together.count])
    // One that comes later under the same key does not take its place.
    try await fixture.put(together[0], [1])
    _ = try fixture.store.joining.moveValuesToJoining { _ in false }
    let (place, name) = try #require(
      try await fixture.store.holdingDirectories.place(of: together[0], in: StoreName.joining))
    try fixture.store.holdingDirectories.refuse(together[0], name, in: place, because: "a reason")
    #expect(try fixture.store.holdingDirectories.refusalCountsByReason() == ["a reason": together.count])
    #expect(try fixture.directory.files(in: "data/aside").count == 1)
    try fixture.store.holdingDirectories.pruneJoining()
    #expect(try fixture.store.holdingDirectories.groups(in: StoreName.joining) == [])
  }
}
