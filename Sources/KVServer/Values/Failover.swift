import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// Finds another source for the rest of a value whose source fails or becomes too slow during a transfer. The
/// candidates are the key's other owners that hold the same blob.
struct Failover: Sendable {
  private let peers: PeerClient
  private let cluster: Cluster
  private let key: Key
  private var owners: [Peer]
  /// Owners that were abandoned for being too slow. They are used as a last resort.
  private var slowOwners: [Peer] = []
  /// Owners that failed during the transfer, each with the offset that it had reached. They may have restarted since.
  private var failedOwners: [(owner: Peer, offset: Int)] = []
  /// The ID of the blob being read. If it is nil, no owner can identify the value, and failover is impossible.
  var blob: BlobID?

  init(_ peers: PeerClient, _ cluster: Cluster, _ key: Key, _ owners: [Peer]) {
    (self.peers, self.cluster, self.key, self.owners) = (peers, cluster, key, owners)
  }

  /// Whether another owner can be asked for the same value.
  var hasAlternative: Bool { blob != nil && !(owners.isEmpty && slowOwners.isEmpty) }

  /// Records that the current source failed at `offset`. It is asked again only after another owner has sent more
  /// bytes, which bounds the number of attempts.
  mutating func noteFailure(of owner: Peer, at offset: Int) { failedOwners.append((owner, offset)) }

  /// Opens a connection that delivers `offsets` from another owner, or returns nil if no owner has them. `crawler` is
  /// the current source if it is slow but still sending; in that case only healthy owners are tried, with a short
  /// timeout.
  mutating func next(_ offsets: Range<Int>, crawler: Peer? = nil) async -> (
    connection: Handoff<PeerConnection>, link: PeerLink
  )? {
    guard blob != nil, !offsets.isEmpty else { return nil }
    let isNeeded = crawler == nil
    let candidates = owners + slowOwners + failedOwners.filter { $0.offset < offsets.lowerBound }.map(\.owner)
    // The long timeout, for an owner that is merely slow, applies only after all owners have been tried.
    for timeout in isNeeded ? [cluster.limits.connectTimeout, cluster.limits.idleTimeout] : [RelayAttempts.stallMax] {
      for owner in isNeeded ? candidates : owners.filter({ peers.health.state(of: $0) == .healthy }) {
        do throws(ExchangeError) {
          let connection = try await connection(to: owner, offsets, within: timeout)
          owners.removeAll { $0 == owner }
          failedOwners.removeAll { $0.owner == owner }
          slowOwners = slowOwners.filter { $0 != owner } + (crawler.map { [$0] } ?? [])
          return (Handoff(connection), link(to: owner))
        } catch { continue }
      }
    }
    return nil
  }

  /// Like `next`, but returns the bytes as a `RelayedValue` and leaves this instance unchanged.
  func relayed(_ offsets: Range<Int>, crawler: Peer? = nil) async -> RelayedValue? {
    var rest = self
    guard let (connection, link) = await rest.next(offsets, crawler: crawler) else { return nil }
    return RelayedValue(connection.take(), offsets, rest, link, peers.slow.meter(.download, of: link.peer))
  }

  /// Returns whether `piece` arrived so slowly from `source` that the rest should come from another owner. A host that
  /// is not known to be slow gets a grace period, because its disk may have to seek.
  func isTooSlow(_ piece: WaitMeter.Sample, _ meter: WaitMeter, at source: Peer) -> Bool {
    hasAlternative && (meter.total >= RelayAttempts.stallMax || peers.health.state(of: source) != .healthy)
      && peers.slow.isMuchSlower(.download, piece, beside: owners)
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
