import KVCluster
import KVCore
import KVStore

extension PeerRequestHandler {
  /// The requested values that are in memory here, if this node is their only owner and the asking node has the same layout.
  func smallValues(_ questions: [ReadQuestion]) -> [ValueAnswer] {
    let topology = current.value.topology
    guard reports.twinName == nil else { return questions.map { _ in .alone } }
    // Clients wait for them, though a node asks.
    acceptors.peers.metrics.noteForeground()
    acceptors.peers.metrics.load.add(
      Traffic(), toDisk: MemberName.disk(of: current.value.configuration.nodeName))
    return questions.map { question in
      let slot = question.key.slot
      guard layouts.epoch(of: slot.group) == question.epoch, topology.epoch(ofOneOwned: slot) == question.epoch,
        topology.owns(slot),
        let (head, bytes) = acceptors.store.files.readCached(question.key, bytesMax: SizeForecast.smallBytesMax),
        head.versionRecord == nil
      else { return .alone }
      return .value(SmallValue(head, bytes))
    }
  }

  /// The checksums and fields of the copies on this disk, whether they are current or not.
  func fields(of keys: [Key]) async -> [ValueAnswer] {
    await acceptors.store.files.heads(of: keys).map { head in head.map { .value(SmallValue($0, [])) } ?? .alone }
  }
}

extension NodeQuestion {
  /// Whether it reads or deletes what clients stored, which no node of another cluster may.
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
