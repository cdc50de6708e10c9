import KVHTTP

/// The checksum of an object or part, as S3 tells it: in a field or an element that is called after the algorithm.
package struct S3Checksum: Equatable, Sendable {
  package enum Algorithm: String, CaseIterable, Sendable {
    case crc32 = "CRC32"
    case crc32c = "CRC32C"
    case crc64nvme = "CRC64NVME"
    case sha1 = "SHA1"
    case sha256 = "SHA256"

    /// The field that has such a checksum.
    package var field: String { "x-amz-checksum-\(rawValue.lowercased())" }

    /// The name in `Repr-Digest` (RFC 9530).
    package var digestName: String {
      switch self {
      case .crc32, .crc32c, .crc64nvme: rawValue.lowercased()
      case .sha1: "sha"
      case .sha256: "sha-256"
      }
    }

    /// What an upload in parts has if no field says. Only sums of the first kind can be put together from those of parts.
    package var usualKind: Kind { self == .crc64nvme ? .fullObject : .composite }

    var element: StaticString {
      switch self {
      case .crc32: "ChecksumCRC32"
      case .crc32c: "ChecksumCRC32C"
      case .crc64nvme: "ChecksumCRC64NVME"
      case .sha1: "ChecksumSHA1"
      case .sha256: "ChecksumSHA256"
      }
    }

    fileprivate init(_ name: String, in field: String) throws(S3Error) {
      guard let algorithm = Algorithm(rawValue: name.uppercased()) else {
        throw S3Error(
          .invalidRequest, "\(field) is none of \(Self.allCases.map(\.rawValue).joined(separator: ", "))")
      }
      self = algorithm
    }
  }

  package enum Kind: String, Sendable {
    /// Over the checksums of the parts.
    case composite = "COMPOSITE"
    /// Over all bytes.
    case fullObject = "FULL_OBJECT"
  }

  package static let kindField = "x-amz-checksum-type"

  package let algorithm: Algorithm
  package let kind: Kind
  /// In base64; behind a composite one stand a hyphen and the number of parts.
  package let text: String

  package init(_ algorithm: Algorithm, _ kind: Kind = .fullObject, text: String) {
    (self.algorithm, self.kind, self.text) = (algorithm, kind, text)
  }

  /// The checksum of bytes that have that digest.
  package init(_ algorithm: Algorithm, digest: [UInt8]) { self.init(algorithm, text: Base64.encode(digest)) }

  /// The checksum of an object of parts, whose digests these are.
  package init(_ algorithm: Algorithm, compositeDigest: [UInt8], partCount: Int) {
    self.init(algorithm, .composite, text: "\(Base64.encode(compositeDigest))-\(partCount)")
  }

  /// The digest alone.
  fileprivate var digestText: String { String(text.prefix { $0 != "-" }) }

  /// Adds it to an answer.
  package func append(to fields: inout HTTPFields) {
    fields.append(algorithm.field, text)
    fields.append(Self.kindField, kind.rawValue)
  }
}

/// What a request says about the checksum of what it brings, or begins.
package struct S3ChecksumRequest: Equatable, Sendable {
  package let algorithm: S3Checksum.Algorithm
  /// The checksum, as the client states it in the head. Where it is nil, it is in the trailer, or only wanted.
  package let text: String?
  package let isInTrailer: Bool
  /// Nil if the client leaves it to us.
  package let kind: S3Checksum.Kind?

  /// Nil if a head says nothing of any.
  package init?(_ head: HTTPRequestHead) throws(S3Error) {
    let stated = S3Checksum.Algorithm.allCases.filter { head.fields.contains($0.field) }
    guard stated.count <= 1 else { throw S3Error(.invalidRequest, "there is more than one x-amz-checksum- field") }
    let announced = head.fields["x-amz-trailer"].flatMap { name in
      S3Checksum.Algorithm.allCases.first { $0.field == name.lowercased() }
    }
    var named: S3Checksum.Algorithm?
    for field in ["x-amz-checksum-algorithm", "x-amz-sdk-checksum-algorithm"] where named == nil {
      named = try head.fields[field].map { name throws(S3Error) in try S3Checksum.Algorithm(name, in: field) }
    }
    guard let algorithm = stated.first ?? announced ?? named else { return nil }
    self.algorithm = algorithm
    text = stated.first.flatMap { head.fields[$0.field] }
    isInTrailer = stated.isEmpty && announced != nil
    kind = try head.fields[S3Checksum.kindField].map { text throws(S3Error) in
      guard let kind = S3Checksum.Kind(rawValue: text.uppercased()) else {
        throw S3Error(.invalidRequest, "\(S3Checksum.kindField) is neither COMPOSITE nor FULL_OBJECT")
      }
      return kind
    }
  }

  /// What the checksum of an upload in parts will be. A sum over all bytes cannot be made of SHAs of parts, and S3 has no
  /// composite CRC64NVME.
  package func uploadKind() throws(S3Error) -> S3Checksum.Kind {
    let kind = kind ?? algorithm.usualKind
    switch (algorithm, kind) {
    case (.sha1, .fullObject), (.sha256, .fullObject), (.crc64nvme, .composite):
      throw S3Error(.invalidRequest, "\(algorithm.rawValue) cannot be \(kind.rawValue)")
    default: return kind
    }
  }

  /// Fails if another checksum was stated, in the head or in the trailer, than that of what came.
  package func check(_ checksum: S3Checksum, trailers: HTTPFields = [:]) throws(S3Error) {
    let stated = isInTrailer ? trailers[algorithm.field] : text
    // Behind a composite checksum some clients write the number of parts, and some do not.
    guard let stated, stated != checksum.text, checksum.kind == .fullObject || stated != checksum.digestText else {
      return
    }
    let quoted = HTTPSyntaxError.quote(stated.utf8.span)
    throw S3Error(.badDigest, "the \(algorithm.rawValue) of what came is '\(checksum.text)', not \(quoted)")
  }
}
