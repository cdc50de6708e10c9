import KVHTTP

/// The checksum of an object or part, which S3 reports in a header or XML element named after the algorithm.
package struct S3Checksum: Equatable, Sendable {
  package enum Algorithm: String, CaseIterable, Sendable {
    case crc32 = "CRC32"
    case crc32c = "CRC32C"
    case crc64nvme = "CRC64NVME"
    case sha1 = "SHA1"
    case sha256 = "SHA256"
    case sha512 = "SHA512"
    case md5 = "MD5"
    case xxhash64 = "XXHASH64"
    case xxhash3 = "XXHASH3"
    case xxhash128 = "XXHASH128"

    /// The name of the header that carries a checksum of this algorithm.
    package var field: String { S3Checksum.fieldPrefix + rawValue.lowercased() }

    /// The store's corresponding digest algorithm.
    package var digest: StatedDigest.Algorithm {
      switch self {
      case .crc32: .crc32
      case .crc32c: .crc32c
      case .crc64nvme: .crc64nvme
      case .sha1: .sha
      case .sha256: .sha256
      case .sha512: .sha512
      case .md5: .md5
      case .xxhash64: .xxhash64
      case .xxhash3: .xxhash3
      case .xxhash128: .xxhash128
      }
    }

    /// The kinds that S3 allows for a multipart upload, the default first.
    var uploadKinds: [Kind] {
      switch self {
      case .crc32, .crc32c: [.composite, .fullObject]
      case .crc64nvme: [.fullObject]
      case .sha1, .sha256, .sha512, .md5, .xxhash64, .xxhash3, .xxhash128: [.composite]
      }
    }

    var element: XMLWriter.Name {
      switch self {
      case .crc32: "ChecksumCRC32"
      case .crc32c: "ChecksumCRC32C"
      case .crc64nvme: "ChecksumCRC64NVME"
      case .sha1: "ChecksumSHA1"
      case .sha256: "ChecksumSHA256"
      case .sha512: "ChecksumSHA512"
      case .md5: "ChecksumMD5"
      case .xxhash64: "ChecksumXXHASH64"
      case .xxhash3: "ChecksumXXHASH3"
      case .xxhash128: "ChecksumXXHASH128"
      }
    }

    /// Parses the algorithm that follows `prefix` in `name`. `place` identifies the name's location in error messages.
    init(_ name: String, after prefix: String = "", in place: String) throws(S3Error) {
      let upper = name.uppercased()
      guard upper.hasPrefix(prefix.uppercased()), let known = Self(rawValue: String(upper.dropFirst(prefix.count)))
      else {
        let all = Self.allCases.map(\.rawValue).joined(separator: ", ")
        let quoted = HTTPSyntaxError.quote(name.utf8.span)
        throw S3Error(.invalidRequest, "\(place): \(quoted) names no supported checksum algorithm (\(all))")
      }
      self = known
    }
  }

  package enum Kind: String, Sendable {
    /// Computed over the checksums of the parts.
    case composite = "COMPOSITE"
    /// Computed over all bytes of the object.
    case fullObject = "FULL_OBJECT"

    /// Parses the `x-amz-checksum-type` header. Returns nil if it is absent.
    package init?(_ head: HTTPRequestHead) throws(S3Error) {
      guard let text = head.fields[kindField] else { return nil }
      guard let kind = Kind(rawValue: text.uppercased()) else {
        throw S3Error(.invalidRequest, "\(kindField) is neither COMPOSITE nor FULL_OBJECT")
      }
      self = kind
    }
  }

  package static let kindField = "x-amz-checksum-type"
  static let fieldPrefix = "x-amz-checksum-"

  /// Returns whether the lower-case header name carries a checksum, even of an unknown algorithm.
  static func isStated(by name: String) -> Bool {
    name.hasPrefix(fieldPrefix) && !["algorithm", "mode", "type"].contains(name.dropFirst(fieldPrefix.count))
  }

  package let algorithm: Algorithm
  package let kind: Kind
  /// The checksum in base64. A composite checksum is followed by a hyphen and the number of parts.
  package let text: String

  package init(_ algorithm: Algorithm, _ kind: Kind = .fullObject, text: String) {
    (self.algorithm, self.kind, self.text) = (algorithm, kind, text)
  }

  /// Creates a full-object checksum from a raw digest.
  package init(_ algorithm: Algorithm, digest: [UInt8]) { self.init(algorithm, text: Base64.encode(digest)) }

  /// Creates a composite checksum from the digest of the parts' digests.
  package init(_ algorithm: Algorithm, compositeDigest: [UInt8], partCount: Int) {
    self.init(algorithm, .composite, text: "\(Base64.encode(compositeDigest))-\(partCount)")
  }

  /// Returns whether a client's text equals this checksum. The part count of a composite checksum is optional, as some
  /// clients omit it.
  package func matches(_ stated: String) -> Bool {
    stated == text || kind == .composite && stated == text.prefix { $0 != "-" }
  }

  /// Appends the checksum and its type to the response headers.
  package func append(to fields: inout HTTPFields) {
    fields.append(algorithm.field, text)
    fields.append(Self.kindField, kind.rawValue)
  }
}
