import Testing

@testable import KVReplica

@Suite struct BackoffTests {
  @Test func thePauseDoublesUpToItsLimitUntilItIsReset() {
    var backoff = Backoff(Duration.seconds(1)...Duration.seconds(5))
    var pauses = (0..<5).map { _ in backoff.nextPause() }
    backoff.reset()
    pauses.append(backoff.nextPause())
    #expect(pauses == [1, 2, 4, 5, 5, 1].map { Duration.seconds($0) })
  }
}
