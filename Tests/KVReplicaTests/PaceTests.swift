import KVCore
import Testing

@testable import KVReplica

/// How fast values move, without a clock.
@Suite struct PaceTests {
  private let start = Instant(nanoseconds: 1_000_000_000)

  @Test func theSumKeepsToTheRate() {
    var pace = Pace()
    var now = start
    for _ in 0..<100 { now = max(now, pace.scheduleNextTransfer(after: 1000, bytesPerSecond: 10_000, at: now)) }
    #expect(now.since(start) == .seconds(10))
  }

  /// Bytes that did not come earlier do not come all at once later.
  @Test func whatWasNotUsedIsNotSaved() {
    var pace = Pace()
    _ = pace.scheduleNextTransfer(after: 1, bytesPerSecond: 1_000_000, at: start)
    let later = start.advanced(by: .seconds(100))
    let due = pace.scheduleNextTransfer(after: 1_000_000, bytesPerSecond: 1_000_000, at: later)
    #expect(due == later.advanced(by: .seconds(1)).advanced(by: .zero - Pace.burst))
  }

  /// Of 10,000 bytes a second.
  @Test(arguments: [(0, 10_000), (4000, 6000), (7000, 3000), (1_000_000, 2500)])
  func movesTakeWhatClientsLeaveAndAQuarterAtLeast(clientRate: Int, moveRate: Int) {
    var (pace, now) = (Pace(), start)
    for _ in 0..<moveRate {
      let clientBytes = 1 << 30 + Int(now.since(start) / .seconds(1) * Double(clientRate))
      now = pace.scheduleNextTransfer(after: 100, besideClients: clientBytes, bytesPerSecond: 10_000, at: now)
    }
    #expect(abs(now.since(start) / .seconds(100) - 1) < 0.01)
  }

  @Test func aLowerRateHoldsForWhatComesNext() {
    var pace = Pace()
    let first = pace.scheduleNextTransfer(after: 1000, bytesPerSecond: 1000, at: start)
    #expect(pace.scheduleNextTransfer(after: 1000, bytesPerSecond: 250, at: first).since(first) == .seconds(4))
  }
}
