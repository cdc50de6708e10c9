import KVCore

/// The votes of a round or read, one per member and sorted by member. There are so few that a linear search is faster
/// than hashing.
struct Tally<Vote: Hashable & Sendable>: Hashable, Sendable {
  struct Entry: Hashable, Sendable {
    let member: Member
    var vote: Vote
  }

  /// The capacity to reserve, which covers the usual number of voters.
  private static var reservedCapacity: Int { 4 }

  private(set) var entries: [Entry] = []

  var count: Int { entries.count }

  subscript(member: Member) -> Vote? {
    for entry in entries where entry.member == member { return entry.vote }
    return nil
  }

  /// Records a member's vote, replacing any earlier one.
  mutating func set(_ member: Member, _ vote: Vote) {
    if entries.isEmpty { entries.reserveCapacity(Self.reservedCapacity) }
    let place = entries.firstIndex { $0.member >= member } ?? entries.endIndex
    if place < entries.endIndex, entries[place].member == member {
      entries[place].vote = vote
    } else {
      entries.insert(Entry(member: member, vote: vote), at: place)
    }
  }

  /// Returns whether the members whose votes satisfy the predicate form a quorum of `view`.
  func isQuorum(of view: View, where isMeant: (Vote) -> Bool = { _ in true }) -> Bool {
    view.isQuorum { member in self[member].map(isMeant) ?? false }
  }

  /// Returns the number of votes that satisfy the predicate.
  func count(where isMeant: (Vote) -> Bool) -> Int { entries.count { isMeant($0.vote) } }

  /// Returns the members whose votes satisfy the predicate.
  func members(where isMeant: (Vote) -> Bool) -> [Member] {
    entries.compactMap { isMeant($0.vote) ? $0.member : nil }
  }
}

extension Tally<AcceptorState> {
  /// The reported state with the highest ballot.
  var highest: AcceptorState? { entries.max { $0.vote.ballot < $1.vote.ballot }?.vote }
}
