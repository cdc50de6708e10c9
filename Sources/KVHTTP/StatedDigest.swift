/// A digest of a body, as a client declares it in Content-Digest or Repr-Digest (RFC 9530), or in Content-MD5 (RFC
/// 1864).
package struct StatedDigest: Equatable, Sendable {
  /// The supported algorithms, with their names from RFC 9530. Algorithms that the RFC lacks have their S3 names.
  package enum Algorithm: String, CaseIterable, Sendable {
    case sha256 = "sha-256"
    case sha512 = "sha-512"
    case md5
    /// SHA-1.
    case sha
    case crc32
    case crc32c
    case crc64nvme
    /// XXH64.
    case xxhash64
    /// XXH3 with 64 bits.
    case xxhash3
    /// XXH3 with 128 bits.
    case xxhash128

    /// The length of a digest in bytes.
    package var byteCount: Int {
      switch self {
      case .sha256: 32
      case .sha512: 64
      case .md5, .xxhash128: 16
      case .sha: 20
      case .crc32, .crc32c: 4
      case .crc64nvme, .xxhash64, .xxhash3: 8
      }
    }
  }

  /// The name of the header field that carries the digest.
  package let field: String
  package let algorithm: Algorithm
  package let bytes: [UInt8]

  package init(field: String, algorithm: Algorithm, bytes: [UInt8]) {
    (self.field, self.algorithm, self.bytes) = (field, algorithm, bytes)
  }

  /// Returns all digests that a head declares. In a request that stores a whole representation, all these fields
  /// describe the same bytes.
  ///
  /// Unsupported algorithms are ignored, as RFC 9530 allows. A field with only unsupported algorithms is an error,
  /// because its sender would wrongly assume that the body was verified.
  package static func parse(_ fields: HTTPFields) throws(HTTPSyntaxError) -> [StatedDigest] {
    var digests: [StatedDigest] = []
    for name in ["Content-Digest", "Repr-Digest"] where fields.contains(name) {
      digests += try parse(fields.all(name).joined(separator: ","), in: name)
    }
    let sums = try fields.all("Content-MD5").map { value throws(HTTPSyntaxError) in
      try digest(.md5, ArraySlice(value.utf8), "Content-MD5")
    }
    try check(sums, "Content-MD5")
    digests += sums.prefix(1)
    return digests
  }

  /// Parses the digests in the value of one field, and returns one per algorithm.
  package static func parse(_ text: String, in field: String) throws(HTTPSyntaxError) -> [StatedDigest] {
    let stated = try dictionary(text, field)
    guard !stated.isEmpty else {
      let known = Algorithm.allCases.map(\.rawValue).joined(separator: ", ")
      throw .bad("\(field): no digest of a supported algorithm (\(known))")
    }
    if stated.count == 1 { return stated }
    try check(stated, field)
    return Set(stated.map(\.algorithm)).sorted { $0.rawValue < $1.rawValue }
      .compactMap { algorithm in stated.first { $0.algorithm == algorithm } }
  }

  /// Returns the algorithms that a client requests in Want-Repr-Digest for the value that it stores (RFC 9530 section
  /// 4). Unsupported algorithms and those with a weight of 0 are left out; other weights make no difference.
  package static func wanted(_ fields: HTTPFields) throws(HTTPSyntaxError) -> [Algorithm] {
    let name = wantField
    guard fields.contains(name) else { return [] }
    var wanted: Set<Algorithm> = []
    for member in try members(fields.all(name).joined(separator: ","), name) {
      guard let weight = Int(decimalDigits: member.value), weight <= 10 else {
        throw .bad("\(name): \(HTTPSyntaxError.quote(Array(member.text).span)) has no weight from 0 to 10")
      }
      if let algorithm = member.algorithm, weight > 0 { wanted.insert(algorithm) }
    }
    return Algorithm.allCases.filter(wanted.contains)
  }

  private static let wantField = "Want-Repr-Digest"

  /// Appends a Want-Repr-Digest field with the algorithms, for a relayed request.
  package static func append(wanted: [Algorithm], to fields: inout HTTPFields) {
    if wanted.isEmpty { return }
    fields.append(wantField, wanted.map { "\($0.rawValue)=1" }.joined(separator: ", "))
  }

  /// Formats digests as the value of a single field.
  package static func dictionary(_ digests: [StatedDigest]) -> String {
    digests.map { "\($0.algorithm.rawValue)=:\(Base64.encode($0.bytes)):" }.joined(separator: ", ")
  }

  /// Rejects different digests with the same algorithm. Otherwise one head could make the node compute hundreds of
  /// digests.
  private static func check(_ digests: [StatedDigest], _ name: String) throws(HTTPSyntaxError) {
    for digest in digests
    where digests.contains(where: { $0.algorithm == digest.algorithm && $0.bytes != digest.bytes }) {
      throw .bad("\(name): two different digests by \(digest.algorithm.rawValue)")
    }
  }

  /// Appends a field for each digest, for a relayed request.
  package static func append(_ digests: [StatedDigest], to fields: inout HTTPFields) {
    for digest in digests { fields.append(digest.field, digest.text) }
  }

  /// The digest formatted as the value of its field.
  package var text: String {
    field == "Content-MD5" ? Base64.encode(bytes) : Self.dictionary([self])
  }

  /// Parses a structured dictionary of byte sequences (RFC 8941 sections 3.2 and 3.3.5).
  private static func dictionary(_ text: String, _ field: String) throws(HTTPSyntaxError) -> [StatedDigest] {
    var digests: [StatedDigest] = []
    for member in try members(text, field) {
      guard let algorithm = member.algorithm else { continue }
      let value = member.value
      guard value.count >= 2, value.first == HTTPByte.colon, value.last == HTTPByte.colon else {
        throw .bad("\(field): \(HTTPSyntaxError.quote(Array(member.text).span)) is not a digest between colons")
      }
      digests.append(try digest(algorithm, value.dropFirst().dropLast(), field))
    }
    return digests
  }

  /// Splits a structured dictionary into its members, each of which must have a value. Parameters are ignored.
  private static func members(
    _ text: String, _ field: String
  ) throws(HTTPSyntaxError) -> [(algorithm: Algorithm?, value: ArraySlice<UInt8>, text: ArraySlice<UInt8>)] {
    try Array(text.utf8)[...].components(separatedBy: HTTPByte.comma).map { member throws(HTTPSyntaxError) in
      var rest = member.drop(while: HTTPByte.isBlank)
      guard let name = rest.popPrefix(upTo: UInt8(ascii: "=")) else {
        throw .bad("\(field): \(HTTPSyntaxError.quote(member.span)) is not a digest")
      }
      var value = rest.popPrefix(upTo: HTTPByte.semicolon) ?? rest
      while value.last.map(HTTPByte.isBlank) == true { value = value.dropLast() }
      return (Algorithm.allCases.first { name.equalsIgnoringCase($0.rawValue) }, value, member)
    }
  }

  private static func digest(
    _ algorithm: Algorithm, _ text: ArraySlice<UInt8>, _ field: String
  ) throws(HTTPSyntaxError) -> StatedDigest {
    guard let bytes = Base64.decode(text.span), bytes.count == algorithm.byteCount else {
      let quoted = HTTPSyntaxError.quote(text.span)
      throw .bad("\(field): \(quoted) is not \(algorithm.byteCount) bytes in base64, as \(algorithm.rawValue) has")
    }
    return StatedDigest(field: field, algorithm: algorithm, bytes: bytes)
  }
}
