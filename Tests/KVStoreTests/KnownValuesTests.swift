import Glibc
import KVCluster
import KVCore
import KVLinux
import TestSupport
import Testing

@testable import KVStore

/// What is told of a file without a look at what is recorded beside its bytes.
@Suite struct KnownValuesTests {
  private let key: Key
  private let fixture: StoreFixture
  private let path: String

  init() throws {
    key = try Key(text: "hashme")
    fixture = try StoreFixture(durability: .relaxed)
    path = fixture.directory.path + "/data/values/12/hashme"
  }

  private var store: Store { fixture.store }
  /// How many bytes the value has that is found without the disk.
  private var cachedBytes: Int? { store.files.openCached(key)?.head.byteCount }

  @Test func whatWasReadOnceIsKnown() async throws {
    try await fixture.put(key, [1, 2])
    #expect(cachedBytes == nil)
    #expect(try fixture.get(key) == [1, 2])
    #expect(cachedBytes == 2)
    #expect(store.files.openCached(key)?.attribute?.valueBytes == 2)
  }

  enum Change: CaseIterable { case put, delete, vote, writtenByHand, replacedByHand }

  @Test(arguments: Change.allCases) func whatWasChangedIsNotKnown(change: Change) async throws {
    try await fixture.put(key, [1, 2])
    #expect(try fixture.get(key) == [1, 2])
    switch change {
    case .put: try await fixture.put(key, [3, 4])
    case .delete: _ = try await store.writer.delete(key)
    case .vote:
      let held = try #require(try await store.records.acceptedValue(key))
      let ballot = try store.votes.ballot(above: held.ballot)
      let answer = await Registers(store.acceptor, store.groupFiles, store.records, store.votes).answer(
        .accept(ballot, held.registerValue), key, isCurrent: { true }, from: nil
      ) { _ in
        false
      }
      #expect(answer == .done)
    case .writtenByHand:
      try Array("CCC".utf8).withBytes { bytes throws(SystemError) in try File(writingPath: path).write(bytes, at: 0) }
    case .replacedByHand:
      _ = try File(writingPath: path + ".new")
      #expect(rename(path + ".new", path) == 0)
    }
    #expect(cachedBytes == nil)
  }

  @Test func aHeadIsCachedOnlyForItsBlobAndUntilTheKeyChanges() async throws {
    try await fixture.put(key, [1, 2])
    let blob = try #require(try await store.records.acceptedValue(key)).registerValue.blob
    #expect(store.files.cachedHead(of: key, chosen: blob) == nil)
    #expect(try fixture.get(key) == [1, 2])
    #expect(store.files.cachedHead(of: key, chosen: blob)?.byteCount == 2)
    #expect(store.files.cachedHead(of: key, chosen: BlobID(member: blob.member, counter: blob.counter + 1)) == nil)
    try await fixture.put(key, [3])
    #expect(store.files.cachedHead(of: key, chosen: blob) == nil)
  }

  @Test func whatWasReadBesideAChangeIsNotKept() async throws {
    try await fixture.put(key, [1])
    let records = ValueFileCache(openCountMax: 1)
    guard let value = try store.files.open(key) else {
      Issue.record("it is not there")
      return
    }
    let (status, record) = (value.status, value.record)
    let before = records.changeStamp(of: key)
    records.withInvalidation(key) {
      records.keep(record, of: key, since: before)
      let amid = records.changeStamp(of: key)
      records.keep(record, of: key, since: amid)
      #expect(!records.contains(key))
    }
    records.keep(record, of: key, since: before)
    #expect(!records.contains(key))
    records.keep(record, of: key, since: records.changeStamp(of: key))
    #expect(records.record(of: key, status)?.attribute == record.attribute)
  }

  @Test func aVoteKnowsNotEnoughForAReader() async throws {
    try await fixture.put(key, [1])
    #expect(try await store.records.acceptedValue(key)?.hasBytes == true)
    #expect(store.records.recordedStateWithoutIO(key) != nil)
    #expect(cachedBytes == nil)
    #expect(try fixture.get(key) == [1])
    #expect(try await store.records.acceptedValue(key)?.hasBytes == true)
    #expect(cachedBytes == 1)
  }
}
