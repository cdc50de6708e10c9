import KVCore
import Testing

@testable import KVCluster

@Suite struct ClockCeilingTests {
  private static let second: Int64 = 1_000_000_000
  private let now = Instant(nanoseconds: 100 * second)

  /// The ceiling of a host whose clock showed 9000 when the others answered with these times, two seconds after its question.
  private func ceilingSeconds(_ others: [Int64], ownSeconds: Int64 = 9000) -> Int64? {
    var clocks = ClockReadings()
    for (index, seconds) in others.enumerated() {
      clocks.noteAnswer(
        seconds * Self.second, of: "node\(index)", askedAt: Instant(nanoseconds: 98 * Self.second),
        own: 9000 * Self.second, at: now)
    }
    return clocks.ceiling(own: 9000 * Self.second, at: now)?.nanoseconds(own: ownSeconds * Self.second, at: now).map {
      $0 / Self.second
    }
  }

  @Test func neitherASlowClockNorASlowAnswerLowersIt() {
    #expect(ceilingSeconds([500, 500]) == 502)
    #expect(ceilingSeconds([5, 500]) == 502)
    #expect(ceilingSeconds([5]) == nil)
  }

  @Test func itIsVoidOnceTheOwnClockHasJumped() { #expect(ceilingSeconds([9000, 9000], ownSeconds: 99_000) == nil) }
}
