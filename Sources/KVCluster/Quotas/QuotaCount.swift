import KVCore

/// The cluster-wide usage of a prefix, computed from the sums of the disks that have responded.
///
/// The first two owners of a slot both count it. So each first owner has two sums: its own, and the total reported by
/// the second owners. The higher one is used, since a host that is down or has missed writes lowers only one of them.
package struct QuotaCount: Equatable, Sendable {
  package private(set) var sums = OwnerSums()
  /// The first owners of the slots that no disk has counted.
  package let uncountedOwners: Set<Member>

  package init(_ answers: [Member: OwnerSums], uncountedOwners: Set<Member>) {
    self.uncountedOwners = uncountedOwners
    for (member, answer) in answers {
      for owner in answer.bytes.keys where owner != member { sums.add(answer[owner], to: owner) }
    }
    for (member, answer) in answers { sums.raise(member, to: answer[member]) }
  }

  /// Uses the `earlier` sums for the slots that could not be counted, since their values still exist.
  mutating func fillGaps(from earlier: QuotaCount) {
    for owner in uncountedOwners { sums.raise(owner, to: earlier.sums[owner]) }
  }
}

extension Layout {
  /// Returns the members that count a slot: its first two current owners. During a move, the next owners may still lack
  /// its values.
  package func countingMembers(of slot: Slot) -> ArraySlice<Member> {
    let owners = view(of: slot).owners
    return (lost.isEmpty ? owners : owners.filter { !lost.contains($0) }).prefix(2)
  }

  /// The members that may have values.
  package var storingMembers: Set<Member> {
    Set(lists.flatMap { $0.members.filter(\.storesValues).map(\.member) }).subtracting(lost)
  }

  /// Returns the first owners of the slots whose `countingMembers` are all `absent`.
  package func uncountedOwners(without absent: Set<Member>) -> Set<Member> {
    guard !absent.isEmpty else { return [] }
    let all = groups.indices.lazy.flatMap(exampleSlots).map(countingMembers)
    return all.reduce(into: []) { if absent.isSuperset(of: $1) { $0.formUnion($1.prefix(1)) } }
  }
}
