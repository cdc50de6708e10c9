import Glibc
import KVCluster
import KVCore
import KVLinux
import TestSupport
import Testing

@testable import KVStore

/// What the index says of groups, and which files it reads for that.
///
/// A file that is cut short in place shows whether it is read: nothing else tells the store of it.
@Suite(.locksAgain, .hangLimit, .ownExecutor) struct IndexedGroupsTests {
  private static let group = 0x12
  private static let weekNanoseconds: Int64 = 7 * 24 * 3600 * 1_000_000_000

  private let directory: TemporaryDirectory
  /// Of one group.
  private let keys: [Key]

  init() throws {
    directory = try TemporaryDirectory()
    keys = Array(try (0..<3000).map { try Key(text: "key\($0)") }.filter { $0.slot.group == Self.group }.prefix(4))
  }

  private func path(of key: Key) -> String { "\(directory.path)/data/values/12/\(key)" }

  private func cutShort(_ key: Key) throws { try File(writingPath: path(of: key)).truncate(byteCount: 1) }

  /// A store with three bytes for each key.
  private func filled() async throws -> StoreFixture {
    let fixture = try StoreFixture(directory, durability: .relaxed)
    try await fixture.store.indexer.build()
    for key in keys { try await fixture.put(key, [1, 2, 3]) }
    fixture.store.indexer.update()
    return fixture
  }

  private func states(_ store: Store) async throws -> [KeyState] {
    var slots = SlotSet()
    for place in 0..<Slot.countPerGroup { slots.insert(place) }
    return try await store.groupFiles.states(of: Self.group, in: slots, behind: nil, limit: 100).page
  }

  private func lacking(_ store: Store) async throws -> Set<Key> {
    Set(try await states(store).filter { !$0.hasBytes }.map(\.key))
  }

  /// The kernel's clock for files advances in ticks.
  private func changeDirectory(_ change: () throws -> Void) throws {
    let path = "\(directory.path)/data/values/12"
    let before = try File.status(ofPath: path)?.changedAtNanoseconds
    try change()
    for _ in 0..<10_000_000 {
      guard try File.status(ofPath: path)?.changedAtNanoseconds == before, chmod(path, 0o750) == 0 else { return }
    }
  }

  @Test func listsOfPartsAreFoundWithoutTheOtherValues() async throws {
    let fixture = try await filled()
    let type = "\(PartListMetadata.mediaType); length=9; checksum=\(ValueChecksum(high: 1, low: 2).entityTag)"
    for key in keys.prefix(3) {
      var value = try fixture.store.writer.stage(key, byteCount: nil)
      try value.append([1])
      _ = try await value.commit(fields: ValueFields(["Content-Type": type]))
    }
    var request = ListRequest(prefix: [])
    request.listsPartListsOnly = true
    #expect(try await fixture.store.page(request) { _ in true }.entries.count == 3)
    try await fixture.put(keys[0], [1])
    _ = try await fixture.store.writer.delete(keys[1])
    #expect(try await fixture.store.page(request) { _ in true }.entries.map(\.name) == [keys[2].bytes])
  }

  @Test func aRestartAndAWriteReadNoOtherFile() async throws {
    try await filled().store.close()
    try cutShort(keys[0])
    let fixture = try StoreFixture(directory, durability: .relaxed)
    let store = fixture.store
    try await fixture.put(keys[1], [1, 2, 3, 4])
    #expect(!store.index.needsBuilding && store.indexer.groupDueForComparison() == nil)
    let states = try await states(store)
    #expect(states.count == 4 && states.allSatisfy(\.hasBytes))
    var digest = GroupDigest()
    for state in states { digest.add(state, state.key.slot) }
    #expect(try await store.groupFiles.summary(of: Self.group).digest == digest)
    try store.indexer.count(shard: Self.group)
    #expect(store.usage.total.count == StoreUsage.Count(values: 4, bytes: 13))
    var stranded = StrandedValueCounts()
    try await stranded.add(shard: Self.group, of: store.indexer) { $0 == keys[2].slot ? "node2" : nil }
    #expect(stranded.valueCount == 4 && stranded.countsByOwner == ["node2": 1])
    #expect(try await store.groupFiles.keys(of: Self.group) { $0 == keys[2].slot } == [keys[2]])
    #expect(await store.groupFiles.keys(of: Self.group, laggingBehind: states) == [])
  }

  /// A store that is dropped is not closed.
  @Test(.enabled(if: (try? Directory(path: TemporaryDirectory().path))?.mountIdentity != nil))
  func aStartAfterAKillReadsOnlyWhatMayHaveChanged() async throws {
    try await filled().put(keys[1], [1, 2, 3, 4])
    try cutShort(keys[0])
    // An entry is free to be written over once its change is in the index; until then its file is read again.
    let changing = try File(writingPath: "\(directory.path)/data/index/changing")
    let named = try changing.contents(bytesMax: 1 << 20).firstRange(of: keys[0].bytes)
    try changing.write(([0] as [UInt8]).span.bytes, at: try #require(named).lowerBound)
    do {
      let store = try StoreFixture(directory, durability: .relaxed).store
      #expect(!store.index.needsBuilding)
      try store.indexer.count(shard: Self.group)
      #expect(store.usage.total.count == StoreUsage.Count(values: 4, bytes: 13))
    }
    #expect(try StoreFixture(directory, durability: .relaxed).store.index.needsBuilding)
  }

  /// Fields that are set by hand, without a new ballot, show whether they are read.
  @Test func aRebuildReadsTheFieldsOnlyOfWhatWasNotSaved() async throws {
    let fixture = try await filled()
    let young = try await fixture.put(keys[1], [1, 2, 3])
    fixture.store.indexer.update()
    await fixture.store.indexer.saveListing(of: Self.group, atMicroseconds: young.ballot.counter + 60_000_000)
    try await fixture.put(keys[2], [1, 2, 3])
    let fields = try ValueFields(["Content-Type": "text/plain"])
    for key in keys { try File(writingPath: path(of: key)).set(fields) }
    func typed() throws -> Set<[UInt8]> {
      let entries = try fixture.store.indexPage(ListRequest(prefix: [])) { _ in true }.entries
      #expect(entries.count == keys.count)
      return Set(
        entries.compactMap { if case .value(let value) = $0, value.contentType != nil { value.key } else { nil } })
    }
    fixture.store.index.forget([Self.group])
    try await fixture.store.indexer.build()
    #expect(try typed() == [keys[1].bytes, keys[2].bytes])
    await fixture.store.indexer.compareIndex(of: Self.group)
    #expect(try typed().count == keys.count)
  }

  @Test func aVoteThatFindsDamageCorrectsTheIndex() async throws {
    let store = try await filled().store
    for key in keys { try cutShort(key) }
    #expect(try await store.records.acceptedValue(keys[0])?.hasBytes == false)
    #expect(try await lacking(store) == [keys[0]])
  }

  @Test func aQuarantinedValueUpdatesItsEntryAlone() async throws {
    let fixture = try await filled()
    let stored = try await fixture.put(keys[0], [1, 2, 3])
    try cutShort(keys[1])
    try File(writingPath: path(of: keys[0])).write(([9] as [UInt8]).span.bytes, at: 0)
    try await fixture.store.verifier.verify(stored.blob, of: keys[0])
    #expect(try await lacking(fixture.store) == [keys[0]])
    #expect(!fixture.store.index.needsBuilding && fixture.store.indexer.groupDueForComparison() == nil)
  }

  @Test func afterAWeekTheFilesAreComparedAlsoAcrossRestarts() async throws {
    try await filled().store.close()
    let store = try StoreFixture(directory, durability: .relaxed).store
    try cutShort(keys[0])
    #expect(
      store.indexer.groupDueForComparison(atNanoseconds: Instant.wallNanoseconds + Self.weekNanoseconds / 2) == nil)
    #expect(store.indexer.groupDueForComparison(atNanoseconds: Instant.wallNanoseconds + Self.weekNanoseconds) == 0)
    await store.indexer.compareIndex(of: Self.group, restFactor: 1)
    #expect(try await lacking(store) == [keys[0]])
    #expect(store.usage.total.count == StoreUsage.Count(values: 4, bytes: 10))
  }

  @Test(arguments: [false, true]) func aFileThatIsRemovedByHandIsNoticed(whileStopped: Bool) async throws {
    var fixture: StoreFixture? = try await filled()
    if whileStopped { try fixture.take()?.store.close() }
    try changeDirectory { try Process.remove(path(of: keys[0])) }
    let store = try (fixture ?? StoreFixture(directory, durability: .relaxed)).store
    let missing = store.index.state.withLock { $0.groups.count - $0.listedGroupCount }
    #expect(missing == (whileStopped ? 1 : 0))
    #expect(Set(try await states(store).map(\.key)) == Set(keys.dropFirst()))
    #expect(try store.indexPage(ListRequest(prefix: [])) { _ in true }.entries.count == 3)
  }

  @Test func theFilesAnswerWhileTheIndexIsBroken() async throws {
    let fixture = try await filled()
    let (digest, before) = (
      try await fixture.store.groupFiles.summary(of: Self.group).digest, try await states(fixture.store)
    )
    try fixture.damageIndex()
    #expect(try await fixture.store.groupFiles.summary(of: Self.group).digest == digest)
    #expect(try await states(fixture.store) == before)
    #expect(fixture.store.index.failure != nil)
    try fixture.store.indexer.count(shard: Self.group)
    #expect(fixture.store.usage.total.count == StoreUsage.Count(values: 4, bytes: 12))
  }

  @Test func aFileWithoutAttributesHasTheBallotThatItWillGet() async throws {
    let fixture = try StoreFixture(directory, durability: .relaxed)
    try File(writingPath: path(of: keys[0])).write(([9] as [UInt8]).span.bytes, at: 0)
    let indexed = try await states(fixture.store)
    let held = try #require(try await fixture.store.records.acceptedValue(keys[0]))
    #expect(indexed == [KeyState(key: keys[0], ballot: held.ballot, hasBytes: true)])
  }

  @Test func listingsWaitOnlyForAnIndexThatHasJustBecomeIncomplete() async throws {
    let index = try await filled().store.index
    let before = Instant.now
    index.forget([1])
    let after = Instant.now
    index.forget([2])
    #expect(index.isWorthWaitingFor(at: before.advanced(by: .seconds(29))))
    #expect(!index.isWorthWaitingFor(at: after.advanced(by: .seconds(30))))
  }

  @Test func theIndexIsNotUsedAfterARestore() async throws {
    try await filled().store.close()
    let root = try Directory(path: "\(directory.path)/data")
    let closedAt = try #require(try File.status(ofPath: "\(directory.path)/data/index/clean")).modifiedAtNanoseconds
    let text = try #require(try root.contents(of: "node", bytesMax: 4096))
    for _ in 0..<100_000 {
      try root.replaceFile("node", by: "restored", text)
      guard (1...UInt64(closedAt)).contains(root.createdAtNanoseconds(of: "node")) else { break }
    }
    let isKnown = root.createdAtNanoseconds(of: "node") > 0
    #expect(try StoreFixture(directory).store.index.needsBuilding == isKnown)
  }

  @Test func theIndexOfAnEarlierReleaseIsNotUsed() async throws {
    try await filled().store.close()
    let index = try Directory(path: "\(directory.path)/data/index")
    try index.replaceFile("clean", by: "new", Array("kvnode index 2 \(String(repeating: "0", count: 64))\n".utf8))
    #expect(try StoreFixture(directory).store.index.state.withLock { $0.listedGroupCount } == 0)
  }

  @Test func anAuditThatIsRequestedAmidAnotherFollowsIt() async throws {
    let store = try await filled().store
    #expect(!store.audit.isDue)
    for isRequested in [true, false] {
      try store.audit.begin()
      if isRequested { try IndexLocation.requestAudit(in: store.dataDirectory.root) }
      try store.audit.end()
      #expect(store.audit.isDue == isRequested)
    }
  }
}
