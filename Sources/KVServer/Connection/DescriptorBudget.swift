import KVCore
import KVReplica

/// Computes how many connections the node admits, from `MaxConnections=`, the size of the cluster and the limit on open
/// files.
struct DescriptorBudget: Equatable, Sendable {
  /// The descriptors that a client's download may hold at once: its socket, a socket to the owner, a value's file and
  /// directory, and both ends of a pipe.
  private static let perDownload = 6
  /// The descriptors that a client's upload may hold besides a socket to each owner: its own socket and a pipe.
  private static let perUpload = 3
  /// The descriptors that a peer's connection holds on average. Its requests are never relayed.
  private static let perPeer = 3
  /// The connections that one copy of an upload may bring to its host: from the coordinator, from the next owner in the
  /// chain, and from an owner that fetches the bytes that it has missed.
  private static let peerConnectionsPerCopy = 3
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

  /// Returns the limits that let `MaxConnections=` clients on every host upload at once, even if this host owns all of
  /// their keys. `clientsMin` raises a lower setting.
  private static func wantedLimits(_ configuration: Configuration, clientsMin: Int = 1) -> Admission.Limits {
    let clientsMax = max(configuration.limits.connectionsMax, clientsMin)
    let hostCount = max(configuration.peers.count, 1)
    let copiesPerHost = (configuration.cluster.copies + hostCount - 1) / hostCount
    return Admission.Limits(
      clientsMax: clientsMax, peersMax: clientsMax * hostCount * copiesPerHost * peerConnectionsPerCopy)
  }

  /// Returns the limits for clients and for peers, reduced to fit the available descriptors. Apart from a minimum share
  /// for peers, clients are provided for first, because most requests need far fewer peer connections than an upload.
  func limits(_ configuration: Configuration, clientsMin: Int = 1) -> Admission.Limits {
    let wanted = Self.wantedLimits(configuration, clientsMin: clientsMin)
    let perClient = max(Self.perDownload, Self.perUpload + configuration.cluster.copies)
    let peersMin = min(wanted.clientsMax, max(1, descriptorsMax / Self.peerShareDivisor / Self.perPeer))
    let clientsMax = min(wanted.clientsMax, max(1, (descriptorsMax - peersMin * Self.perPeer) / perClient))
    let peersMax = min(wanted.peersMax, max(peersMin, (descriptorsMax - clientsMax * perClient) / Self.perPeer))
    return Admission.Limits(clientsMax: clientsMax, peersMax: peersMax)
  }

  /// Returns the problem to report for recent refusals. Returns nil if the limits have been raised since.
  func problem(for refusals: ConnectionRefusals, _ configuration: Configuration) -> Problem? {
    let (current, wanted) = (limits(configuration), Self.wantedLimits(configuration))
    let clientCount = current.clientsMax > refusals.limits.clientsMax ? 0 : refusals.clientCount
    let peerCount = current.peersMax > refusals.limits.peersMax ? 0 : refusals.peerCount
    let details = [(clientCount, "clients", current.clientsMax), (peerCount, "other hosts", current.peersMax)]
      .filter { $0.0 > 0 }
      .map { "\(Counted($0.0, "connection")) of \($0.1) refused at the limit of \($0.2)" }
    guard !details.isEmpty else { return nil }
    let lacksDescriptors =
      clientCount > 0 && current.clientsMax < wanted.clientsMax || peerCount > 0 && current.peersMax < wanted.peersMax
    let setting = lacksDescriptors ? "LimitNOFILE=" : "MaxConnections="
    return Problem(
      .connectionsRefused, "\(details.joined(separator: ", and ")) (\(setting))",
      figures: ["clients": clientCount, "peers": peerCount, "open_files": lacksDescriptors ? 1 : 0])
  }
}
