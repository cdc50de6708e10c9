import KVCore
import KVHTTP

/// What clients of S3 are told of an object: by what is kept beside its value, or by the value alone where another client
/// stored it.
package struct S3Object: Equatable, Sendable {
  package let properties: S3Properties
  /// The entity tag without quotes. Clients take 32 hexadecimal digits for the MD5, and nothing else has them.
  package let tag: String
  package let checksum: S3Checksum?
  /// All that the store has computed of the bytes, also the MD5 that is only the tag.
  package let computedChecksums: [S3Checksum]
  /// Nil unless its key keeps versions.
  package var version: VersionRecord?

  /// `digests` are those that the store has computed, as `Repr-Digest` says them.
  package init(_ properties: S3Properties, digests: String?, _ checksum: ValueChecksum?) {
    self.properties = properties
    let computed = digests.flatMap { try? StatedDigest.parse($0, in: ValueFields.digestName) } ?? []
    let sum = computed.first { $0.algorithm == .md5 }
    tag = properties.tag ?? sum.map { Hexadecimal.digits($0.bytes) } ?? checksum?.entityTag ?? ""
    let checksums = S3Checksum.Algorithm.allCases.compactMap { algorithm in
      computed.first { $0.algorithm == algorithm.digest }.map { S3Checksum(algorithm, digest: $0.bytes) }
    }
    self.checksum = properties.checksum ?? checksums.first { ($0.algorithm == .md5) == properties.hasMD5Checksum }
    computedChecksums = checksums
  }

  /// The parts that it was uploaded in, as far as they are known.
  package var parts: [S3Part] { properties.parts(checksum?.algorithm) }

  package init(_ value: ValueHead) {
    self.init(S3Properties(value.fields), digests: value.fields.digests, value.checksum)
    version = value.versionRecord
  }

  /// Nil unless the response says that the request has stored it.
  package init?(storedBy request: ValueRequest, _ response: Response) {
    guard case .stored(_, let checksum, _, let digests, _) = response else { return nil }
    self.init(S3Properties(request.options.fields), digests: digests, checksum)
    version = response.writtenVersion
  }

  /// The headers for the client that has stored it.
  package var receipt: HTTPFields {
    var fields: HTTPFields = ["ETag": "\"\(tag)\""]
    checksum?.append(to: &fields)
    fields.append(newVersion: version)
    return fields
  }
}

extension S3Properties {
  /// Those that are kept with a value.
  package init(_ fields: ValueFields) { self.init(decoding: fields.others[ValueFields.s3Name] ?? "") }
}
