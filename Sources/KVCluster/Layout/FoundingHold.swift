import KVCore

/// Tracks whether a host without a layout may store values on its own.
///
/// The first layout depends on which hosts have values. So a host without values must not store any between its promise
/// and the moment when the layout takes effect.
package struct FoundingHold: Sendable {
  private enum State {
    case open
    /// The host has promised a ballot, and has not accepted a layout that keeps it from storing.
    case promised
    /// The host has accepted a layout that assumes it has no values. Only a layout can end this state.
    case accepted
  }

  private let rules: LayoutRules
  private var state = State.open

  package init(rules: LayoutRules = .all) { self.rules = rules }

  /// Whether writes must wait.
  package var blocksWrites: Bool { state != .open && rules.contains(.blocksWritesDuringFounding) }

  /// Whether the host may revoke its promise and resume storing values.
  package var isRevocable: Bool { state == .promised }

  /// Records that the host has promised a ballot. From now on, its report of whether it has values must stay true.
  package mutating func promise() { if state == .open { state = .promised } }

  /// Records that the host has revoked its promise.
  package mutating func revoke() { if state == .promised { state = .open } }

  /// Records that the host has accepted a layout. A host with values keeps storing: either it is the layout's only
  /// member, or it later hands the values that the layout assigns elsewhere to their owners.
  package mutating func accept(_ layout: Layout, at disk: DiskID, hasValues: Bool) {
    let isSole = layout.members.map(\.disk) == [disk]
    state = layout.version > 1 || isSole || hasValues ? .open : .accepted
  }
}
