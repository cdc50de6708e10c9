import KVCluster
import KVCore

/// Queries that need all owners rather than a majority, because data is deleted on the basis of the result.
extension Acceptors {
  /// Returns the version that each owner of a key holds, excluding disks that are permanently gone. Returns nil if any
  /// owner does not respond.
  package func versionsAtAllOwners(of key: Key) async -> [AcceptedValue?]? {
    guard let layout = layouts.knownLayout else { return nil }
    let (lostVotes, heard) = (layouts.reports.lostVotes, layouts.hellos)
    let gone = layout.members.filter { lostVotes.isGone($0, of: layout, heard: heard) }.map(\.member)
    var holdings: [AcceptedValue?] = []
    for voter in layout.view(of: key.slot).voters where !gone.contains(voter) {
      guard case .answer(.holds(let state), voter) = await ask(.read, key, of: voter, layout, source: nil) else {
        return nil
      }
      holdings.append(state.held)
    }
    return holdings.isEmpty ? nil : holdings
  }

  /// Returns whether all owners hold the same value of the key, or all hold none. A value that only one owner has
  /// accepted, or that only the latest backup has, may still be chosen.
  package func isUnanimous(about key: Key) async -> Bool {
    guard layouts.knownLayout?.isReplicated == true else { return true }
    guard let holdings = await versionsAtAllOwners(of: key) else { return false }
    return Set(holdings.map { $0?.registerValue.kind == .value ? $0?.registerValue.blob : nil }).count == 1
  }
}
