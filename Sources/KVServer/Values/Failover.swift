import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// Where the rest of a value is to be had whose source fails or crawls amid it: from other owners of the key that hold the very same.
struct Failover: Sendable {
  private let peers: PeerClient
  private let cluster: Cluster
  private let key: Key
  private var owners: [Peer]
  /// Owners that were left because they crawled. They are better than none.
  private var crawlers: [Peer] = []
  /// Which value it is; nil if no owner can tell it from another.
  var upload: VersionID?

  init(_ peers: PeerClient, _ cluster: Cluster, _ key: Key, _ owners: [Peer]) {
    (self.peers, self.cluster, self.key, self.owners) = (peers, cluster, key, owners)
  }

  /// Whether another owner can be asked for the same value.
  var isToBeHad: Bool { upload != nil && !(owners.isEmpty && crawlers.isEmpty) }

  /// A connection on which those bytes of the value come next, and to whom; nil if no owner has them. If the present source is a
  /// `crawler`, it still sends, and no owner is waited for long.
  mutating func next(_ offsets: Range<Int>, crawler: Peer? = nil) async -> (
    connection: Handoff<PeerConnection>, link: PeerLink
  )? {
    guard upload != nil, !offsets.isEmpty else { return nil }
    let isNeeded = crawler == nil
    // An owner that is only slow is waited for when all have been asked.
    for timeout in isNeeded ? [cluster.limits.connectTimeout, cluster.limits.idleTimeout] : [RelayAttempts.stallMax] {
      for owner in isNeeded ? owners + crawlers : owners.filter({ peers.health.state(of: $0) == .healthy }) {
        do throws(ExchangeError) {
          let connection = try await connection(to: owner, offsets, within: timeout)
          owners.removeAll { $0 == owner }
          crawlers = crawlers.filter { $0 != owner } + (crawler.map { [$0] } ?? [])
          return (Handoff(connection), link(to: owner))
        } catch { continue }
      }
    }
    return nil
  }

  /// The same as a value to pass on.
  func relayed(_ offsets: Range<Int>, crawler: Peer? = nil) async -> RelayedValue? {
    var rest = self
    guard let (connection, link) = await rest.next(offsets, crawler: crawler) else { return nil }
    return RelayedValue(connection.take(), offsets, rest, link, peers.slow.meter(.download, of: link.peer))
  }

  /// Whether the rest should come from another owner, after this piece from the present one. A host that is not known to be slow
  /// gets some time first: its disk may have to seek.
  func isCrawling(_ piece: WaitMeter.Sample, _ meter: WaitMeter, at source: Peer) -> Bool {
    isToBeHad && (meter.total >= RelayAttempts.stallMax || peers.health.state(of: source) != .healthy)
      && peers.slow.isCrawling(.download, piece, beside: owners)
  }

  func link(to peer: Peer) -> PeerLink {
    PeerLink(peers: peers, peer: peer, limits: cluster.limits, subject: "GET \(key)")
  }

  /// A connection to that host on which those bytes come next, if `accepts` takes what it tells of the value.
  func connection(
    to owner: Peer, _ offsets: Range<Int>, within timeout: Duration, if accepts: (ValueHead) -> Bool = { _ in true }
  ) async throws(ExchangeError) -> PeerConnection {
    var asked = ValueRequest(.get, key)
    asked.options.peerOperation = upload.map { .blob(BlobRequest(.read, $0)) }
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
