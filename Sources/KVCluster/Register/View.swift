import KVCore

/// The members that vote on a slot's keys under one version of the layout, and the rule for their quorums.
package struct View: Hashable, Sendable {
  /// The layout version at which the slot's group last changed. Owners respond only to coordinators with the same
  /// epoch.
  package let epoch: UInt64
  /// The current owners, in order of preference.
  package let owners: [Member]
  /// The next owners while the group moves. A quorum then needs a majority of both sets of owners.
  package let nextOwners: [Member]?
  /// The owners that were given up. They have no vote.
  package let lost: Set<Member>

  package init(epoch: UInt64, owners: [Member], nextOwners: [Member]? = nil, lost: Set<Member> = []) {
    self.epoch = epoch
    self.owners = owners
    self.nextOwners = nextOwners
    self.lost = lost
  }

  /// The current and next owners that have a vote, without duplicates.
  package var voters: [Member] {
    let all = nextOwners.map { next in owners + next.filter { !owners.contains($0) } } ?? owners
    return lost.isEmpty ? all : all.filter { !lost.contains($0) }
  }

  package var isMoving: Bool { nextOwners != nil }

  /// Returns whether a next owner without free space for a value may count as having it. A majority of the next owners
  /// must be among `holders`, which have the bytes. The member must also be a current owner that had missed the value,
  /// so that the move loses no copy.
  package func mayStayWithoutBytes(_ member: Member, holders: [Member]) -> Bool {
    guard let nextOwners, owners.contains(member) else { return false }
    return Self.isMajority(holders, of: nextOwners)
  }

  package func hasVoter(_ member: Member) -> Bool {
    !lost.contains(member) && (owners.contains(member) || nextOwners?.contains(member) == true)
  }

  /// Returns whether `members` form a quorum.
  package func isQuorum(_ members: some Collection<Member>) -> Bool { isQuorum { members.contains($0) } }

  /// Returns whether the voters other than `members` form a quorum.
  package func hasQuorum(without members: [Member]) -> Bool { isQuorum { !members.contains($0) } }

  /// Returns whether the voters that satisfy `hasVoted` form a quorum.
  func isQuorum(where hasVoted: (Member) -> Bool) -> Bool {
    if let nextOwners, !isQuorum(of: nextOwners, where: hasVoted) { return false }
    return isQuorum(of: owners, where: hasVoted)
  }

  /// Returns whether the voters that satisfy `hasVoted` form a quorum of one list's `owners`.
  func isQuorum(of owners: [Member], where hasVoted: (Member) -> Bool) -> Bool {
    owners.count { !lost.contains($0) && hasVoted($0) } >= Self.quorumCount(of: owners, without: lost)
  }

  /// The number of current owners that form a quorum.
  package var quorumCount: Int { Self.quorumCount(of: owners, without: lost) }

  /// Returns the size of a quorum: a majority of all owners, including those that were given up, so that any surviving
  /// copy of an earlier decision is found. If fewer owners are left, all of them are needed.
  private static func quorumCount(of owners: [Member], without lost: Set<Member>) -> Int {
    let majority = owners.count / 2 + 1
    return lost.isEmpty ? majority : max(1, min(majority, owners.count { !lost.contains($0) }))
  }

  /// Returns whether `voters` include more than half of `all`.
  package static func isMajority<Voter: Equatable>(
    _ voters: some Collection<Voter>, of all: some Collection<Voter>
  ) -> Bool {
    2 * all.count { voters.contains($0) } > all.count
  }
}
