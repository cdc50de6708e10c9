import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// The checksums of a multipart upload at its completion. Every checksum that the client states is verified, even if
/// the upload names no algorithm.
extension S3Uploads {
  /// Replaces the upload's checksum in `properties` with that of the object. Returns the digests that the owners must
  /// store, and those that they must verify while reading the parts.
  func resolveChecksums(
    _ properties: inout S3Properties, of parts: [ListedValue], _ wanted: S3Completion, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> (kept: [StatedDigest.Algorithm], stated: [StatedDigest]) {
    let begun = properties.checksum
    let (stated, kind) = try mappingFailures { () throws(S3Error) in
      try Self.statedChecksum(exchange.head, about: begun)
    }
    try await checkParts(parts, wanted, begun?.algorithm, exchange)
    var required = StatedDigest.storedDigests(in: properties.statedDigests)
    var kept: [StatedDigest.Algorithm] = []
    (properties.checksum, properties.statedDigests) = (nil, nil)
    if let algorithm = begun?.algorithm ?? stated?.algorithm {
      var texts = wanted.parts.compactMap { $0.checksum?.algorithm == algorithm ? $0.checksum?.text : nil }
      if texts.count < parts.count {
        let areNeeded = begun != nil || kind == .composite
        texts = areNeeded ? try await computedChecksums(of: parts, algorithm, exchange).map(\.text) : []
      }
      properties.partChecksums = texts
      let composite = Self.composite(algorithm, of: texts)
      // Without the number of parts, a composite checksum looks like one of all bytes.
      if kind == .composite || kind == nil && !texts.isEmpty && composite.matches(stated?.text ?? "") {
        try mappingFailures { () throws(S3Error) in try stated?.check(composite) }
        properties.checksum = composite
      } else {
        (kept, properties.hasMD5Checksum) = ([algorithm.digest], algorithm == .md5)
        if let digest = try mappingFailures({ () throws(S3Error) in try stated?.digest }) { required.append(digest) }
      }
    }
    var digests: [StatedDigest] = []
    for digest in required { try mappingFailures { () throws(S3Error) in try digests.require(digest) } }
    return (kept, digests)
  }

  /// Returns the checksum that the head states for the object, and the checksum type if it is certain.
  private static func statedChecksum(
    _ head: HTTPRequestHead, about begun: S3Checksum?
  ) throws(S3Error) -> (S3ChecksumRequest?, S3Checksum.Kind?) {
    let stated = try S3ChecksumRequest(head).flatMap { $0.text == nil ? nil : $0 }
    let kind = try S3Checksum.Kind(head)
    guard let begun else { return (stated, kind ?? (stated?.text?.contains("-") == true ? .composite : nil)) }
    try stated?.check(isOfUpload: begun.algorithm)
    if let kind, kind != begun.kind {
      throw S3Error(.badDigest, "the upload was created with the type \(begun.kind.rawValue), not \(kind.rawValue)")
    }
    return (stated, begun.kind)
  }

  /// Throws unless the parts match the checksums in the client's list, which must use the upload's algorithm if it has
  /// one.
  private func checkParts(
    _ parts: [ListedValue], _ wanted: S3Completion, _ ofUpload: S3Checksum.Algorithm?, _ exchange: S3Exchange
  ) async throws(ExchangeError) {
    for algorithm in S3Checksum.Algorithm.allCases {
      let named = zip(wanted.parts, parts).filter { $0.0.checksum?.algorithm == algorithm }
      guard let first = named.first?.0 else { continue }
      if let ofUpload, ofUpload != algorithm {
        let reason =
          "the upload was created with \(ofUpload.rawValue), and part \(first.number) names \(algorithm.rawValue)"
        throw ExchangeError(S3Error(.invalidPart, reason))
      }
      let actual = try await computedChecksums(of: named.map(\.1), algorithm, exchange)
      for (part, checksum) in zip(named.map(\.0), actual) where part.checksum != checksum {
        throw ExchangeError(part.wrongChecksum)
      }
    }
  }

  private static func composite(_ algorithm: S3Checksum.Algorithm, of parts: [String]) -> S3Checksum {
    let digest = BodyDigests.digest(algorithm.digest, of: parts.flatMap { Base64.decode($0) ?? [] })
    return S3Checksum(algorithm, compositeDigest: digest, partCount: parts.count)
  }
}
