import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVStore
import KVWire

/// Brings the bytes of an upload from another node into the staging area.
package struct UploadFetch: Sendable {
  package let store: Store
  package let peers: PeerClient
  package let cluster: Cluster
  package let peer: Peer
  /// Nil if a client waits for the bytes.
  package let pace: MovePace?

  /// Fetches uploads of a node.
  package init(store: Store, peers: PeerClient, cluster: Cluster, peer: Peer, pace: MovePace?) {
    (self.store, self.peers, self.cluster, self.peer, self.pace) = (store, peers, cluster, peer, pace)
  }

  /// False if they are not to be had, or are not what they should be.
  package func fetch(_ descriptor: KVCluster.ValueVersion, of key: Key) async -> Bool {
    await store.receiving(from: .cluster) { (try? await receive(descriptor, of: key)) != nil }
  }

  /// Fails as a relayed GET would, or as a PUT.
  private func receive(_ descriptor: KVCluster.ValueVersion, of key: Key) async throws(ExchangeError) {
    var request = ValueRequest(.get, key)
    request.options.upload = descriptor.upload
    // First, so that a full disk does not have its source begin the value again and again.
    var staged = try mappingStoreErrors(request) { () throws(StoreError) in
      try store.stage(key, byteCount: descriptor.valueBytes)
    }
    let link = PeerLink(peers: peers, peer: peer, limits: cluster.limits, subject: request.subject)
    let head = PeerProtocol.head(request, to: peer, mark: cluster.topology.relayMark)
    var connection = try await link.connect(isRepeatable: true)
    let answer = try await link.ask(head, &connection)
    let response = try await link.response(answer, to: request, isAllSent: true, &connection)
    guard case .value(let value) = response, value.byteCount == descriptor.valueBytes else {
      if case .failure(let failure) = response { throw .refused(failure) }
      throw .refused(Failure(.unavailable, "\(request.subject): \(peer) has another value"))
    }
    var body = BodyReader(.length(descriptor.valueBytes))
    var turn = TimeSlice()
    while !body.isComplete {
      guard let count = try staged.append(from: &body, &connection.stream, about: request) else {
        try await body.wait(in: &connection.stream, about: request.subject)
        continue
      }
      await turn.moved(count)
      await pace?.moved(count)
    }
    link.release(connection)
    do throws(StoreError) {
      // Requests about the key wait while its file is made durable; so most of that is done before.
      let isLarge = descriptor.valueBytes > SmallContent.bytesMax
      _ = try await staged.seal(value.fields, expected: descriptor, isDurable: isLarge)
    } catch {
      throw .refused(error.failure(.put, key))
    }
  }
}
