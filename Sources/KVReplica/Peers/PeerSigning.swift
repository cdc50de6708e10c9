import KVCore
import KVDialect
import KVHTTP
import KVLinux

/// Signs requests, to prove to a peer that this node knows the cluster's secret. It is a class because each connection
/// holds a reference to it.
package final class PeerSigning: Sendable {
  private let secret: ClusterSecret
  /// The peer that the signature is for. No other node accepts it.
  private let peerName: String

  init(_ secret: ClusterSecret, _ peerName: String) { (self.secret, self.peerName) = (secret, peerName) }

  /// Returns the head with a signature added.
  package func signed(_ head: HTTPRequestHead) -> HTTPRequestHead {
    var head = head
    PeerSignature.sign(
      &head, for: peerName, nonce: .random(count: PeerSignature.nonceByteCount), code: secret.code)
    return head
  }
}

extension PeerClient {
  /// Returns the signer for requests to the peer, or nil if there is no secret.
  package func signing(for peer: Peer) -> PeerSigning? { secret().map { PeerSigning($0, peer.host) } }

  /// Returns the request head for a message with the given body.
  func messageHead(
    _ body: [UInt8], to peer: Peer, _ cluster: Cluster, asksFirst: Bool = false
  ) -> HTTPRequestHead {
    var head = PeerProtocol.messageHead(
      to: peer, mark: cluster.topology.relayMark, byteCount: body.count, asksFirst: asksFirst)
    if secret() != nil, !isLocal(peer) { PeerSignature.cover(SHA256.digest(body), by: &head) }
    return head
  }
}
