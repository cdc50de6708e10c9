import KVReplica

/// Computes how many connections the limit on open files allows.
struct DescriptorBudget: Equatable, Sendable {
  /// The descriptors that a client's connection may hold at once: its socket, a socket to the owner, a value's file and
  /// directory, and both ends of a pipe.
  private static let perClient = 6
  /// The descriptors that a peer's connection may hold at once. Its requests are never relayed.
  private static let perPeer = 3
  /// The process's other descriptors, including connections that are being refused and three for each lane.
  private static let reserved = 128 + 3 * (3 * Executors.lanesMax + Executors.receiveLanesMax)
  /// If descriptors are scarce, peers get one in this many.
  private static let peerShareDivisor = 5

  /// How many descriptors connections may take.
  let descriptorsMax: Int
  /// How many small values the store may keep open.
  let keptOpenMax: Int

  init(openFilesMax: Int) {
    keptOpenMax = min(max(openFilesMax / 64, 128), 1024)
    descriptorsMax = max(0, openFilesMax - Self.reserved - keptOpenMax)
  }

  /// Returns limits of `MaxConnections=` for clients and for peers each, reduced to fit the available descriptors.
  func limits(connectionsMax wanted: Int) -> Admission.Limits {
    let peersMax = min(wanted, max(1, descriptorsMax / Self.peerShareDivisor / Self.perPeer))
    let clientsMax = min(wanted, max(1, (descriptorsMax - peersMax * Self.perPeer) / Self.perClient))
    return Admission.Limits(clientsMax: clientsMax, peersMax: peersMax)
  }
}
