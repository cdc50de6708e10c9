/// Detects a mass deletion: the source deletes a tenth of its keys within an hour. The follower must then keep old
/// versions beyond the keep time, in case no administrator has checked by then.
package struct MassDeletionDetector: Equatable, Sendable {
  private static let countMin = 100
  /// Fewer than `countMin` deletions count only if they empty a source that had at least this many values, because lock
  /// files come and go.
  private static let emptiedCountMin = 10
  private static let windowMilliseconds: Int64 = 3_600_000
  private static let stepMilliseconds: Int64 = 60_000

  /// The deletions of the last hour, by minute.
  private var steps: [Step] = []

  /// The number of deletions in one minute, and the number of values before them.
  private struct Step: Equatable {
    let startMilliseconds: Int64
    var count: Int
    let valueCount: Int
  }

  package init() {}

  /// Records `count` deletions from a source that had `valueCount` values. Returns true if the deletions of the last
  /// hour amount to a mass deletion.
  package mutating func isTooMany(_ count: Int, of valueCount: Int, atMilliseconds now: Int64) -> Bool {
    guard count > 0 else { return false }
    steps.removeAll { abs(now - $0.startMilliseconds) > Self.windowMilliseconds }
    if let last = steps.last, abs(now - last.startMilliseconds) < Self.stepMilliseconds {
      steps[steps.count - 1].count += count
    } else {
      steps.append(Step(startMilliseconds: now, count: count, valueCount: valueCount))
    }
    let (deleted, most) = (steps.reduce(0) { $0 + $1.count }, steps.map(\.valueCount).max() ?? 0)
    let isEmptied = count >= valueCount && most >= Self.emptiedCountMin
    return deleted >= max(most / 10, Self.countMin) || isEmptied
  }
}
