import KVCluster
import KVCore
import KVHTTP
import KVLinux
import TestSupport
import Testing

@testable import KVStore

/// What clients are told of a key whose last change a power cut may still take back.
@Suite(.hangLimit, .ownExecutor) struct PendingSyncsTests {
  private let key: Key
  private let fixture: StoreFixture

  init() throws {
    key = try Key(text: "hashme")
    fixture = try StoreFixture()
  }

  private var store: Store { fixture.store }
  private var pending: PendingSyncs { store.files.pendingSyncs }

  /// Starts a reader and returns once it waits.
  private func reading<Result: Sendable>(
    _ read: @escaping @Sendable () async throws -> Result
  ) async -> Task<Result, any Error> {
    let countBefore = pending.readerCount(of: key)
    let reader = Task(executorPreference: TestExecutor.shared) { try await read() }
    while pending.readerCount(of: key) == countBefore { await Task.yield() }
    return reader
  }

  private func openBytes() async throws -> Int? { try await store.openDurable(key)?.head.byteCount }

  @Test func whatWasStoredOrDeletedIsPendingNoMore() async throws {
    try await fixture.put(key, [1])
    #expect(!pending.contains(key))
    #expect(try await store.writer.delete(key))
    #expect(!pending.contains(key))
  }

  @Test func aReaderWaitsForTheSync() async throws {
    try await fixture.put(key, [1, 2])
    let change = pending.begin(key)
    let reader = await reading { [self] in try await openBytes() }
    pending.end(change)
    #expect(try await reader.value == 2)
    #expect(!pending.contains(key))
  }

  @Test func whoeverWaitedIsNotToldWhatASyncHasFailedFor() async throws {
    let change = pending.begin(key)
    let reader = await reading { [self] in try await openBytes() }
    pending.fail(change, reason: "fsync: Input/output error")
    let error = StoreError.unsynced(reason: "fsync: Input/output error")
    await #expect(throws: error) { try await reader.value }
    // A later reader gets the error too.
    await #expect(throws: error) { try await openBytes() }
  }

  @Test func laterChangesAreNotWaitedFor() async throws {
    let first = pending.begin(key)
    let reader = await reading { [self] in try await openBytes() }
    let second = pending.begin(key)
    pending.end(first)
    #expect(try await reader.value == nil)
    #expect(pending.contains(key))
    pending.end(second)
    #expect(!pending.contains(key))
  }

  @Test func aSyncIsForAllEarlierChangesOfTheKey() async throws {
    let (first, second) = (pending.begin(key), pending.begin(key))
    let reader = await reading { [self] in try await openBytes() }
    pending.end(second)
    #expect(try await reader.value == nil)
    pending.fail(first, reason: "late")
    #expect(!pending.contains(key))
  }

  @Test func aChangeThatWasNotMadeHidesNoEarlierOne() async throws {
    let (first, second) = (pending.begin(key), pending.begin(key))
    let reader = await reading { [self] in try await openBytes() }
    pending.cancel(second)
    while pending.readerCount(of: key) == 0 { await Task.yield() }
    pending.end(first)
    #expect(try await reader.value == nil)
  }

  @Test func aWriteIsRefusedOnlyForWhatIsDurable() async throws {
    try await fixture.put(key, [1])
    let absent = WriteCondition(
      try Preconditions(["If-None-Match": "*"], now: HTTPDate(secondsSince1970: 0)), for: .put)
    for isDurable in [true, false] {
      let change = pending.begin(key)
      let early = await reading { [self] in try await store.writer.check(absent, key) }
      let writer = await reading { [self] in
        var value = try store.writer.stage(key, byteCount: nil)
        _ = try await value.commit(if: absent)
      }
      if isDurable { pending.end(change) } else { pending.fail(change, reason: "fsync") }
      let error = isDurable ? StoreError.preconditionFailed : .unsynced(reason: "fsync")
      await #expect(throws: error) { try await early.value }
      await #expect(throws: error) { try await writer.value }
    }
  }

  @Test func noVoteTellsOfIt() async throws {
    let registers = Registers(store.acceptor, store.groupFiles, store.records, store.votes)
    try await fixture.put(key, [1])
    let change = pending.begin(key)
    #expect(registers.readIfUncontended(key) { true } == nil)
    let vote = await reading { [self] in
      await registers.answer(.read, key, isCurrent: { true }, from: nil) { _ in false }
    }
    pending.end(change)
    guard case .holds(let testimony)? = try await vote.value else {
      Issue.record("no vote")
      return
    }
    #expect(testimony.held?.registerValue.valueBytes == 1)
  }

  @Test func whatTakesNoDiskWaitsForNothing() async throws {
    try await fixture.put(key, [1])
    #expect(try fixture.get(key) == [1])
    let change = pending.begin(key)
    #expect(store.files.readCached(key, bytesMax: 10) == nil)
    pending.end(change)
    #expect(store.files.readCached(key, bytesMax: 10)?.bytes == [1])
  }
}
