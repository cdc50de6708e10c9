import KVCore

/// Detects that a slow host's repair backlog keeps growing, so that writers must wait for that host.
///
/// A burst of writes, or a slowdown of a few minutes, is left to repair. But a host that can never keep up would
/// permanently lack its copies.
package struct BacklogTrend: Sendable {
  /// The number of minutes with growth must exceed the number without by this much.
  private static let growthCountMin = 5
  /// A backlog up to this size is normal, since that many values are in flight at any time.
  private static let countMin = 16

  private var last: (count: Int, at: Instant)?
  private var growthCount = 0
  /// The size of the backlog before it began to grow.
  private var baseCount = 0
  private var takenAt: Instant?
  package private(set) var count = 0

  package init() {}

  /// Whether writers must wait for the host. Once true, it stays true until the backlog has shrunk to its earlier size.
  package var slowsWriters: Bool { growthCount >= Self.growthCountMin }

  /// Returns whether the last sample is recent enough to keep. The trend must survive a short period in which the host
  /// is not slow.
  package func isRecent(at now: Instant) -> Bool {
    takenAt.map { now.since($0) < Geometry.period(seconds: 300) } ?? false
  }

  /// Records the number of values that now wait to be copied to the host.
  package mutating func record(_ count: Int, at now: Instant) {
    (self.count, takenAt) = (count, now)
    if slowsWriters, count > max(baseCount, Self.countMin) { return }
    guard let last, !slowsWriters else { return (self.last, growthCount) = ((count, now), 0) }
    guard now.since(last.at) >= Geometry.period(seconds: 60) else { return }
    // A full backlog cannot grow, so it counts as growing.
    let isFull = count >= RepairBacklog.countMax * 9 / 10
    if growthCount == 0 { baseCount = min(last.count, RepairBacklog.countMax / 2) }
    growthCount = isFull || count > max(last.count, Self.countMin) ? growthCount + 1 : max(growthCount - 1, 0)
    self.last = (count, now)
  }
}
