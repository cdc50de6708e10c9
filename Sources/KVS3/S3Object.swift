import KVCore
import KVHTTP

/// An object's metadata as S3 clients see it. It comes from the stored `S3Properties`, or from the value alone if
/// another kind of client stored it.
package struct S3Object: Equatable, Sendable {
  package let properties: S3Properties
  /// The entity tag without quotes. Clients assume that 32 hexadecimal digits are the MD5, so no other tag has that
  /// form.
  package let tag: String
  package let checksum: S3Checksum?
  /// All checksums that the store has computed, including an MD5 that only serves as the ETag.
  package let computedChecksums: [S3Checksum]
  /// The object's version; nil unless its key keeps versions.
  package var version: VersionRecord?

  /// `digests` are the digests that the store has computed, in the format of `Repr-Digest`.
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

  /// The parts in which the object was uploaded, if known.
  package var parts: [S3Part] { properties.parts(checksum?.algorithm) }

  package init(_ value: ValueHead) {
    self.init(S3Properties(value.fields), digests: value.fields.digests, value.checksum)
    version = value.versionRecord
  }

  /// Describes the object that `request` stored. Returns nil unless `response` reports success.
  package init?(storedBy request: ValueRequest, _ response: Response) {
    guard case .stored(_, let checksum, _, let digests, _) = response else { return nil }
    self.init(S3Properties(request.options.fields), digests: digests, checksum)
    version = response.writtenVersion
  }

  /// The response headers for the client that stored the object.
  package var uploadResponseFields: HTTPFields {
    var fields: HTTPFields = ["ETag": "\"\(tag)\""]
    checksum?.append(to: &fields)
    fields.append(newVersion: version)
    return fields
  }
}

extension S3Properties {
  /// Decodes the properties that are stored with a value.
  package init(_ fields: ValueFields) { self.init(decoding: fields.others[ValueFields.s3Name] ?? "") }
}
