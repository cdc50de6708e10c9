import KVCluster
import KVCore
import KVLinux
import TestSupport
import Testing

@testable import KVStore

/// What a disk says of a group in short, and how damaged values come back.
@Suite struct GroupSummaryTests {
  private let fixture: StoreFixture
  private let registers: Registers
  private let key: Key
  private let group = 0x12

  init() throws {
    fixture = try StoreFixture()
    registers = Registers(fixture.store.acceptor, fixture.store.groupFiles, fixture.store.records, fixture.store.votes)
    key = try Key(text: "hashme")
  }

  private var store: Store { fixture.store }

  private func ask(
    _ request: RegisterRequest, fetch: (KVCluster.RegisterValue) async -> Bool = { _ in false }
  ) async -> RegisterResponse? {
    await registers.answer(request, key, isCurrent: { true }, from: Member(9), fetch: fetch)
  }

  private func digest() async throws -> GroupDigest { try await store.groupFiles.summary(of: group).digest }

  private func expected(_ states: KeyState...) -> GroupDigest {
    var digest = GroupDigest()
    for state in states { digest.add(state, state.key.slot) }
    return digest
  }

  @Test func aSurveyFollowsWhatChanges() async throws {
    #expect(try await digest() == GroupDigest())
    let stored = try await fixture.put(key, [1, 2])
    #expect(try await digest() == expected(KeyState(key: key, ballot: stored.ballot, hasBytes: true)))
    // Its ballot alone.
    let next = try store.votes.ballot(above: stored.ballot)
    #expect(await ask(.accept(next, KVCluster.RegisterValue(stored))) == .done)
    #expect(try await digest() == expected(KeyState(key: key, ballot: next, hasBytes: true)))
    #expect(try await store.groupFiles.summary(of: group).deletions == [])
    let last = try store.votes.ballot(above: next)
    let deletion = KVCluster.RegisterValue(
      blob: BlobID(member: last.member, counter: last.counter), kind: .deletion, valueBytes: 0,
      committedAtNanoseconds: 1, checksum: ValueChecksum(high: 0, low: 0))
    #expect(await ask(.accept(last, deletion)) == .done)
    #expect(try await digest() == expected(KeyState(key: key, ballot: last, hasBytes: true)))
    #expect(try await store.groupFiles.summary(of: group).deletions == [key])
    #expect(await ask(.purge(last)) == .done)
    #expect(try await digest() == GroupDigest())
    #expect(try fixture.valuePaths() == [])
  }

  /// If another process changes a file, that shows only once the store is told of it.
  @Test func aFileIsReadAgainOnlyOnceItHasChanged() async throws {
    let stored = try await fixture.put(key, [1, 2])
    let before = try await digest()
    try File(writingPath: fixture.directory.path + "/data/values/12/hashme").truncate(byteCount: 1)
    #expect(try await digest() == before)
    store.indexer.noteChange(of: key)
    #expect(try await digest() == expected(KeyState(key: key, ballot: stored.ballot, hasBytes: false)))
  }

  @Test func statesAreToldOfTheSlotsThatAreAskedForPageByPage() async throws {
    var slots = SlotSet()
    var keys: [Key] = []
    for number in 0..<3000 {
      let key = try Key(text: "key\(number)")
      guard key.slot.group == group else { continue }
      try await fixture.put(key, [1])
      guard key.slot.number % 2 == 0 else { continue }
      slots.insert(key.slot.indexInGroup)
      keys.append(key)
    }
    keys.sort { $0.bytes.lexicographicallyPrecedes($1.bytes) }
    var told: [Key] = []
    var isLast = false
    while !isLast {
      let page = try await store.groupFiles.states(of: group, in: slots, behind: told.last, limit: 2)
      told += page.page.map(\.key)
      isLast = page.isLast
      try #require(told.count <= keys.count)
    }
    #expect(told == keys)
  }

  // MARK: Damaged values

  /// Has a check find the value damaged and move it away.
  private func quarantine() async throws {
    let file = try File(writingPath: fixture.directory.path + "/data/values/12/hashme")
    try file.write(([9] as [UInt8]).span.bytes, at: 0)
    _ = try await Scrub(dataDirectory: fixture.directory.path + "/data", repairs: true).run { _ in }
    #expect(try fixture.directory.files(in: "data/quarantine").count == 1)
  }

  private func seal(_ bytes: [UInt8], as wanted: KVCluster.RegisterValue?) async -> KVCluster.RegisterValue? {
    do throws(StoreError) {
      var value = try store.writer.stage(key, byteCount: nil)
      try value.append(bytes)
      if let wanted { return try await value.seal(ValueFields(), expected: wanted) }
      return try await value.seal(ValueFields())
    } catch {
      return nil
    }
  }

  @Test func aDamagedValueThatIsLearntAgainLeavesNothingInQuarantine() async throws {
    let stored = try await fixture.put(key, [1, 2, 3])
    try await quarantine()
    let held = try #require(try await store.records.acceptedValue(key))
    #expect(held == AcceptedValue(ballot: stored.ballot, registerValue: RegisterValue(stored), hasBytes: false))
    #expect(await ask(.learn(held.ballot, held.registerValue)) == .lacksBytes)
    #expect(await ask(.learn(held.ballot, held.registerValue)) { await seal([1, 2, 3], as: $0) != nil } == .done)
    #expect(try fixture.get(key) == [1, 2, 3])
    #expect(try await store.records.acceptedValue(key)?.hasBytes == true)
    #expect(try fixture.directory.files(in: "data/quarantine") == [])
  }

  @Test func theVoteStaysWhenTheDamagedFileIsRemoved() async throws {
    let stored = try await fixture.put(key, [1, 2, 3])
    try await quarantine()
    let name = try #require(try fixture.directory.files(in: "data/quarantine").first)
    _ = try Directory(path: fixture.directory.path + "/data/quarantine").removeFile(name)
    let held = AcceptedValue(ballot: stored.ballot, registerValue: RegisterValue(stored), hasBytes: false)
    #expect(try await store.records.acceptedValue(key) == held)
    #expect(await ask(.learn(held.ballot, held.registerValue)) { await seal([1, 2, 3], as: $0) != nil } == .done)
    #expect(try fixture.get(key) == [1, 2, 3])
  }

  /// An operator may still need the damaged value if a different value has replaced it.
  @Test func aDamagedValueThatIsWrittenOverStaysInQuarantine() async throws {
    try await fixture.put(key, [1, 2, 3])
    try await quarantine()
    let descriptor = try #require(await seal([4], as: nil))
    #expect(await ask(.accept(try store.votes.ballot(above: .none), descriptor)) == .done)
    #expect(try fixture.get(key) == [4])
    #expect(try fixture.directory.files(in: "data/quarantine").count == 1)
  }
}
