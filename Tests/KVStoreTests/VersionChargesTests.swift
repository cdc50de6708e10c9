import KVCluster
import KVCore
import KVLinux
import TestSupport
import Testing

@testable import KVStore

/// The usage of a prefix is the sum of its versions, whichever files hold them.
@Suite struct VersionChargesTests {
  /// The versions of one key, which are stored in the same steps as in `HistoryChange`.
  private struct History {
    let key: Key
    /// The versions, oldest first.
    var versions: [RegisterValue] = []
  }

  private static let prefix = Array("a/".utf8)

  private let fixture: StoreFixture
  private let sums: PrefixSums

  init() async throws {
    let fixture = try StoreFixture(durability: .relaxed)
    (self.fixture, sums) = (fixture, PrefixSums(fixture.store.indexer))
    try await withTaskExecutorPreference(Wire.executor) { try await fixture.store.indexer.build() }
  }

  private func accept(_ value: RegisterValue, for key: Key) async throws {
    let store = fixture.store
    let content = SmallContent(bytes: Array(repeating: 0, count: value.valueBytes), fields: ValueFields())
    let response = await Registers(store.acceptor, store.groupFiles, store.records, store.votes).answer(
      .accept(try store.votes.ballot(above: .none), value), key, value.kind == .value ? content : nil,
      isCurrent: { true }, from: nil, fetch: { _ in false })
    try #require(response == .done)
  }

  /// Returns a new value, or a deletion if `byteCount` is nil.
  private func newValue(byteCount: Int?, isVersion: Bool = true) throws -> RegisterValue {
    let ballot = try fixture.store.votes.ballot(above: .none)
    var record = VersionRecord(number: VersionID(ballot), storedAtMilliseconds: 1)
    record.isMarker = byteCount == nil
    return RegisterValue(
      blob: BlobID(member: Member(1), counter: ballot.counter), kind: byteCount == nil ? .deletion : .value,
      valueBytes: byteCount ?? 0, committedAtNanoseconds: 1,
      checksum: byteCount.map { Checksum.of(Array(repeating: 0, count: $0)) } ?? ValueChecksum(high: 0, low: 0),
      versionRecord: isVersion ? record : nil)
  }

  private func oldKey(of version: RegisterValue, _ history: History) throws -> Key {
    try #require(version.versionRecord.flatMap { history.key.oldVersion($0.number) })
  }

  /// Stores the current version under its old-version key too. A write that fails may end after this step.
  private func keepCurrent(of history: History) async throws {
    guard let current = history.versions.last else { return }
    let old = RegisterValue(
      blob: current.blob, kind: .value, valueBytes: current.valueBytes, committedAtNanoseconds: 1,
      checksum: Checksum.of(Array(repeating: 0, count: current.valueBytes)), versionRecord: current.versionRecord)
    try await accept(old, for: oldKey(of: current, history))
  }

  private func write(byteCount: Int?, to history: inout History) async throws {
    try await keepCurrent(of: history)
    history.versions.append(try newValue(byteCount: byteCount))
    try await accept(history.versions[history.versions.count - 1], for: history.key)
  }

  private func removeVersion(at index: Int, of history: inout History) async throws {
    let tombstone = try newValue(byteCount: nil, isVersion: false)
    try await accept(tombstone, for: oldKey(of: history.versions.remove(at: index), history))
    if index == history.versions.count { try await accept(history.versions.last ?? tombstone, for: history.key) }
  }

  /// Discards the sum, as a restart does.
  private func beginSum() {
    sums.setTrackedPrefixes([])
    sums.setTrackedPrefixes([Self.prefix])
  }

  private func usage() async -> Int? {
    while sums.sumNextBatch(Self.prefix) {}
    return await sums.sums(of: [Self.prefix], in: .all)[0]?.totalBytes
  }

  @Test func aValueCountsOnceAfterItsDeleteMarkerIsRemoved() async throws {
    var history = History(key: try Key(text: "a/value"))
    beginSum()
    try await write(byteCount: 10_000, to: &history)
    try await write(byteCount: nil, to: &history)
    #expect(await usage() == 10_000 + Charge.bytesMin)
    try await removeVersion(at: 1, of: &history)
    #expect(await usage() == 10_000)
    // Earlier releases have left the same files.
    beginSum()
    #expect(await usage() == 10_000)
  }

  @Test(arguments: 0..<Rounds.count(2)) func everyVersionCountsOnceAfterAnyOperations(round: Int) async throws {
    var random = SeededGenerator(round: round, 0xc4a6)
    let stems = ["a/", "a/\u{1}", "a/" + String(repeating: "x", count: 600)]
    var histories = try (0..<30).map { History(key: try Key(text: "\(stems[$0 % stems.count])\($0)")) }
    beginSum()
    for step in 1...400 {
      let position = Int.random(in: histories.indices, using: &random)
      var history = histories[position]
      switch (random.next() % 8, history.versions.indices.randomElement(using: &random)) {
      case (0, let index?): try await removeVersion(at: index, of: &history)
      case (1, _?): try await removeVersion(at: history.versions.count - 1, of: &history)
      case (2, _): try await keepCurrent(of: history)
      case (3, _), (4, _): try await write(byteCount: nil, to: &history)
      default: try await write(byteCount: random.pick([0, 5000, 9000]), to: &history)
      }
      histories[position] = history
      if random.once(in: 2) { fixture.store.indexer.update() }
      // Some changes happen while a new sum has passed only a part of the entries.
      if step % 40 == 10 { beginSum() }
      if step % 10 == 5 { _ = sums.sumNextBatch(Self.prefix) }
      guard step.isMultiple(of: 40) else { continue }
      let expected = histories.flatMap(\.versions).reduce(0) { $0 + max($1.valueBytes, Charge.bytesMin) }
      try #require(await usage() == expected)
    }
  }
}
