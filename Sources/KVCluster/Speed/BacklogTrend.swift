import KVCore

/// Whether a slow host falls further and further behind, so that writers have to wait for it.
///
/// A burst of writes, or a sickness of some minutes, is left to repair. A host that can never keep up would lose its copies for good.
package struct BacklogTrend: Sendable {
  /// In how many more minutes the backlog must have grown than not.
  private static let growthCountMin = 5
  /// So many values are in flight at any time.
  private static let countMin = 16

  private var last: (count: Int, at: Instant)?
  private var growthCount = 0
  /// What the backlog was before it began to grow.
  private var baseCount = 0
  private var takenAt: Instant?
  package private(set) var count = 0

  package init() {}

  /// It stays so until the backlog is as small as it was.
  package var slowsWriters: Bool { growthCount >= Self.growthCountMin }

  /// Whether it still says something. A host that is not slow for a moment must not begin again at nothing.
  package func isRecent(at now: Instant) -> Bool {
    takenAt.map { now.since($0) < Geometry.period(seconds: 300) } ?? false
  }

  /// Takes note of how many values wait for their copy now.
  package mutating func take(_ count: Int, at now: Instant) {
    (self.count, takenAt) = (count, now)
    if slowsWriters, count > max(baseCount, Self.countMin) { return }
    guard let last, !slowsWriters else { return (self.last, growthCount) = ((count, now), 0) }
    guard now.since(last.at) >= Geometry.period(seconds: 60) else { return }
    // A backlog that is full cannot show its growth.
    let isFull = count >= RepairBacklog.countMax * 9 / 10
    if growthCount == 0 { baseCount = min(last.count, RepairBacklog.countMax / 2) }
    growthCount = isFull || count > max(last.count, Self.countMin) ? growthCount + 1 : max(growthCount - 1, 0)
    self.last = (count, now)
  }
}
