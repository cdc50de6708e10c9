import KVCore
import KVDialect
import KVHTTP
import KVReplica
import KVWire

/// Where the rest of a value is to be had whose source fails amid it: from other owners of the key that hold the very same.
struct Failover: Sendable {
  private let peers: PeerClient
  private let cluster: Cluster
  private let key: Key
  private var owners: [Peer]
  /// Which value it is; nil if no owner can tell it from another.
  var upload: VersionID?

  init(_ peers: PeerClient, _ cluster: Cluster, _ key: Key, _ owners: [Peer]) {
    (self.peers, self.cluster, self.key, self.owners) = (peers, cluster, key, owners)
  }

  /// Whether another owner can be asked for the same value.
  var isToBeHad: Bool { upload != nil && !owners.isEmpty }

  /// A connection on which those bytes of the value come next; nil if no owner has them.
  mutating func next(_ offsets: Range<Int>) async -> PeerConnection? {
    guard upload != nil, !offsets.isEmpty else { return nil }
    // An owner that is only slow is waited for when all have been asked.
    for timeout in [cluster.limits.connectTimeout, cluster.limits.idleTimeout] {
      for (index, owner) in owners.enumerated() {
        do throws(ExchangeError) {
          let connection = try await connection(to: owner, offsets, within: timeout)
          owners.remove(at: index)
          return connection
        } catch { continue }
      }
    }
    return nil
  }

  /// The same as a value to pass on.
  func relayed(_ offsets: Range<Int>) async -> RelayedValue? {
    var rest = self
    guard let connection = await rest.next(offsets), let owner = owners.first(where: { !rest.owners.contains($0) })
    else {
      return nil
    }
    return RelayedValue(connection, offsets, rest, link(to: owner))
  }

  func link(to peer: Peer) -> PeerLink {
    PeerLink(peers: peers, peer: peer, limits: cluster.limits, subject: "GET \(key)")
  }

  /// A connection to that host on which those bytes come next, if `accepts` takes what it tells of the value.
  func connection(
    to owner: Peer, _ offsets: Range<Int>, within timeout: Duration, if accepts: (ValueHead) -> Bool = { _ in true }
  ) async throws(ExchangeError) -> PeerConnection {
    var asked = ValueRequest(.get, key)
    asked.options.upload = upload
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
