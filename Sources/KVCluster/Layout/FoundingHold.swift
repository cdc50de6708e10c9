import KVCore

/// Whether a host without a layout may store values on its own. Not while the first layout is decided on: that depends on
/// which hosts have values, so a host without any must not get some from its promise until the layout is in force.
package struct FoundingHold: Sendable {
  private enum State {
    case open
    /// The host has promised a ballot, and accepted nothing that keeps it from storing.
    case promised
    /// It has accepted a layout that is made for a host without values. Only a layout ends that.
    case accepted
  }

  private let rules: LayoutRules
  private var state = State.open

  package init(rules: LayoutRules = .all) { self.rules = rules }

  /// Whether changes have to wait.
  package var isOn: Bool { state != .open && rules.contains(.holdsChanges) }

  /// Whether the host may take its promise back, and then store again.
  package var isRevocable: Bool { state == .promised }

  /// The host promises a ballot: what it tells of its values from now on stays true.
  package mutating func promise() { if state == .open { state = .promised } }

  /// The host has taken its promise back.
  package mutating func revoke() { if state == .promised { state = .open } }

  /// The host accepts a layout. One that has values goes on storing: it is the only one in the layout, or takes in
  /// afterwards what others answer for by it.
  package mutating func accept(_ layout: Layout, at disk: DiskID, hasValues: Bool) {
    let isSole = layout.members.map(\.disk) == [disk]
    state = layout.version > 1 || isSole || hasValues ? .open : .accepted
  }
}
