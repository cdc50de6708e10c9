import KVCore

/// Estimates the remaining time of a change of the layout from the progress that this node has observed.
package struct MoveEstimate: Sendable {
  private let list: MemberList
  private let began: Instant
  private let movedBefore: Int
  private var latest: (movedCount: Int, at: Instant)

  /// Starts observing the running change; returns nil if there is none.
  package init?(_ layout: Layout, at now: Instant) {
    guard let next = layout.next else { return nil }
    (list, began, movedBefore) = (next, now, layout.movedGroupCount)
    latest = (movedBefore, now)
  }

  /// Records the progress in a later layout of the same change.
  package mutating func recordProgress(_ layout: Layout, at now: Instant) {
    if layout.movedGroupCount > latest.movedCount { latest = (layout.movedGroupCount, now) }
  }

  /// Returns whether `layout` belongs to the change that is being observed.
  package func tracksChangeIn(_ layout: Layout) -> Bool { layout.next == list }

  /// Returns the estimated number of seconds left. Returns nil if no group has arrived yet, or none has for much longer
  /// than usual, since another host may be stuck.
  package func secondsLeft(_ layout: Layout, at now: Instant) -> Int? {
    let moved = layout.movedGroupCount - movedBefore
    guard moved > 0 else { return nil }
    let usualSeconds = latest.at.seconds(since: began) / Double(moved)
    guard now.seconds(since: latest.at) < 60 + 20 * usualSeconds else { return nil }
    let left = layout.groups.count - layout.movedGroupCount
    return Int(now.seconds(since: began) * Double(left) / Double(moved))
  }

  /// Formats an estimate for people.
  package static func text(secondsLeft seconds: Int) -> String {
    switch seconds {
    case ..<60: "less than a minute left"
    case ..<7200: "about \((seconds + 59) / 60) min left"
    default: "about \((seconds + 1800) / 3600) h left"
    }
  }
}
