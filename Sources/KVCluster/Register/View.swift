import KVCore

/// Who votes about the keys of a slot, as of one version of the layout.
package struct View: Hashable, Sendable {
  /// The version at which the slot's group last changed. Owners answer only coordinators with the same.
  package let epoch: UInt64
  /// The owners in order.
  package let owners: [Member]
  /// Those to be, while the group moves: then a quorum is one of these and one of those.
  package let nextOwners: [Member]?
  /// Those among them that were given up. They have no vote.
  package let lost: Set<Member>

  package init(epoch: UInt64, owners: [Member], nextOwners: [Member]? = nil, lost: Set<Member> = []) {
    self.epoch = epoch
    self.owners = owners
    self.nextOwners = nextOwners
    self.lost = lost
  }

  /// The members that are asked, each once.
  package var voters: [Member] {
    let all = nextOwners.map { next in owners + next.filter { !owners.contains($0) } } ?? owners
    return lost.isEmpty ? all : all.filter { !lost.contains($0) }
  }

  /// Whether the group is moving.
  package var isMoving: Bool { nextOwners != nil }

  /// Whether a next owner that has no room for a value may count as having it, if these have its bytes. It must have missed the value
  /// as a present owner, so that the move costs no copy.
  package func mayStayWithoutBytes(_ member: Member, holders: [Member]) -> Bool {
    guard let nextOwners, owners.contains(member) else { return false }
    return Self.isMajority(holders, of: nextOwners)
  }

  /// Whether the member votes.
  package func hasVoter(_ member: Member) -> Bool {
    !lost.contains(member) && (owners.contains(member) || nextOwners?.contains(member) == true)
  }

  /// Whether these are enough to decide.
  package func isQuorum(_ members: some Collection<Member>) -> Bool { isQuorum { members.contains($0) } }

  /// Whether those voters of whom it holds are enough to decide.
  func isQuorum(where hasVoted: (Member) -> Bool) -> Bool {
    if let nextOwners, !isQuorum(of: nextOwners, where: hasVoted) { return false }
    return isQuorum(of: owners, where: hasVoted)
  }

  /// Whether those of whom it holds are enough of the owners by one list.
  func isQuorum(of owners: [Member], where hasVoted: (Member) -> Bool) -> Bool {
    owners.count { !lost.contains($0) && hasVoted($0) } >= Self.quorumCount(of: owners, without: lost)
  }

  /// How many of the present owners are enough.
  package var quorumCount: Int { Self.quorumCount(of: owners, without: lost) }

  /// How many are enough: a majority, of the owners that were given up too. What was decided before is then found by whichever of
  /// it is left. Where fewer are left than that, it takes them all.
  private static func quorumCount(of owners: [Member], without lost: Set<Member>) -> Int {
    let majority = owners.count / 2 + 1
    return lost.isEmpty ? majority : max(1, min(majority, owners.count { !lost.contains($0) }))
  }

  /// Whether more than half of all are among these.
  package static func isMajority<Voter: Equatable>(
    _ voters: some Collection<Voter>, of all: some Collection<Voter>
  ) -> Bool {
    2 * all.count { voters.contains($0) } > all.count
  }
}
