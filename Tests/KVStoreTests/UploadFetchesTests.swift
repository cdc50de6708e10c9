import KVCluster
import KVCore
import Synchronization
import TestSupport
import Testing

@testable import KVStore

/// Bytes that a disk is asked to accept and has to fetch first.
@Suite struct UploadFetchesTests {
  private let fixture: StoreFixture
  private let registers: Registers
  private let key: Key

  init() throws {
    fixture = try StoreFixture()
    registers = Registers(fixture.store.acceptor, fixture.store.groupFiles, fixture.store.records, fixture.store.votes)
    key = try Key(text: "hashme")
    fixture.store.set((0..<256).map { _ in GroupOwnership(epoch: 1, isShared: true) })
  }

  private var store: Store { fixture.store }

  private func ask(
    _ request: RegisterRequest, fetch: (KVCluster.RegisterValue) async -> Bool = { _ in false }
  ) async -> RegisterResponse? {
    await registers.answer(request, key, isCurrent: { true }, from: Member(9), fetch: fetch)
  }

  private func ballot() throws -> Ballot { try store.votes.ballot(above: .none) }

  private func seal(_ byte: UInt8, expected: KVCluster.RegisterValue? = nil) async throws -> KVCluster.RegisterValue {
    var value = try store.writer.stage(key, byteCount: nil)
    try value.append([byte])
    guard let expected else { return try await value.seal(ValueFields()) }
    return try await value.seal(ValueFields(), expected: expected)
  }

  /// What is to be accepted and lies on another disk.
  private func missing(_ byte: UInt8) async throws -> KVCluster.RegisterValue {
    let descriptor = try await seal(byte)
    await store.blobs.dropUpload(descriptor.blob, of: key)
    return descriptor
  }

  private func bring(_ byte: UInt8, _ wanted: KVCluster.RegisterValue) async -> Bool {
    (try? await seal(byte, expected: wanted)) != nil
  }

  @Test func theKeyIsReadAndWrittenWhileBytesAreFetched() async throws {
    let (before, large, small) = (try await seal(1), try await missing(2), try await seal(3))
    let (first, second, third) = (try ballot(), try ballot(), try ballot())
    #expect(await ask(.accept(first, before)) == .done)
    let answer = await ask(.accept(second, large)) { wanted in
      let held = AcceptedValue(ballot: first, registerValue: before, hasBytes: true)
      #expect(
        registers.readIfUncontended(key) { true }
          == .holds(AcceptorState(held: held, floor: store.votes.floor(of: 0x12))))
      #expect(await ask(.accept(third, small)) == .done)
      return await bring(2, wanted)
    }
    // The vote counts at the moment at which the bytes are here.
    #expect(answer == .outbid(highest: third, accepted: third))
    #expect(try fixture.get(key) == [3])
    #expect(try fixture.stagedNames() == [])
  }

  @Test func requestsThatWantTheSameUploadShareAFetch() async throws {
    let descriptor = try await missing(2)
    let ballots = [try ballot(), try ballot(), try ballot()]
    let fetchCount = Mutex(0)
    let (arrived, opener) = AsyncStream.makeStream(of: Void.self)
    let fetch: @Sendable (KVCluster.RegisterValue) async -> Bool = { wanted in
      fetchCount.withLock { $0 += 1 }
      for await _ in arrived { break }
      return await bring(2, wanted)
    }
    let answers = await withTaskGroup(of: RegisterResponse?.self) { group in
      for ballot in ballots { group.addTask { await ask(.accept(ballot, descriptor), fetch: fetch) } }
      while registers.fetches.requestCount(for: descriptor, of: key) < ballots.count { await Task.yield() }
      opener.finish()
      return await group.reduce(into: []) { $0.append($1) }
    }
    #expect(fetchCount.withLock { $0 } == 1)
    #expect(answers.contains(.done))
    #expect(try fixture.get(key) == [2])
    #expect(try fixture.stagedNames() == [])
    #expect(registers.fetches.requestCount(for: descriptor, of: key) == 0)
  }

  @Test func whatOneRequestCannotFetchThoseThatWaitedForItDoNotTry() async throws {
    let descriptor = try await missing(2)
    let ballot = try ballot()
    let fetchCount = Mutex(0)
    let (failed, opener) = AsyncStream.makeStream(of: Void.self)
    let fetch: @Sendable (KVCluster.RegisterValue) async -> Bool = { _ in
      fetchCount.withLock { $0 += 1 }
      for await _ in failed { break }
      return false
    }
    let answers = await withTaskGroup(of: RegisterResponse?.self) { group in
      for _ in 0..<3 { group.addTask { await ask(.accept(ballot, descriptor), fetch: fetch) } }
      while registers.fetches.requestCount(for: descriptor, of: key) < 3 { await Task.yield() }
      opener.finish()
      return await group.reduce(into: []) { $0.append($1) }
    }
    #expect(answers == [.lacksBytes, .lacksBytes, .lacksBytes])
    #expect(fetchCount.withLock { $0 } == 1)
    // A later request tries again.
    #expect(await ask(.accept(ballot, descriptor)) { await bring(2, $0) } == .done)
  }

  @Test func onlySoManyUploadsAreFetchedAtATime() async throws {
    let descriptor = try await missing(2)
    let ballot = try ballot()
    func nest(_ count: Int) async throws -> RegisterResponse? {
      guard count > 0 else { return await ask(.accept(ballot, descriptor)) { await bring(2, $0) } }
      let other = try await missing(UInt8(count + 2))
      return await registers.fetches.answer(
        other, of: key, from: Member(9), fetch: { _ in false }, accept: { try? await nest(count - 1) })
    }
    #expect(try await nest(UploadFetches.countMax) == .lacksBytes)
    #expect(try await nest(UploadFetches.countMax - 1) == .done)
  }
}
