import KVCore
import TestSupport
import Testing

@testable import kvctl

/// As long as one host works, all ranges come out once and in order, and few are held.
@Suite struct RangePlanTests {
  private static func at(_ seconds: Int) -> Instant { Instant(nanoseconds: Int64(seconds) * 1_000_000_000) }

  @Test func aSlowHostCostsOneRange() {
    var plan = RangePlan(rangeCount: 9, window: 2)
    #expect(plan.assign(to: 0, at: Self.at(0)) == .fetch(0))
    #expect(plan.assign(to: 1, at: Self.at(0)) == .fetch(1))
    plan.recordArrival([1], of: 1, from: 1, at: Self.at(1))
    #expect(plan.assign(to: 1, at: Self.at(1)) == .wait)
    #expect(plan.assign(to: 1, at: Self.at(4)) == .fetch(0))
    plan.recordArrival([0], of: 0, from: 1, at: Self.at(5))
    plan.recordArrival([9], of: 0, from: 0, at: Self.at(6))
    #expect([plan.takeNext(), plan.takeNext(), plan.takeNext()] == [[0], [1], nil])
    #expect(plan.assign(to: 0, at: Self.at(6)) == .stop)
  }

  /// Host 0 takes a second for a range. The others take longer, hang or fail.
  @Test(arguments: 1...50 as ClosedRange<UInt64>) func whateverTheOtherHostsDo(seed: UInt64) {
    var generator = SeededGenerator(seed: seed)
    let (count, window) = (Int.random(in: 1...60, using: &generator), Int.random(in: 1...9, using: &generator))
    var plan = RangePlan(rangeCount: count, window: window)
    var fetches: [Int: (range: Int, end: Int)] = [:]
    var delivered: [UInt8] = []
    for now in 0..<1000 where !plan.isComplete {
      for connection in (0..<8).shuffled(using: &generator) {
        let host = connection % 4
        if let fetch = fetches[connection], fetch.end == now {
          fetches[connection] = nil
          if host > 0, Int.random(in: 0..<9, using: &generator) == 0 { plan.fail(host) }
          plan.recordArrival([UInt8(fetch.range)], of: fetch.range, from: host, at: Self.at(now))
        }
        guard fetches[connection] == nil, case .fetch(let range) = plan.assign(to: host, at: Self.at(now)) else {
          continue
        }
        #expect((delivered.count..<delivered.count + window).contains(range))
        fetches[connection] = (range, now + (host == 0 ? 1 : [1, 2, 9, 9999].randomElement(using: &generator) ?? 1))
      }
      while let bytes = plan.takeNext() { delivered += bytes }
    }
    #expect(delivered == (0..<count).map { UInt8($0) })
  }
}
