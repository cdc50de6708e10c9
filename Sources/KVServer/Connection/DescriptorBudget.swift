import KVReplica

/// How many connections the limit of open files allows.
struct DescriptorBudget: Equatable, Sendable {
  /// What a client's connection may hold open at once: its socket, one to the owner, a value's file and directory,
  /// and both ends of a pipe.
  private static let perClient = 6
  /// What another node's may, for which nothing is relayed.
  private static let perPeer = 3
  /// What the process holds open besides, connections that are being turned away included, and three for each lane.
  private static let reserved = 128 + 3 * (3 * Executors.lanesMax + Executors.arrivalsMax)
  /// Which part of the descriptors is for other nodes, where there are too few for all.
  private static let peersPart = 5

  /// How many descriptors connections may take.
  let descriptorsMax: Int
  /// How many small values the store may keep open.
  let keptOpenMax: Int

  init(openFilesMax: Int) {
    keptOpenMax = min(max(openFilesMax / 64, 128), 1024)
    descriptorsMax = max(0, openFilesMax - Self.reserved - keptOpenMax)
  }

  /// `MaxConnections=` clients and as many connections of other nodes, or what fits.
  func limits(connectionsMax wanted: Int) -> Admission.Limits {
    let peersMax = min(wanted, max(1, descriptorsMax / Self.peersPart / Self.perPeer))
    let clientsMax = min(wanted, max(1, (descriptorsMax - peersMax * Self.perPeer) / Self.perClient))
    return Admission.Limits(clientsMax: clientsMax, peersMax: peersMax)
  }
}
