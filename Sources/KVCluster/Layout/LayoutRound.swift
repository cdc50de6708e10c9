import KVCore

/// One consensus round on the layout. It decides the successor of the known layout, unless it finds another host's
/// unfinished proposal, which it carries through instead.
package struct LayoutRound: Sendable {
  /// An input that the driver reports to the round.
  package enum Event: Sendable {
    case answer(LayoutResponse, from: DiskID)
    /// Only for a `FoundingRound`: the first layout that results from the value counts that the hosts reported after
    /// all had promised. Nil if there is no such layout, or not all hosts responded.
    case counted(Layout?)
    /// No further member will respond in time.
    case timedOut
  }

  /// An action for the driver of the round to perform.
  package enum Effect: Hashable, Sendable {
    case prepare([LayoutMember])
    case accept(Layout, [LayoutMember])
    /// The layout is decided, and must be sent to all hosts.
    case decided(Layout)
    /// Nothing was proposed, because the known layout is in force and needs no successor.
    case settled
    /// Too few members responded, or one has promised a higher ballot. Retry later with a ballot above this one.
    case failed(above: Ballot)
  }

  private enum State {
    case preparing
    case accepting(Layout, done: Set<DiskID>)
    case ended
  }

  private let ballot: Ballot
  private let known: Layout
  private let rules: LayoutRules
  /// The members that are being given up. The round does not wait for their promises.
  private let lost: Set<Member>
  private let makeProposal: @Sendable (Layout, Ballot) -> Layout?
  private var state = State.preparing
  /// The layouts whose quorums must have promised.
  private var layoutsToPrepare: [Layout]
  private var promised: Set<DiskID> = []
  private var highestAccepted: (ballot: Ballot, layout: Layout)?
  private var highest: Ballot

  /// Creates a round at `ballot`. `propose` returns the successor of a layout, or nil if none is needed.
  package init(
    at ballot: Ballot, from known: Layout, without lost: Set<Member> = [], rules: LayoutRules = .all,
    propose: @escaping @Sendable (Layout, Ballot) -> Layout?
  ) {
    self.ballot = ballot
    self.known = known
    self.rules = rules
    self.lost = lost
    makeProposal = propose
    layoutsToPrepare = [known]
    highest = ballot
  }

  /// Returns the first actions of the round.
  package func start() -> [Effect] { [.prepare(known.members)] }

  package mutating func step(_ event: Event) -> [Effect] {
    switch (event, state) {
    case (_, .ended): return []
    case (.answer(_, let disk), _) where isLost(disk): return []
    case (.timedOut, _): return fail()
    case (.answer(.outbid(let other), _), _):
      highest = max(highest, other)
      return fail()
    case (.answer(.promised(let accepted, let layout), let disk), .preparing):
      promised.insert(disk)
      if let layout, accepted > highestAccepted?.ballot ?? .none { highestAccepted = (accepted, layout) }
      return layoutsToPrepare.allSatisfy({ $0.isQuorum(promised, without: lost) }) ? proposeOrExtendPrepare() : []
    case (.answer(.done, let disk), .accepting(let layout, var done)):
      done.insert(disk)
      state = .accepting(layout, done: done)
      guard isDecided(layout, by: done) else { return [] }
      state = .ended
      return [.decided(layout)]
    default: return []
    }
  }

  /// Returns whether the disk is given up, in which case its responses are ignored.
  private func isLost(_ disk: DiskID) -> Bool {
    known.member(of: disk).map { lost.contains($0) || known.lost.contains($0) } ?? false
  }

  /// Proposes a layout, unless the promises have revealed a newer one whose own members must promise first.
  private mutating func proposeOrExtendPrepare() -> [Effect] {
    var newest = highestAccepted?.layout ?? known
    // The hosts that decided the known layout may all be given up, and the remaining ones may have accepted only an
    // older version. The known layout was decided nevertheless.
    if newest.version < known.version, !lost.isEmpty { newest = known }
    if !layoutsToPrepare.contains(newest), rules.contains(.extendsPrepareToNewerLayout) {
      layoutsToPrepare.append(newest)
      if !newest.isQuorum(promised, without: lost) {
        return [.prepare(newest.members.filter { !promised.contains($0.disk) })]
      }
    }
    return propose(after: newest)
  }

  private mutating func propose(after newest: Layout) -> [Effect] {
    // The known layout was decided by a quorum, which has just been asked. Finding only an older one means that the
    // cluster has moved on meanwhile.
    guard newest.version >= known.version else { return fail() }
    guard let layout = newest.version > known.version ? resumedProposal(newest) : makeProposal(newest, ballot) else {
      state = .ended
      return [.settled]
    }
    state = .accepting(layout, done: [])
    return [.accept(layout, electors(of: layout))]
  }

  /// Returns the layout to propose in place of the unfinished proposal `newest`. If hosts that are being given up have
  /// a vote on it, they may be about to decide differently, so it is overridden instead of carried through.
  private func resumedProposal(_ newest: Layout) -> Layout {
    let electors = Set(electors(of: newest).map(\.member))
    guard rules.contains(.overridesProposalsOfLostHosts), !lost.intersection(electors).isSubset(of: newest.lost) else {
      return newest
    }
    return newest.givingUp(
      lost.intersection(newest.members.map(\.member)), since: known.version, proposal: ballot, rules: rules)
  }

  private func isDecided(_ layout: Layout, by disks: Set<DiskID>) -> Bool {
    let byOwn = !rules.contains(.requiresQuorumOfNewMembers) || layout.isQuorum(disks, without: lost)
    let byPredecessors =
      !rules.contains(.requiresQuorumOfOldMembers) || layout.isQuorumOfPreviousLayout(disks, without: lost)
    return byOwn && byPredecessors
  }

  private func electors(of layout: Layout) -> [LayoutMember] {
    var seen: Set<DiskID> = []
    return (layout.members + layout.predecessors.flatMap(\.members)).filter { seen.insert($0.disk).inserted }
  }

  private mutating func fail() -> [Effect] {
    state = .ended
    return [.failed(above: highest)]
  }
}
