import KVCluster
import KVCore
import KVLinux
import TestSupport
import Testing

@testable import KVStore

@Suite struct PrefixSumsTests {
  /// One is longer than a name of the index, and one begins like the nodes' own keys.
  private static let prefixes = ["a", "a/b", "\0", String(repeating: "x", count: 600) + "1"].map { Array($0.utf8) }

  private let fixture: StoreFixture
  private let sums: PrefixSums

  init() throws {
    fixture = try StoreFixture(durability: .relaxed)
    sums = PrefixSums(fixture.store.indexer)
  }

  private func build() async throws {
    try await withTaskExecutorPreference(Wire.executor) { try await fixture.store.indexer.build() }
  }

  private func totals() async -> [Int?] { await sums.sums(of: Self.prefixes, in: .all).map { $0?.totalBytes } }

  @Test(arguments: 0..<3) func valuesThatChangeWhileASumIsFilledCountOnce(round: Int) async throws {
    var (random, lengths) = (SeededGenerator(round: round, 0x517e), [Key: Int]())
    func store(count: Int) async throws {
      for _ in 0..<count {
        let start = try #require(
          ["a", "a/b", "b", "\0", String(repeating: "x", count: 600)].randomElement(using: &random))
        let (key, length) = (try Key(text: "\(start)\(random.next() % 150)"), Int(random.next() % 9000))
        try await fixture.put(key, Array(repeating: 0, count: length))
        lengths[key] = length
      }
      fixture.store.indexer.update()
    }
    try await build()
    try await store(count: 400)
    sums.setTrackedPrefixes(Self.prefixes)
    #expect(await totals() == [nil, nil, nil, nil])
    while Self.prefixes.map(sums.sumNextBatch).contains(true) { try await store(count: 60) }
    try await store(count: 60)
    let expected = Self.prefixes.map { prefix in
      lengths.filter { $0.key.bytes.starts(with: prefix) }.values.reduce(0) { $0 + max($1, 4096) }
    }
    #expect(await totals() == expected)
  }

  @Test func anIndexThatIsIncompleteOrDamagedGivesNoSum() async throws {
    try await fixture.put(Key(text: "a"), [1])
    for _ in 0..<2 {
      sums.setTrackedPrefixes(Self.prefixes)
      while sums.sumNextBatch(Self.prefixes[0]) {}
      #expect(await totals()[0] == nil)
      try await build()
      sums.setTrackedPrefixes(Self.prefixes)
      while sums.sumNextBatch(Self.prefixes[0]) {}
      #expect(await totals()[0] == 4096)
      try fixture.damageIndex()
      try await fixture.put(Key(text: "b"), [1])
    }
  }
}
