import KVCluster
import KVCore

/// Questions that a majority cannot answer, because bytes are deleted on the answer.
extension Acceptors {
  /// What each owner of a key holds, without those whose disks are gone for good; nil if one does not say.
  package func holdings(of key: Key) async -> [AcceptedVersion?]? {
    guard let layout = layouts.known else { return nil }
    let (lostVotes, heard) = (layouts.heard.lostVotes, layouts.hellos)
    let gone = layout.members.filter { lostVotes.isGone($0, of: layout, heard: heard) }.map(\.member)
    var holdings: [AcceptedVersion?] = []
    for voter in layout.view(of: key.slot).voters where !gone.contains(voter) {
      guard case .answer(.holds(let state), voter) = await ask(.read, key, of: voter, layout, source: nil) else {
        return nil
      }
      holdings.append(state.held)
    }
    return holdings.isEmpty ? nil : holdings
  }

  /// Whether no owner holds a value of the key that the others lack. One that a single owner has accepted, or that only the latest
  /// backup has, may yet come into force.
  package func isUnanimous(about key: Key) async -> Bool {
    guard layouts.known?.hasCopies == true else { return true }
    guard let holdings = await holdings(of: key) else { return false }
    return Set(holdings.map { $0?.descriptor.kind == .value ? $0?.descriptor.upload : nil }).count == 1
  }
}
