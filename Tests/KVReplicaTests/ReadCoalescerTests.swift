import KVCluster
import KVCore
import Synchronization
import TestSupport
import Testing

@testable import KVReplica

/// Concurrent reads of a key share one query, and no reader gets the answer to a query sent before it arrived.
@Suite struct ReadCoalescerTests {
  private let readings = ReadCoalescer()
  private let question: ReadCoalescer.ReadKey

  init() throws { question = ReadCoalescer.ReadKey(key: try Key(text: "key"), layoutVersion: 1) }

  /// Holds the first reader's query until `count` more readers wait, then lets all finish. Returns how many queries
  /// ran, and which one answered each reader: every query reports its own number as the holder.
  private func run(others count: Int) async -> (askedCount: Int, told: [UInt64]) {
    let asked = Mutex<UInt64>(0)
    let (gate, opener) = AsyncStream.makeStream(of: Void.self)
    let (started, starter) = AsyncStream.makeStream(of: Void.self)
    return await withTaskGroup(of: UInt64.self) { group in
      let find: @Sendable () async -> UInt64 = { [readings, question] in
        let decision = try? await readings.decision(about: question) {
          let number = asked.withLock { asked in
            asked += 1
            return asked
          }
          starter.yield()
          if number == 1 { for await _ in gate {} }
          return .chosen(nil, holders: [Member(UInt16(number))])
        }
        guard case .chosen(nil, let holders)? = decision, let holder = holders.first else { return 0 }
        return UInt64(holder.number)
      }
      group.addTask { await find() }
      for await _ in started { break }
      for _ in 0..<count { group.addTask { await find() } }
      while readings.waitingCount(for: question) < count { await Task.yield() }
      opener.finish()
      let told = await group.reduce(into: []) { $0.append($1) }
      return (Int(asked.withLock { $0 }), told)
    }
  }

  @Test func whoeverComesMeanwhileWaitsForTheNextAndThatIsOneForAll() async {
    let (askedCount, told) = await run(others: 50)
    #expect(askedCount == 2)
    #expect(told.sorted() == [1] + Array(repeating: 2, count: 50))
  }

  @Test func afterwardsEverythingIsAsBefore() async {
    for _ in 0..<2 {
      let (askedCount, told) = await run(others: 0)
      #expect(askedCount == 1)
      #expect(told == [1])
    }
    #expect(readings.waitingCount(for: question) == 0)
  }
}
