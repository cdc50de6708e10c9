import KVCore

/// The use of a prefix in the whole cluster, from the sums of the disks that have answered.
///
/// The first two owners of a slot both count it. So for each first owner there is its own sum, and that of the second owners together.
/// The higher one holds: a host that is down, or has missed writes, lowers only one of them.
package struct SizeCount: Equatable, Sendable {
  package private(set) var sums = OwnerSums()
  /// The first owners of the slots that no disk has counted.
  package let gaps: Set<Member>

  package init(_ answers: [Member: OwnerSums], gaps: Set<Member>) {
    self.gaps = gaps
    for (member, answer) in answers {
      for owner in answer.bytes.keys where owner != member { sums.add(answer[owner], to: owner) }
    }
    for (member, answer) in answers { sums.raise(member, to: answer[member]) }
  }

  /// Values that cannot be counted are still there.
  mutating func fillGaps(from earlier: SizeCount) { for owner in gaps { sums.raise(owner, to: earlier.sums[owner]) } }
}

extension Layout {
  /// The members that count a slot. While it moves, the next owners may lack its values.
  package func counters(of slot: Slot) -> ArraySlice<Member> {
    let owners = view(of: slot).owners
    return (lost.isEmpty ? owners : owners.filter { !lost.contains($0) }).prefix(2)
  }

  /// The members that may have values.
  package var storingMembers: Set<Member> {
    Set(lists.flatMap { $0.members.filter(\.storesValues).map(\.member) }).subtracting(lost)
  }

  /// The first owners of the slots that only these members count.
  package func gaps(without absent: Set<Member>) -> Set<Member> {
    guard !absent.isEmpty else { return [] }
    let all = groups.indices.lazy.flatMap(exampleSlots).map(counters)
    return all.reduce(into: []) { if absent.isSuperset(of: $1) { $0.formUnion($1.prefix(1)) } }
  }
}
