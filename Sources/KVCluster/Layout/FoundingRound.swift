import KVCore

/// The consensus round that decides the first layout.
///
/// No quorum is defined yet, so all listed hosts must agree, and a layout that any of them has already accepted is
/// carried through. Otherwise the layout depends on which hosts have values. The hosts are asked for that again after
/// all have promised, because from then on a host without values stores none (see `FoundingHold`).
package struct FoundingRound: Sendable {
  /// An action for the driver of the round to perform.
  package enum Effect: Hashable, Sendable {
    /// Ask all hosts again whether they have values.
    case count
    case accept(Layout)
    case decided(Layout)
    case failed(above: Ballot)
  }

  private enum State {
    case preparing(promised: Set<DiskID>)
    case counting
    case accepting(Layout, done: Set<DiskID>)
    case ended
  }

  private let ballot: Ballot
  private let proposed: Layout
  private let disks: Set<DiskID>
  private let rules: LayoutRules
  private var state = State.preparing(promised: [])
  private var highestAccepted: (ballot: Ballot, layout: Layout)?

  /// Creates a round that proposes `layout` at `ballot`. All of `disks` must agree.
  package init(at ballot: Ballot, for layout: Layout, askedOf disks: [DiskID], rules: LayoutRules = .all) {
    self.rules = rules
    self.ballot = ballot
    proposed = layout
    self.disks = Set(disks)
  }

  package mutating func step(_ event: LayoutRound.Event) -> [Effect] {
    switch (event, state) {
    case (_, .ended): return []
    case (.timedOut, _): return fail(above: ballot)
    case (.answer(.outbid(let other), _), _): return fail(above: max(other, ballot))
    case (.answer(.promised(let accepted, let layout), let disk), .preparing(var promised)):
      promised.insert(disk)
      if let layout, accepted > highestAccepted?.ballot ?? .none { highestAccepted = (accepted, layout) }
      state = .preparing(promised: promised)
      guard isSufficientAgreement(promised) else { return [] }
      if !rules.contains(.completesAcceptedFirstLayout) { highestAccepted = nil }
      // A layout that names other disks must be decided by those disks.
      if let highestAccepted, !Set(highestAccepted.layout.members.map(\.disk)).isSubset(of: disks) {
        return fail(above: ballot)
      }
      if highestAccepted == nil, rules.contains(.recountsValuesAfterPromises) {
        state = .counting
        return [.count]
      }
      return propose(highestAccepted?.layout ?? proposed)
    case (.counted(let layout), .counting):
      guard let layout else { return fail(above: ballot) }
      return propose(layout)
    case (.answer(.done, let disk), .accepting(let layout, var done)):
      done.insert(disk)
      state = .accepting(layout, done: done)
      guard isSufficientAgreement(done) else { return [] }
      state = .ended
      return [.decided(layout)]
    default: return []
    }
  }

  private mutating func propose(_ layout: Layout) -> [Effect] {
    state = .accepting(layout, done: [])
    return [.accept(layout)]
  }

  private func isSufficientAgreement(_ agreeing: Set<DiskID>) -> Bool {
    if rules.contains(.asksAllFounders) { return disks.isSubset(of: agreeing) }
    return View.isMajority(agreeing, of: disks)
  }

  private mutating func fail(above: Ballot) -> [Effect] {
    state = .ended
    return [.failed(above: above)]
  }
}
