import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVS3

/// The checksums of an upload's parts, which listings do not have.
///
/// All parts have the same owners, so one message asks for many. It needs no vote: a copy with the XXH3 that was listed has the
/// same bytes, and so the same checksum.
extension S3Gateway {
  /// Those of the listed parts, in their order; nil for a part that has none.
  func checksums(
    of parts: [ListedValue], _ algorithm: S3Checksum.Algorithm, _ cluster: Cluster
  ) async throws(ExchangeError) -> [S3Checksum?] {
    var copies: [ValueAnswer] = []
    while copies.count < parts.count {
      let batch = parts[copies.count...].prefix(ReadQuestion.countMax)
      let keys = try batch.map { part throws(ExchangeError) in try Self.key(part.key) }
      guard case .values(let answers)? = await askFields(of: keys, cluster), answers.count == keys.count else { break }
      copies += answers
    }
    copies += repeatElement(.alone, count: parts.count - copies.count)
    let found = await Array(zip(parts, copies)).requestEach { pair throws(ExchangeError) -> S3Checksum? in
      let (part, copy) = pair
      if case .value(let copy) = copy, copy.checksum != nil, copy.checksum == part.checksum,
        let checksum = S3Object(copy.head).checksum, checksum.algorithm == algorithm
      {
        return checksum
      }
      // That owner is down, has missed the part, or is of a release without the message.
      return try await head(part.key).flatMap { S3Object($0).checksum }
    }
    return try found.map { checksum throws(ExchangeError) in try checksum.get() }
  }

  private func askFields(of keys: [Key], _ cluster: Cluster) async -> NodeAnswer? {
    guard let slot = keys.first?.slot, !cluster.topology.owns(slot), let owner = cluster.topology.owner(of: slot) else {
      return await values.files.peerRequests.take(.fields(keys))
    }
    return await values.files.relay.peers.ask(.fields(keys), of: owner, cluster)
  }
}
