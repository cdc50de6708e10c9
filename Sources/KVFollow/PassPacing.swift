/// Chooses the pause between the passes of a follower.
///
/// The digests of a kvnode source cover all its keys, so writes to other buckets make a follower list slots in vain.
/// The pause doubles while that happens, and those listings then cover many writes at once.
package struct PassPacing: Sendable {
  package static let shortest = Duration.seconds(1)
  private static let longestWithDigests = Duration.seconds(30)
  private static let listingBounds = (min: Duration.seconds(10), max: Duration.seconds(300))

  private var pause = shortest

  package init() {}

  /// Returns the pause after a pass that compared digests. `openKeyCount` is the number of keys that remain to be
  /// copied, or cannot be copied; each of them may explain the visit of one group.
  package mutating func pause(afterVisiting groupCount: Int, hasChanges: Bool, openKeyCount: Int) -> Duration {
    let wasInVain = !hasChanges && groupCount > openKeyCount
    pause = wasInVain ? min(pause * 2, Self.longestWithDigests) : Self.shortest
    return pause
  }

  /// Returns the pause after a pass that listed all keys, which is about as long as that pass took.
  package static func pause(afterListingFor duration: Duration) -> Duration {
    min(max(duration, listingBounds.min), listingBounds.max)
  }
}
