import KVCore

/// A disk's response in a round about the layout.
package enum LayoutResponse: Hashable, Sendable {
  /// The response to a prepare: the layout that the disk accepted last, and its ballot.
  case promised(accepted: Ballot, Layout?)
  /// The response to a successful accept.
  case done
  case outbid(Ballot)
}

/// The Paxos acceptor with which one disk votes on the layout. Unlike a key's value, a layout defines its own quorums.
package struct LayoutAcceptor: Sendable {
  /// The acceptor's durable state, which must be written and synced before a response is sent.
  package struct Record: Hashable, Sendable {
    package fileprivate(set) var accepted = Ballot.none
    package fileprivate(set) var layout: Layout?
    /// The newest layout that is known to be decided, or nil before the first.
    package fileprivate(set) var known: Layout?

    package init() {}

    init(accepted: Ballot, layout: Layout?, known: Layout?) {
      self.accepted = accepted
      self.layout = layout
      self.known = known
    }

    /// Builds the owner lookup tables of the known layout, sharing those of `other` where possible.
    package mutating func buildOwnerTables(like other: Layout?) { known = known?.withOwnerTables(like: other) }
  }

  package private(set) var record: Record
  private let rules: LayoutRules
  private var promise: Ballot

  /// Creates the acceptor when a node starts. It takes part in no round at or below `horizon`, the upper bound on the
  /// ballots that the disk may have promised before.
  package init(_ record: Record, horizon: UInt64, rules: LayoutRules = .all) {
    self.record = record
    self.rules = rules
    promise = max(.last(of: horizon), record.accepted)
  }

  /// Restores the vote of a disk that was restored from a backup. Returns false if the disk has promised a higher
  /// ballot meanwhile.
  ///
  /// All other disks must have promised `ballot`, so this disk may propose the most recently accepted layout and accept
  /// it itself. If every disk that accepted the layout in force has forgotten it, that layout is accepted instead.
  package mutating func regainVote(at ballot: Ballot, accepted: Ballot, _ layout: Layout?) -> Bool {
    guard ballot >= promise else { return false }
    promise = ballot
    let last = accepted > record.accepted ? layout : record.layout
    let isOutdated = rules.contains(.acceptsKnownLayoutAfterRestore) && last?.version ?? 0 <= record.known?.version ?? 0
    record.layout = isOutdated ? record.known : last ?? record.known
    record.accepted = ballot
    return true
  }

  package mutating func prepare(_ ballot: Ballot) -> LayoutResponse {
    // An equal ballot is allowed, because the same request may arrive twice.
    guard ballot >= promise else { return .outbid(promise) }
    promise = ballot
    return .promised(accepted: record.accepted, record.layout)
  }

  /// Stops accepting layouts at the most recently promised ballot.
  package mutating func revokePromise() { promise = max(promise, .last(of: promise.counter)) }

  package mutating func accept(_ ballot: Ballot, _ layout: Layout) -> LayoutResponse {
    if rules.contains(.keepsPromises), ballot < promise { return .outbid(promise) }
    guard ballot >= record.accepted else { return .outbid(record.accepted) }
    promise = max(promise, ballot)
    record.accepted = ballot
    record.layout = layout
    return .done
  }

  /// Records that `layout` is decided. Returns false if the same or a newer version is already known.
  package mutating func learn(_ layout: Layout) -> Bool {
    if let known = record.known, known.version >= layout.version { return false }
    record.known = layout
    return true
  }
}

/// The safety rules for deciding layouts, as `Rules` has those for keys. A node applies all of them; a simulation can
/// disable one to show that it is needed.
package struct LayoutRules: OptionSet, Hashable, Sendable {
  package let rawValue: UInt32

  package init(rawValue: UInt32) { self.rawValue = rawValue }

  package static let all = LayoutRules(rawValue: .max)
  /// A disk takes part in no round below its promise.
  package static let keepsPromises = LayoutRules(rawValue: 1 << 0)
  /// A layout is decided only if the members of the previous layout agree.
  package static let requiresQuorumOfOldMembers = LayoutRules(rawValue: 1 << 1)
  /// A layout is decided only if its own members agree.
  package static let requiresQuorumOfNewMembers = LayoutRules(rawValue: 1 << 2)
  /// If a round finds a newer layout, it also asks that layout's members before it proposes.
  package static let extendsPrepareToNewerLayout = LayoutRules(rawValue: 1 << 3)
  /// A first layout is decided only if all listed hosts agree.
  package static let asksAllFounders = LayoutRules(rawValue: 1 << 4)
  /// A first layout that any host has already accepted is carried through.
  package static let completesAcceptedFirstLayout = LayoutRules(rawValue: 1 << 5)
  /// After all hosts have promised a ballot for the first layout, they are asked again whether they have values.
  package static let recountsValuesAfterPromises = LayoutRules(rawValue: 1 << 12)
  /// A host without values stores nothing on its own from its promise until the first layout is in force.
  package static let blocksWritesDuringFounding = LayoutRules(rawValue: 1 << 13)
  /// A layout that gives a member up has a version that no other layout reaches.
  package static let skipsVersionsWhenForced = LayoutRules(rawValue: 1 << 6)
  /// If a disk replaces one that was given up, or an undecided layout is overridden, earlier requests are refused.
  package static let advancesEpochsWhenForced = LayoutRules(rawValue: 1 << 7)
  /// A proposal that the lost hosts may be about to decide differently is overridden, not carried through.
  package static let overridesProposalsOfLostHosts = LayoutRules(rawValue: 1 << 8)
  /// If values have copies and a member is given up, all earlier requests are refused, including those from the lost
  /// hosts.
  package static let fencesLostMembers = LayoutRules(rawValue: 1 << 11)
  /// A restored disk votes only after other disks have reported what it may have accepted.
  package static let recoversVotesAfterRestore = LayoutRules(rawValue: 1 << 9)
  /// A restored disk asks all other disks, not only a quorum, before it votes again.
  package static let recoversVotesFromAllDisks = LayoutRules(rawValue: 1 << 10)
  /// A change that leaves a group's owners as they are does not count as a switch. This matters because a disk that
  /// misses two switches drops its copies.
  package static let countsOnlyOwnerChangesAsSwitches = LayoutRules(rawValue: 1 << 14)
  /// Before a group switches, its next owners compare all its slots, including those whose owners stay.
  package static let comparesWholeGroups = LayoutRules(rawValue: 1 << 15)
  /// Restored disks respond to each other's requests about the layout, although they cannot vote yet.
  package static let answersOtherRestoredDisks = LayoutRules(rawValue: 1 << 16)
  /// If values have copies, a restored disk does not wait for a disk that its host has replaced.
  package static let skipsReplacedDisks = LayoutRules(rawValue: 1 << 17)
  /// A restored disk keeps its values unless the disks that have kept their votes are a quorum for all of them.
  package static let keepsNeededRestoredValues = LayoutRules(rawValue: 1 << 18)
  /// A restored disk accepts the layout in force, if no disk remembers having accepted a later one.
  package static let acceptsKnownLayoutAfterRestore = LayoutRules(rawValue: 1 << 19)
}
