import KVCore

/// Selects the version that a next owner records, without a round, for a key of a moving group. This is the last resort
/// if no round can succeed, because the key's bytes are lost or its current owners cannot read or write its file.
package struct SalvagedVersion: Equatable, Sendable {
  /// The version to record; nil if only unreadable files are left.
  package let version: AcceptedValue?
  /// The members that have the version's bytes. If there are none, the next owner stores a mark instead.
  package let holders: [Member]

  /// Selects the version from `states`, the responses of the current and next owners. Returns nil if an owner must
  /// still be waited for, or if only a round can decide.
  package init?(_ view: View, states: [Member: AcceptorState], unreadable: Set<Member>, departed: Set<Member>) {
    guard view.owners.allSatisfy({ states[$0] != nil || unreadable.contains($0) || departed.contains($0) }) else {
      return nil
    }
    let canVote = view.isQuorum(of: view.owners) { states[$0] != nil }
    // A quorum that is missing only because owners have left is not salvaged; only the administrator can give them up.
    guard canVote || !unreadable.isEmpty else { return nil }
    let version = (canVote ? view.owners : view.voters).compactMap { states[$0]?.held }.max { $0.ballot < $1.ballot }
    let holders = states.filter { _, state in version.map { state.hasBytes(of: $0.registerValue) } ?? false }.keys
      .sorted()
    let isChosen = version != nil && view.isQuorum(of: view.owners) { states[$0]?.ballot == version?.ballot }
    // A mark that may not be chosen must not replace intact bytes.
    let isLost = states.values.allSatisfy { $0.held?.hasBytes != true }
    guard isChosen || (canVote ? version != nil && isLost : !holders.isEmpty || isLost) else { return nil }
    (self.version, self.holders) = (version, holders)
  }

  /// Selects the latest version if a quorum of the owners responds but too few of them can write. Such a quorum holds
  /// every version chosen so far.
  package init?(_ view: View, states: [Member: AcceptorState], readOnly: Set<Member>) {
    guard view.isQuorum(of: view.owners, where: { states[$0] != nil }),
      !view.isQuorum(of: view.owners, where: { states[$0] != nil && !readOnly.contains($0) }),
      let latest = states.values.compactMap(\.held).max(by: { $0.ballot < $1.ballot })
    else { return nil }
    (version, holders) = (latest, states.filter { $1.hasBytes(of: latest.registerValue) }.keys.sorted())
    if holders.isEmpty { return nil }
  }
}
