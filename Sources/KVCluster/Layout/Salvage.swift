import KVCore

/// The last resort for a key of a moving group about which no round can succeed: its bytes are lost, or its present owners cannot read or
/// write its file. It selects what a next owner records without a round.
package struct Salvage: Equatable, Sendable {
  /// Nil if only unreadable files are left.
  package let version: AcceptedVersion?
  /// The members that have its bytes. Without any, a mark moves in their place.
  package let holders: [Member]

  /// `states` are the answers of present and next owners. Nil if an owner is still to be waited for, or only a round can decide.
  package init?(_ view: View, states: [Member: AcceptorState], unreadable: Set<Member>, departed: Set<Member>) {
    guard view.owners.allSatisfy({ states[$0] != nil || unreadable.contains($0) || departed.contains($0) }) else {
      return nil
    }
    let canVote = view.isQuorum(of: view.owners) { states[$0] != nil }
    // Owners that have left are given up only by the administrator.
    guard canVote || !unreadable.isEmpty else { return nil }
    let version = (canVote ? view.owners : view.voters).compactMap { states[$0]?.held }.max { $0.ballot < $1.ballot }
    let holders = states.filter { _, state in version.map { state.hasBytes(of: $0.descriptor) } ?? false }.keys.sorted()
    let isChosen = version != nil && view.isQuorum(of: view.owners) { states[$0]?.ballot == version?.ballot }
    // A mark that may not be chosen must not replace intact bytes.
    let isLost = states.values.allSatisfy { $0.held?.hasBytes != true }
    guard isChosen || (canVote ? version != nil && isLost : !holders.isEmpty || isLost) else { return nil }
    (self.version, self.holders) = (version, holders)
  }

  /// For owners of which a quorum answers, but too few can write. They hold whatever was chosen so far.
  package init?(_ view: View, states: [Member: AcceptorState], readOnly: Set<Member>) {
    guard view.isQuorum(of: view.owners, where: { states[$0] != nil }),
      !view.isQuorum(of: view.owners, where: { states[$0] != nil && !readOnly.contains($0) }),
      let latest = states.values.compactMap(\.held).max(by: { $0.ballot < $1.ballot })
    else { return nil }
    (version, holders) = (latest, states.filter { $1.hasBytes(of: latest.descriptor) }.keys.sorted())
    if holders.isEmpty { return nil }
  }
}
