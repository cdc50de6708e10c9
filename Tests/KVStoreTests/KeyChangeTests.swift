import KVCluster
import KVCore
import KVLinux
import TestSupport
import Testing

@testable import KVStore

/// What follows from a change of a key, for each reason.
@Suite(.hangLimit, .ownExecutor) struct KeyChangeTests {
  enum Reason: CaseIterable {
    case client, owners, outdated, damage

    var isAcknowledged: Bool { self == .client || self == .owners }

    func made(isCurrent: Bool = true) -> ChangeReason {
      switch self {
      case .client: .client(epoch: isCurrent ? 0 : 1, ballot: nil)
      case .owners: .owners(isCurrent: { isCurrent })
      case .outdated: .outdated
      case .damage: .damage
      }
    }
  }

  private let key: Key
  private let fixture: StoreFixture
  private var store: Store { fixture.store }

  init() async throws {
    key = try Key(text: "hashme")
    fixture = try StoreFixture()
    try await fixture.store.indexer.build()
    try fixture.store.indexer.count(shard: key.slot.group)
    try await fixture.put(key, [1, 2, 3])
  }

  private func listedCount() throws -> Int { try store.indexPage(ListRequest(prefix: [])) { _ in true }.entries.count }

  private func expectUnchanged() throws {
    #expect(try fixture.get(key) == [1, 2, 3])
    #expect(try listedCount() == 1)
    #expect(store.usage.total.count == StoreUsage.Count(values: 1, bytes: 3))
    #expect(!store.files.pendingSyncs.contains(key))
  }

  @Test(arguments: Reason.allCases) func allThatIsKnownOfAKeyFollowsItsRemoval(reason: Reason) async throws {
    try expectUnchanged()
    #expect(store.files.valueFileCache.contains(key))
    let place = try await store.files.makePlace(of: key)
    let made = try store.writer.changes.change(key, in: place, for: reason.made()) { .remove }
    #expect(!store.files.valueFileCache.contains(key))
    #expect(try listedCount() == 0)
    #expect(store.usage.total.count == StoreUsage.Count())
    #expect(store.files.pendingSyncs.contains(key) == reason.isAcknowledged)
    try await store.writer.changes.makeDurable(try #require(made), in: place)
    #expect(!store.files.pendingSyncs.contains(key))
  }

  @Test(arguments: [Reason.client, .owners]) func aChangeByAnotherLayoutIsFencedOff(reason: Reason) async throws {
    let place = try await store.files.makePlace(of: key)
    var failure: StoreError?
    do throws(StoreError) {
      _ = try store.writer.changes.change(key, in: place, for: reason.made(isCurrent: false)) { .remove }
    } catch {
      failure = error
    }
    #expect(failure == .shared)
    try expectUnchanged()
  }

  @Test(arguments: Reason.allCases) func anEditThatFailsLeavesNoTrace(reason: Reason) async throws {
    let place = try await store.files.makePlace(of: key)
    let made = try? store.writer.changes.change(key, in: place, for: reason.made()) {
      .replace(staged: "missing", listed: nil)
    }
    #expect(made == nil)
    try expectUnchanged()
    let group = key.slot.group
    #expect(store.usage.isUnchanged(shard: group, since: store.usage.changeStamp(shard: group)))
  }

  @Test func aGroupThatIsSetAsideIsNotCountedAnyMore() throws {
    let count = try store.groupFiles.setAside(group: key.slot.group) { _ in true }
    #expect(count == 1)
    #expect(try listedCount() == 0)
    #expect(store.usage.total.count == StoreUsage.Count())
  }
}
