import KVCore
import KVReplica
import Synchronization

/// The GETs that this node is relaying, so that concurrent readers of one value are spread over its owners.
///
/// A lone reader always goes to the first owner, whose page cache then has the value.
final class RelayedReads: Sendable {
  /// The number of reads in flight for each key and owner. Each read uses a connection, so the connection limit bounds
  /// this table.
  private let reads = Mutex<[Key: [String: Int]]>([:])

  /// Chooses the first of the owners with the fewest reads of the key, and counts the read. The caller must call `end`
  /// afterwards.
  func begin(_ key: Key, at first: Peer, or others: [Peer]) -> Peer {
    reads.withLock { reads in
      let owner = others.reduce(first) { (reads[key]?[$1.name] ?? 0) < (reads[key]?[$0.name] ?? 0) ? $1 : $0 }
      reads[key, default: [:]][owner.name, default: 0] += 1
      return owner
    }
  }

  func end(_ key: Key, at owner: Peer) {
    reads.withLock { reads in
      reads[key]?[owner.name]? -= 1
      if reads[key]?.values.allSatisfy({ $0 == 0 }) == true { reads[key] = nil }
    }
  }
}

extension ValueService {
  /// Relays a GET to the owner that is least busy with the value.
  func relayToLeastBusyOwner(
    _ request: ValueRequest, at first: Peer, or others: [Peer], _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    let (reads, key) = (relayedReads, request.key)
    let fit = others.filter { relay.peers.health.state(of: $0) == .healthy }
    let owner = reads.begin(key, at: first, or: fit)
    var isStreaming = false
    defer { if !isStreaming { reads.end(key, at: owner) } }
    let rest = ([first] + others).filter { $0.name != owner.name }
    let answer = try await relay.serve(request, at: owner, or: rest, cluster, &body)
    if case .peer(let value) = answer.value {
      isStreaming = true
      value.onCompletion { reads.end(key, at: owner) }
    }
    return answer
  }
}
