import KVCore
import KVLinux
import TestSupport
import Testing

@testable import KVStore

@Suite(.locksAgain, .hangLimit, .ownExecutor) struct KeyLogTests {
  private static let group = 0x12

  private let fixture: StoreFixture
  private let log: KeyLog
  /// Of one group.
  private let keys: [Key]

  init() throws {
    fixture = try StoreFixture()
    log = try #require(fixture.store.keyLogWriter.keyLog)
    let padding = String(repeating: "-", count: 300)
    keys = Array(
      try (0..<3000).map { try Key(Array("%\n\($0)\(padding)".utf8)) }.filter { $0.slot.group == Self.group }.prefix(4))
  }

  private var path: String { "\(fixture.directory.path)/data/index/keys/12" }

  private func storeAll() async throws {
    for key in keys { try await fixture.put(key, [1]) }
    fixture.store.keyLogWriter.logNewKeys()
  }

  @Test func itAgreesWithASetDespiteTornEntriesAndStaysSmall() throws {
    var (generator, expected) = (SeededGenerator(seed: 1), Set<Key>())
    for _ in 0..<200 {
      let key = try #require(keys.randomElement(using: &generator))
      if expected.remove(key) != nil {
        log.remove(key)
      } else if Bool.random(using: &generator) {
        log.add(key)
        let file = try File(writingPath: path)
        try file.truncate(byteCount: file.status().byteCount - Int.random(in: 2...300, using: &generator))
      } else {
        log.add(key)
        expected.insert(key)
      }
      log.compactIfDue(Self.group)
      #expect(log.keys(of: Self.group) == expected)
    }
    #expect(try #require(try File.status(ofPath: path)).byteCount < 20_000)
  }

  @Test func itIsFilledOnceValuesHaveOneCopy() async throws {
    try await fixture.store.indexer.build()
    fixture.store.features.isReplicated = true
    try await storeAll()
    #expect(fixture.store.keyLogWriter.takeGroupsWithIncompleteKeyLogs().isEmpty)
    #expect(try File.status(ofPath: path) == nil)
    fixture.store.features.isReplicated = false
    fixture.store.keyLogWriter.takeGroupsWithIncompleteKeyLogs().forEach(fixture.store.keyLogWriter.completeKeyLog)
    #expect(log.keys(of: Self.group) == Set(keys))
  }

  @Test(arguments: [false, true])
  func valuesThatLeaveAllAtOnceAreForgotten(areRefused: Bool) async throws {
    try await storeAll()
    #expect(log.keys(of: Self.group) == Set(keys))
    if areRefused {
      try fixture.store.groupFiles.refuseValues(of: Set(keys.map(\.slot)))
    } else {
      _ = try fixture.store.joining.moveValuesToJoining { _ in false }
    }
    #expect(log.keys(of: Self.group).isEmpty)
  }
}
