import KVCore

/// The round by which a disk that was restored from a backup regains its vote on the layout.
///
/// All other disks promise it a ballot, so that nothing below that ballot can still be decided, and report what they
/// have accepted. Any layout that the restored disk helped to decide was accepted by one of them too. If other disks
/// were restored as well, this holds for every layout that some disk still has.
package struct VoteRecoveryRound: Sendable {
  /// An action for the driver of the round to perform.
  package enum Effect: Hashable, Sendable {
    case prepare([LayoutMember])
    /// The disk may vote again, as if it had promised the round's ballot and accepted this layout.
    case renewed(accepted: Ballot, Layout?)
    /// A member did not respond, or has promised a higher ballot. Retry later with a ballot above this one.
    case failed(above: Ballot)
  }

  private let ballot: Ballot
  private let ownDisk: DiskID
  private let rules: LayoutRules
  private let lostVotes: LostVotes
  private let heartbeats: [Hello]
  /// The layouts whose members must have promised.
  private var layoutsToPrepare: [Layout]
  private var promised: Set<DiskID> = []
  private var highestAccepted: (ballot: Ballot, layout: Layout)?
  private var isEnded = false

  /// Creates the round. `ballot` must be above all that the disk may have promised. `heartbeats` are the recent
  /// heartbeats.
  ///
  /// `known` starts with the layout that the disk uses, followed by any that it has accepted. Accepted layouts count
  /// only if they are newer than the first: an older one can no longer be decided, and its members may be gone.
  package init(
    at ballot: Ballot, of own: DiskID, known: [Layout], lostVotes: LostVotes = LostVotes(), heartbeats: [Hello] = [],
    rules: LayoutRules = .all
  ) {
    (self.lostVotes, self.heartbeats) = (lostVotes, heartbeats)
    (self.ballot, self.ownDisk, self.rules) = (ballot, own, rules)
    layoutsToPrepare = known.enumerated().filter { $0.offset == 0 || $0.element.version > known[0].version }.map(
      \.element)
  }

  /// Returns the first actions of the round.
  package mutating func start() -> [Effect] {
    membersYetToPromise.isEmpty ? finishRecovery() : [.prepare(membersYetToPromise)]
  }

  package mutating func step(_ event: LayoutRound.Event) -> [Effect] {
    guard !isEnded else { return [] }
    switch event {
    case .timedOut, .answer(.done, _), .counted: return fail(above: ballot)
    case .answer(.outbid(let other), _): return fail(above: max(other, ballot))
    case .answer(.promised(let accepted, let layout), let disk):
      promised.insert(disk)
      if let layout, accepted > highestAccepted?.ballot ?? .none { highestAccepted = (accepted, layout) }
      guard hasEnoughPromises else { return [] }
      guard let newest = highestAccepted?.layout, !layoutsToPrepare.contains(newest) else { return finishRecovery() }
      layoutsToPrepare.append(newest)
      return hasEnoughPromises ? finishRecovery() : [.prepare(membersYetToPromise)]
    }
  }

  /// The members that have not promised yet, excluding this disk and those that are permanently gone.
  private var membersYetToPromise: [LayoutMember] {
    let lost = layoutsToPrepare.reduce(into: Set<Member>()) { $0.formUnion($1.lost) }
    var seen: Set<DiskID> = [ownDisk]
    return layoutsToPrepare.flatMap(\.members).filter {
      seen.insert($0.disk).inserted && !lost.contains($0.member) && !promised.contains($0.disk)
        && !lostVotes.isGone($0, of: layoutsToPrepare[0], heard: heartbeats)
    }
  }

  private var hasEnoughPromises: Bool {
    if rules.contains(.recoversVotesFromAllDisks) { return membersYetToPromise.isEmpty }
    return layoutsToPrepare.allSatisfy { $0.isQuorum(promised.union([ownDisk])) }
  }

  private mutating func finishRecovery() -> [Effect] {
    isEnded = true
    return [.renewed(accepted: highestAccepted?.ballot ?? .none, highestAccepted?.layout)]
  }

  private mutating func fail(above other: Ballot) -> [Effect] {
    isEnded = true
    return [.failed(above: other)]
  }
}
