import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// Finds another source for the rest of a value whose source fails or becomes too slow during a transfer.
///
/// The candidates are the key's owners in the current layout, including owners that failed earlier in the transfer. A
/// transfer therefore survives any number of successive faults, and moves of its value.
struct Failover: Sendable {
  /// The number of bytes that are read to confirm that a new source delivers.
  private static let firstBytesMax = 4096

  private let peers: PeerClient
  private let cluster: Cluster
  private let key: Key
  /// The owners to prefer among equally healthy ones, in order.
  private let owners: [Peer]
  /// Owners that were abandoned for being too slow. They are used as a last resort.
  private var slowOwners: [Peer] = []
  /// The ID of the blob being read. If it is nil, no owner can identify the value, and failover is impossible.
  var blob: BlobID?

  init(_ peers: PeerClient, _ cluster: Cluster, _ key: Key, _ owners: [Peer]) {
    (self.peers, self.cluster, self.key, self.owners) = (peers, cluster, key, owners)
  }

  /// Whether another owner can be asked for the same value.
  var hasAlternative: Bool { blob != nil && currentOwners.count > 1 }

  /// The key's owners in the current layout, except for this node.
  private var currentOwners: [Peer] {
    let topology = peers.topology() ?? cluster.topology
    guard let layout = topology.layout else { return owners }
    let voters = layout.view(of: key.slot).voters.compactMap(topology.peer(of:))
      .filter { $0.name != cluster.topology.nodeName }
    return owners.filter(voters.contains) + voters.filter { !owners.contains($0) }
  }

  /// Opens a connection on which the first bytes of `offsets` have arrived, or returns nil if no owner sends them. Each
  /// failover thus makes progress, which bounds their number.
  ///
  /// A `source` that has failed is tried last. If it `isCrawling`, it is slow but still sending; in that case only
  /// other healthy owners are tried, with a short timeout.
  mutating func next(_ offsets: Range<Int>, after source: Peer?, isCrawling: Bool = false) async -> (
    connection: Handoff<PeerConnection>, link: PeerLink
  )? {
    guard blob != nil, !offsets.isEmpty else { return nil }
    let all = currentOwners
    let preferred = peers.health.order(all.filter { $0.name != source?.name && !slowOwners.contains($0) })
    let candidates =
      isCrawling
      ? preferred.filter { peers.health.state(of: $0) == .healthy } : preferred + all.filter { !preferred.contains($0) }
    // The long timeout, for an owner that is merely slow, applies only after all owners have been tried.
    let timeouts = isCrawling ? [RelayAttempts.stallMax] : [cluster.limits.connectTimeout, cluster.limits.idleTimeout]
    for timeout in timeouts {
      for owner in candidates {
        guard let connection = await deliveringConnection(to: owner, offsets, within: timeout) else { continue }
        slowOwners.removeAll { $0 == owner }
        if isCrawling, let source { slowOwners.append(source) }
        return (connection, link(to: owner))
      }
    }
    return nil
  }

  /// Like `next`, but returns the bytes as a `RelayedValue` and leaves this instance unchanged.
  func relayed(_ offsets: Range<Int>, after source: Peer?, isCrawling: Bool = false) async -> RelayedValue? {
    var rest = self
    guard let (connection, link) = await rest.next(offsets, after: source, isCrawling: isCrawling) else { return nil }
    return RelayedValue(connection.take(), offsets, rest, link, peers.slow.meter(.download, of: link.peer))
  }

  /// Requests `offsets` from `owner`, and waits for the first bytes. An owner with a bad sector sends only the head.
  private func deliveringConnection(to owner: Peer, _ offsets: Range<Int>, within timeout: Duration) async
    -> Handoff<PeerConnection>?
  {
    let opened = try? await self.connection(to: owner, offsets, within: timeout)
    guard var connection = opened else { return nil }
    guard connection.stream.unread.isEmpty else { return Handoff(connection) }
    let bytesMax = min(offsets.count, Self.firstBytesMax)
    guard (try? await connection.stream.fill(bytesMax: bytesMax, until: .after(timeout))) == true else { return nil }
    return Handoff(connection)
  }

  /// Returns whether `piece` arrived so slowly from `source` that the rest should come from another owner. A host that
  /// is not known to be slow gets a grace period, because its disk may have to seek.
  func isTooSlow(_ piece: WaitMeter.Sample, _ meter: WaitMeter, at source: Peer) -> Bool {
    hasAlternative && (meter.total >= RelayAttempts.stallMax || peers.health.state(of: source) != .healthy)
      && peers.slow.isMuchSlower(.download, piece, beside: currentOwners.filter { $0.name != source.name })
  }

  func link(to peer: Peer) -> PeerLink {
    PeerLink(peers: peers, peer: peer, limits: cluster.limits, subject: "GET \(key)")
  }

  /// Requests `offsets` from `owner`, and returns the connection on which these bytes follow. Throws if the owner does
  /// not have them or `accepts` rejects the value's head.
  func connection(
    to owner: Peer, _ offsets: Range<Int>, within timeout: Duration, if accepts: (ValueHead) -> Bool = { _ in true }
  ) async throws(ExchangeError) -> PeerConnection {
    var asked = ValueRequest(.get, key)
    asked.options.peerOperation = blob.map { .blob(BlobRequest(.read, $0)) }
    asked.options.range = "bytes=\(offsets.lowerBound)-\(offsets.upperBound - 1)"
    let link = link(to: owner)
    var connection = try await link.connect(isRepeatable: true)
    connection.answerTimeout = timeout
    let answer = try await link.ask(
      PeerProtocol.head(asked, to: owner, mark: cluster.topology.relayMark), &connection)
    guard case .value(let head) = try await link.response(answer, to: asked, isAllSent: true, &connection),
      head.offsets == offsets, accepts(head)
    else { throw .refused(Failure(.unavailable, "\(asked.subject): \(owner) does not have the rest")) }
    return connection
  }
}
