import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVS3

/// Fetches the checksums of an upload's parts, which listings do not include.
///
/// All parts have the same owners, so one message covers many. No quorum is needed: a copy with the listed XXH3 has the
/// same bytes, and therefore the same checksum.
extension S3Uploads {
  /// Returns the stored checksums of `parts`, in order, with nil for a part that has none of that algorithm.
  func checksums(
    of parts: [ListedValue], _ algorithm: S3Checksum.Algorithm, _ cluster: Cluster
  ) async throws(ExchangeError) -> [S3Checksum?] {
    var copies: [SmallValueResponse] = []
    while copies.count < parts.count {
      let batch = parts[copies.count...].prefix(ReadRequest.countMax)
      let keys = try batch.map { part throws(ExchangeError) in try Key(s3: part.key) }
      guard case .values(let answers)? = await askFields(of: keys, cluster), answers.count == keys.count else { break }
      copies += answers
    }
    copies += repeatElement(.fetchSeparately, count: parts.count - copies.count)
    let found = await Array(zip(parts, copies)).requestEach { pair throws(ExchangeError) -> S3Checksum? in
      let (part, copy) = pair
      let kept = { (head: ValueHead) in S3Object(head).computedChecksums.first { $0.algorithm == algorithm } }
      if case .value(let copy) = copy, copy.checksum != nil, copy.checksum == part.checksum,
        let checksum = kept(copy.head)
      {
        return checksum
      }
      // The owner is down, has missed the part, or runs a release that lacks this message.
      return try await self.catalog.head(part.key).flatMap { $0.checksum == part.checksum ? kept($0) : nil }
    }
    return try found.map { checksum throws(ExchangeError) in try checksum.get() }
  }

  /// Returns the checksums of all `parts`. A missing one is computed by reading the part, which happens if it was
  /// uploaded with another algorithm or its owner does not know this one.
  func computedChecksums(
    of parts: [ListedValue], _ algorithm: S3Checksum.Algorithm, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> [S3Checksum] {
    var all: [S3Checksum] = []
    for (part, kept) in zip(parts, try await checksums(of: parts, algorithm, exchange.cluster)) {
      if let kept { all.append(kept) } else { all.append(try await readChecksum(of: part, algorithm)) }
    }
    return all
  }

  private func readChecksum(
    of part: ListedValue, _ algorithm: S3Checksum.Algorithm
  ) async throws(ExchangeError) -> S3Checksum {
    var request = ValueRequest(.put, try Key(s3: part.key))
    request.options.wantedDigests = [algorithm.digest]
    let files = try await values.sources(0..<part.byteCount, of: request.key, part.checksum, for: request)
    let sums = try await values.singleFiles.sums(of: files, for: request)
    guard let checksum = S3Object(S3Properties(), digests: sums.digests, sums.checksum).computedChecksums.first else {
      preconditionFailure("a wanted digest is computed")
    }
    return checksum
  }

  private func askFields(of keys: [Key], _ cluster: Cluster) async -> PeerResponse? {
    guard let slot = keys.first?.slot, let owner = values.singleFiles.preferredOwner(of: slot, cluster) else {
      return await values.singleFiles.peerRequests.handle(.fields(keys))
    }
    return await values.singleFiles.relay.peers.ask(.fields(keys), of: owner, cluster)
  }
}
