import KVCluster
import KVCore
import KVReplica

/// Deletes many values that have the same owners, such as the parts of an upload, without a request for each.
extension ValueService {
  /// Deletes all keys with a prefix. Fails unless all that were listed are gone.
  func deleteAll(below prefix: [UInt8]) async throws(ExchangeError) {
    var request = ListRequest(prefix: prefix)
    while true {
      let page = try await list(request, current.value)
      let keys = page.entries.compactMap { if case .value(let value) = $0 { try? Key(value.key) } else { nil } }
      if keys.first?.namedSlot == nil { try await deleteEach(keys) } else { try await deleteNeighbours(keys) }
      guard let next = page.next else { return }
      request.from = next
    }
  }

  /// Deletes keys of one slot. Their first owner is sent them in batches.
  private func deleteNeighbours(_ keys: [Key]) async throws(ExchangeError) {
    var rest = keys[...]
    while let slot = rest.first?.slot {
      let (cluster, batch) = (current.value, Array(rest.prefix(ReadQuestion.countMax)))
      guard !cluster.topology.owns(slot), let owner = cluster.topology.owner(of: slot),
        await relay.peers.ask(.delete(batch), of: owner, cluster) == .noted
      else { break }
      rest = rest.dropFirst(batch.count)
    }
    // This node is an owner; or the first one is down, or of a release without the message.
    try await deleteEach(Array(rest))
  }

  /// Deletes keys wherever they are, a few at a time. Fails unless all are gone.
  func deleteEach(_ keys: [Key]) async throws(ExchangeError) {
    let deletions = await keys.requestEach { key throws(ExchangeError) in try await self.delete(key) }
    for deletion in deletions { _ = try deletion.get() }
  }
}
