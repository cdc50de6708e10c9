import KVCluster
import KVCore
import KVStore

extension PeerRequestHandler {
  /// Returns the requested values that are in memory here, if this node is their only owner and the sender has the same
  /// layout.
  func smallValues(_ requests: [ReadRequest]) -> [SmallValueResponse] {
    let topology = current.value.topology
    guard reports.cloneHostName == nil else { return requests.map { _ in .fetchSeparately } }
    // The request comes from a node, but clients are waiting for these values.
    acceptors.peers.metrics.noteForeground()
    acceptors.peers.metrics.load.add(
      Traffic(), toDisk: MemberName.disk(of: current.value.configuration.nodeName))
    return requests.map { request in
      let slot = request.key.slot
      guard layouts.epoch(of: slot.group) == request.epoch, topology.epoch(ofOneOwned: slot) == request.epoch,
        topology.owns(slot),
        let (head, bytes) = acceptors.store.files.readCached(request.key, bytesMax: SmallValueForecast.smallBytesMax),
        head.versionRecord == nil
      else { return .fetchSeparately }
      return .value(SmallValue(head, bytes))
    }
  }

  /// Returns the checksums and fields of this disk's copies of the keys, whether or not the copies are current.
  func fields(of keys: [Key]) async -> [SmallValueResponse] {
    await acceptors.store.files.heads(of: keys).map { head in
      head.map { .value(SmallValue($0, [])) } ?? .fetchSeparately
    }
  }
}

extension PeerRequest {
  /// Whether the message reads or deletes clients' data, which a node of another cluster must not do.
  var isAboutValues: Bool {
    switch self {
    case .values, .fields, .delete, .sizes: true
    default: false
    }
  }

  var isAboutSettings: Bool {
    switch self {
    case .settings, .tokenUses: true
    default: false
    }
  }
}
