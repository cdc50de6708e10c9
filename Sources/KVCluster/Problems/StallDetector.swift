import KVCore

/// A detector for work that is pending and makes no progress.
package struct StallDetector: Sendable {
  package static let threshold = Duration.seconds(300)

  private var last: (progress: [Int], since: Instant)?

  package init() {}

  package var isPending: Bool { last != nil }

  /// Records the state of the work, and returns true if it has not changed for `threshold`. `progress` are counters
  /// that change while the work advances; pass nil if no work is pending.
  package mutating func observe(_ progress: [Int]?, at now: Instant) -> Bool {
    if progress != last?.progress { last = progress.map { ($0, now) } }
    return last.map { now.since($0.since) >= Self.threshold } ?? false
  }
}
