import KVFollow
import Testing

@Suite struct PassPacingTests {
  @Test func thePauseDoublesUpToItsLimitWhilePassesAreInVain() {
    var pacing = PassPacing()
    let pauses = (0..<7).map { _ in pacing.pause(afterVisiting: 1, hasChanges: false, openKeyCount: 0) }
    #expect(pauses == [2, 4, 8, 16, 30, 30, 30].map { Duration.seconds($0) })
  }

  /// The pass has found a change, has listed nothing, or has listed only groups that the open keys explain.
  @Test(arguments: [(5, true, 0), (0, false, 0), (2, false, 2)])
  func anyOtherPassResetsThePause(groupCount: Int, hasChanges: Bool, openKeyCount: Int) {
    var pacing = PassPacing()
    for _ in 0..<5 { _ = pacing.pause(afterVisiting: 3, hasChanges: false, openKeyCount: 2) }
    let pause = pacing.pause(afterVisiting: groupCount, hasChanges: hasChanges, openKeyCount: openKeyCount)
    #expect(pause == PassPacing.shortest)
  }

  @Test(arguments: [(0, 10), (45, 45), (4000, 300)])
  func aFullListingIsFollowedByAPauseOfSimilarLength(listingSeconds: Int, pauseSeconds: Int) {
    #expect(PassPacing.pause(afterListingFor: .seconds(listingSeconds)) == .seconds(pauseSeconds))
  }
}
