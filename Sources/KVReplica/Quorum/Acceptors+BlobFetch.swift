import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVStore
import KVWire

/// Fetching a whole version from another member, for a vote, a move, a repair or a composed value.
extension Acceptors {
  /// Fetches a version's bytes from `source` and stages them. Returns false if they are unavailable or damaged. Pass no
  /// `pace` if a client is waiting.
  package func fetch(
    _ registerValue: RegisterValue, of key: Key, from source: Member, _ cluster: Cluster, pace: MovePace? = nil
  ) async -> Bool {
    guard source != cluster.topology.ownMember, let peer = cluster.topology.peer(of: source) else { return false }
    return await store.runIncomingTransfer(from: .cluster) {
      // A version that is being kept or promoted may be stored only under its other key on the source.
      for stored in [key, registerValue.twinKey(of: key)].compactMap(\.self)
      where (try? await receive(registerValue, of: key, storedAs: stored, from: peer, cluster, pace)) != nil {
        return true
      }
      return false
    }
  }

  /// Downloads and stages the bytes. Throws the errors of a relayed GET or of a PUT.
  private func receive(
    _ registerValue: RegisterValue, of key: Key, storedAs stored: Key, from peer: Peer, _ cluster: Cluster,
    _ pace: MovePace?
  ) async throws(ExchangeError) {
    let request = ValueRequest(.read, blob: registerValue.blob, of: stored)
    // Stage the file first, so that a full disk does not make the source start sending the value repeatedly.
    var staged = try mappingStoreErrors(request) { () throws(StoreError) in
      try store.writer.stage(key, byteCount: registerValue.valueBytes)
    }
    let link = PeerLink(peers: peers, peer: peer, limits: cluster.limits, subject: request.subject)
    var fetch = try await BlobFetch(request, over: link, cluster)
    let response = try await fetch.response()
    guard case .value(let value) = response, value.byteCount == registerValue.valueBytes else {
      if case .failure(let failure) = response { throw .refused(failure) }
      throw .refused(Failure(.unavailable, "\(request.subject): \(peer) has another value"))
    }
    let isWhole = try await fetch.run(
      into: &staged, wait: { (try? await $0.wait(.readable, urgency: .bulk)) != nil },
      moved: { await pace?.recordAndThrottle($0) })
    guard isWhole else { throw .broken(reason: "\(peer) has not sent all") }
    do throws(StoreError) {
      // Sync a large value now, because requests for the key must wait while its commit makes the file durable.
      let isLarge = registerValue.valueBytes > SmallContent.bytesMax
      _ = try await staged.seal(value.fields, expected: registerValue, isDurable: isLarge)
    } catch {
      if case .damaged = error { await reportDamage(of: registerValue, stored, over: link, cluster) }
      throw .refused(error.failure(.put, key))
    }
  }

  /// Asks the source to verify its copy. If the request is lost, the source's next scrub finds the damage.
  private func reportDamage(of registerValue: RegisterValue, _ key: Key, over link: PeerLink, _ cluster: Cluster) async
  {
    let request = ValueRequest(.verify, blob: registerValue.blob, of: key)
    _ = try? await link.text(
      PeerProtocol.head(request, to: link.peer, mark: cluster.topology.relayMark), bytesMax: 0)
  }
}
