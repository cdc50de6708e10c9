import KVCluster
import KVCore
import KVReplica

extension Failure {
  /// Returns the failure for a listing that would be incomplete because `hosts` cannot list all their values.
  static func incompleteListing(by hosts: [String]) -> Failure {
    Failure(.unavailable, "LIST: \(hosts.joined(separator: ", ")) cannot read all values (kvctl status)")
  }
}

/// Bulk operations on the nodes' internal keys, such as the parts of an upload.
extension ValueService {
  /// Deletes all keys with a prefix. Fails unless all are gone.
  func deleteAll(below prefix: [UInt8]) async throws(ExchangeError) {
    try await forEachPage(below: prefix, isOwnOnly: false) { page throws(ExchangeError) in try await deleteListed(page)
    }
  }

  /// Deletes the keys of a page. Fails unless all are gone.
  func deleteListed(_ values: [ListedValue]) async throws(ExchangeError) {
    let keys = values.compactMap { try? Key($0.key) }
    if keys.first?.explicitSlot == nil { try await deleteEach(keys) } else { try await deleteInOneSlot(keys) }
  }

  /// Visits the values whose keys start with `prefix`. With `isOwnOnly`, only local values are visited; otherwise the
  /// whole cluster is listed, and the call fails if the listing is incomplete.
  func forEach(
    below prefix: [UInt8], isOwnOnly: Bool, _ visit: (ListedValue) async -> Void
  ) async throws(ExchangeError) {
    try await forEachPage(below: prefix, isOwnOnly: isOwnOnly) { for value in $0 { await visit(value) } }
  }

  /// Visits the local values and old versions that may be part lists, without reading any other entries.
  func forEachPartList(_ visit: (ListedValue) async -> Void) async throws(ExchangeError) {
    for prefix in [[], Key.oldVersionsPrefix] {
      try await forEachPage(below: prefix, isOwnOnly: true, isOfPartLists: true) {
        for value in $0 { await visit(value) }
      }
    }
  }

  func forEachPage(
    below prefix: [UInt8], isOwnOnly: Bool, isOfPartLists: Bool = false,
    _ visit: ([ListedValue]) async throws(ExchangeError) -> Void
  ) async throws(ExchangeError) {
    var (request, missing) = (ListRequest(prefix: prefix), Set<String>())
    (request.listsOneDiskOnly, request.listsPartListsOnly) = (isOwnOnly, isOfPartLists)
    while true {
      guard !Task.isCancelled else { throw .broken(reason: "the node stops") }
      let page = try await list(request, current.value)
      try await visit(page.entries.compactMap { if case .value(let value) = $0 { value } else { nil } })
      missing.formUnion(page.missingNodes)
      guard let next = page.next else { break }
      request.from = next
    }
    guard missing.isEmpty || isOwnOnly else { throw .refused(.incompleteListing(by: missing.sorted())) }
  }

  /// Returns the owner of a slot to contact first, or nil if this host is an owner.
  func preferredOwner(of slot: Slot, _ cluster: Cluster) -> Peer? {
    guard case .peer(let first, let others) = cluster.topology.route(slot, relayedBy: nil, about: "") else {
      return nil
    }
    return relay.peers.health.order([first] + others).first
  }

  /// Deletes keys that all belong to one slot, by sending them to the preferred owner in batches.
  private func deleteInOneSlot(_ keys: [Key]) async throws(ExchangeError) {
    var rest = keys[...]
    while let slot = rest.first?.slot {
      let (cluster, batch) = (current.value, Array(rest.prefix(ReadRequest.countMax)))
      guard let owner = preferredOwner(of: slot, cluster),
        await relay.peers.ask(.delete(batch), of: owner, cluster) == .acknowledged
      else { break }
      rest = rest.dropFirst(batch.count)
    }
    // Keys remain if this node is an owner, or if the preferred owner is down or too old to know the message.
    try await deleteEach(Array(rest))
  }

  /// Deletes keys wherever they are, a few at a time. Fails unless all are gone.
  func deleteEach(_ keys: [Key]) async throws(ExchangeError) {
    let deletions = await keys.requestEach { key throws(ExchangeError) in try await self.delete(key) }
    for deletion in deletions { _ = try deletion.get() }
  }
}
