import KVCore

/// A detector for work that is pending and makes no progress.
package struct Standstill: Sendable {
  package static let patience = Duration.seconds(300)

  private var last: (progress: [Int], since: Instant)?

  package init() {}

  package var isPending: Bool { last != nil }

  /// `progress` are figures that change while the work gets on; nil if none is pending. True if they have stood still for too long.
  package mutating func observe(_ progress: [Int]?, at now: Instant) -> Bool {
    if progress != last?.progress { last = progress.map { ($0, now) } }
    return last.map { now.since($0.since) >= Self.patience } ?? false
  }
}
