/// Notices that the source deletes a tenth of its keys within an hour. Its old versions must then outlast the keep time, in case
/// no administrator has looked by then.
package struct DeletionWatch: Equatable, Sendable {
  private static let countMin = 100
  /// Fewer count only if they were all, and at least so many: lock files come and go.
  private static let emptiedCountMin = 10
  private static let windowMilliseconds: Int64 = 3_600_000
  private static let stepMilliseconds: Int64 = 60_000

  /// For each minute with deletions: how many, and of how many values.
  private var steps: [Step] = []

  private struct Step: Equatable {
    let startMilliseconds: Int64
    var count: Int
    let valueCount: Int
  }

  package init() {}

  /// Takes some deletions, before which the source had so many values. True if they make too many.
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
