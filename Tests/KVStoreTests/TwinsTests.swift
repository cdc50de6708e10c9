import KVCluster
import KVCore
import KVLinux
import TestSupport
import Testing

@testable import KVStore

/// A key and its old version, on one disk.
@Suite struct TwinsTests {
  private let fixture: StoreFixture
  private let key: Key
  private let old: Key
  private let version: KVCluster.RegisterValue

  init() async throws {
    (fixture, key) = (try StoreFixture(), try Key(text: "hashme"))
    let stored = try await fixture.put(key, [1, 2, 3])
    let record = VersionRecord(number: VersionID(stored.ballot), storedAtMilliseconds: 1)
    old = try #require(key.oldVersion(record.number))
    version = KVCluster.RegisterValue(
      blob: stored.blob, kind: .value, valueBytes: 3, committedAtNanoseconds: 1, checksum: stored.checksum,
      versionRecord: record)
    try await accept(version, for: key)
  }

  private var store: Store { fixture.store }

  private func ask(_ request: RegisterRequest, _ key: Key) async -> RegisterResponse? {
    await Registers(store.acceptor, store.groupFiles, store.records, store.votes).answer(
      request, key, isCurrent: { true }, from: nil, fetch: { _ in false })
  }

  @discardableResult
  private func accept(_ version: KVCluster.RegisterValue, for key: Key) async throws -> Ballot {
    let ballot = try store.votes.ballot(above: .none)
    #expect(await ask(.accept(ballot, version), key) == .done)
    return ballot
  }

  private func marker() -> KVCluster.RegisterValue {
    var record = VersionRecord(number: VersionID(Ballot(counter: 9, member: Member(1))), storedAtMilliseconds: 2)
    record.isMarker = true
    return KVCluster.RegisterValue(
      blob: BlobID(member: Member(1), counter: 9), kind: .deletion, valueBytes: 0, committedAtNanoseconds: 2,
      checksum: ValueChecksum(high: 0, low: 0), versionRecord: record)
  }

  @Test func oneFileHasAVoteForEachOfItsNames() async throws {
    let current = try await store.records.acceptedValue(key)?.ballot
    let kept = try await accept(version, for: old)
    #expect(try store.files.open(key)?.status.inode == store.files.open(old)?.status.inode)
    #expect(try await store.records.acceptedValue(key)?.ballot == current)
    let confirmed = try await accept(version, for: key)
    #expect(try await store.records.acceptedValue(old)?.ballot == kept)
    try await accept(version, for: old)
    #expect(try await store.records.acceptedValue(key)?.ballot == confirmed)
    #expect(try fixture.stagedNames().isEmpty)
  }

  @Test func anOldVersionComesBackWithoutItsVoteChanging() async throws {
    let kept = try await accept(version, for: old)
    try await accept(marker(), for: key)
    #expect(try fixture.get(key) == nil)
    try await accept(version, for: key)
    #expect(try fixture.get(key) == [1, 2, 3])
    #expect(try await store.records.acceptedValue(old)?.ballot == kept)
  }

  @Test func aMarkerIsNoTombstone() async throws {
    let ballot = try await accept(marker(), for: key)
    #expect(await ask(.purge(ballot), key) == .done)
    try await store.groupFiles.forgetDeletions(of: key.slot.group) { true }
    #expect(try await store.records.acceptedValue(key)?.registerValue == marker())
    #expect(try await store.groupFiles.summary(of: key.slot.group).deletions.isEmpty)
  }

  @Test func aWriteAloneDestroysNoVersion() async throws {
    try await accept(version, for: old)
    for key in [key, old] {
      await #expect(throws: StoreError.versioned) { try await fixture.put(key, [4]) }
      await #expect(throws: StoreError.versioned) { try await store.writer.delete(key) }
      #expect(try fixture.get(key) == [1, 2, 3])
    }
  }

  @Test func theFormatSaysSoBeforeTheFirstRecord() throws {
    #expect(try store.dataDirectory.root.contents(of: "format", bytesMax: 64) == Array("kvnode 3\n".utf8))
  }
}
