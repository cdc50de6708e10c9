import KVCore
import KVHTTP

/// The S3-specific metadata of an object, stored with its value in the field `Kvnode-S3`.
///
/// The encoding resembles a query string, `etag=…&parts=…`, with a `*` before the name of each tag. A plus sign does
/// not stand for a space.
package struct S3Properties: Equatable, Sendable {
  /// The maximum length of the encoded text.
  package static let bytesMax = 3920

  /// The entity tag without quotes, where it is not the MD5 of the value.
  package var tag: String?
  /// The upload that created the object, so that a repeated completion gets the same response.
  package var uploadID: String?
  /// The number of parts; nil unless the object came from a multipart upload.
  package var partCount: Int?
  /// The sizes of the parts; empty if they did not fit.
  package var partSizes: [Int] = []
  /// The checksums of the parts in base64; empty if there are none or they did not fit.
  package var partChecksums: [String] = []
  /// The checksum of a multipart object. Other objects store theirs with the value, as `Repr-Digest`.
  package var checksum: S3Checksum?
  /// Whether the MD5 in `Repr-Digest` is the object's checksum, rather than only its ETag.
  package var hasMD5Checksum = false
  /// In an upload record: the digests that the upload's creator stated for the object, in the format of `Repr-Digest`.
  package var statedDigests: String?
  /// In the record of a completion in progress: identifies the value that the object's key held before.
  package var replacedValueID: String?
  /// In an upload record: the lock to apply to the completed object.
  package var lock = VersionLock()
  /// In the record of a bucket whose creation with Object Lock is unfinished: the name for its versioning rule.
  package var pendingLockRuleName: String?
  package var importMark: ImportMark?
  /// The name of the client that stored the object.
  package var owner: String?
  /// In a version that a temporary access key wrote: `parent/session`.
  package var session: String?
  /// In a bucket record: the bucket's PublicAccessBlock.
  package var publicAccessBlock: S3PublicAccessBlock?
  package var tags: [S3Tags.Tag] = []

  package init() {}

  package var isEmpty: Bool { self == S3Properties() }

  /// Returns the parts, if known. `algorithm` is the algorithm of their checksums.
  package func parts(_ algorithm: S3Checksum.Algorithm?) -> [S3Part] {
    let algorithm = partChecksums.count == partSizes.count ? algorithm : nil
    return partSizes.enumerated().map { index, size in
      let checksum = algorithm.map { S3Checksum($0, text: partChecksums[index]) }
      return S3Part(number: index + 1, byteCount: size, checksum: checksum)
    }
  }

  /// Returns the encoded text, of at most `bytesMax` bytes. To make it fit, the session is omitted first, then the
  /// parts' checksums, then their sizes.
  package func encoded(bytesMax: Int = bytesMax) throws(S3Error) -> String {
    for omitted in 0...3 {
      let text = text(hasSession: omitted < 1, hasChecksums: omitted < 2, hasSizes: omitted < 3)
      if text.count <= max(bytesMax, 0) { return HTTPFields.text(text[...]) }
    }
    throw S3Error(.metadataTooLarge, "the metadata and tags have too many bytes together")
  }

  private func text(hasSession: Bool, hasChecksums: Bool, hasSizes: Bool) -> [UInt8] {
    var pairs: [(String, String?)] = [
      ("etag", tag), ("upload", uploadID), ("count", partCount.map { "\($0)" }), ("owner", owner),
      ("replaced", replacedValueID), ("algorithm", hasMD5Checksum ? "MD5" : nil), ("stated", statedDigests),
      ("sum", checksum.map { "\($0.algorithm.rawValue),\($0.kind.rawValue),\($0.text)" }),
      ("block", publicAccessBlock.map { "\($0.bits)" }), ("locks", pendingLockRuleName),
      ("retention", lock.retention.map { "\($0.mode.s3Name),\($0.untilMilliseconds)" }),
      ("hold", lock.hasLegalHold ? "ON" : nil), (ImportMark.name, importMark?.description),
      ("session", hasSession ? session : nil),
    ]
    if hasSizes, !partSizes.isEmpty { pairs.append(("parts", Self.runLengthEncoded(partSizes))) }
    if hasChecksums, !partChecksums.isEmpty { pairs.append(("sums", partChecksums.joined(separator: ","))) }
    pairs += tags.map { ("*\($0.key)", $0.value) }
    let present = pairs.compactMap { name, value in
      value.map { Self.escaped(name) + [UInt8(ascii: "=")] + Self.escaped($0) }
    }
    return Array(present.joined(separator: [UInt8(ascii: "&")]))
  }

  /// Escapes only the bytes that would be misparsed, so that the largest tags that S3 allows still fit.
  private static func escaped(_ text: String) -> [UInt8] {
    text.utf8.flatMap { byte in
      byte <= HTTPByte.space || byte == 0x7F || "%&=".utf8.contains(byte)
        ? PercentCoding.encode(component: CollectionOfOne(byte)) : [byte]
    }
  }

  /// Run-length encodes part sizes, as in `5242880x3,1048576`, since most parts have the same size.
  private static func runLengthEncoded(_ sizes: [Int]) -> String {
    var runs: [(size: Int, count: Int)] = []
    for size in sizes {
      if runs.last?.size == size { runs[runs.count - 1].count += 1 } else { runs.append((size, 1)) }
    }
    return runs.map { $0.count == 1 ? "\($0.size)" : "\($0.size)x\($0.count)" }.joined(separator: ",")
  }

  /// Parses the output of `encoded` from any release, ignoring anything that is not understood.
  package init(decoding text: String) {
    for pair in HTTPFields.bytes(text).split(separator: UInt8(ascii: "&")) {
      let words = pair.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
      guard words.count == 2, let name = Self.unescaped(words[0]), let value = Self.unescaped(words[1]) else {
        continue
      }
      setProperty(name, value)
    }
    if partSizes.count != partCount { partSizes = [] }
    if partChecksums.count != partCount { partChecksums = [] }
  }

  private static func unescaped(_ text: ArraySlice<UInt8>) -> String? {
    (try? PercentCoding.decode(text.span)).flatMap { String(validating: $0, as: UTF8.self) }
  }

  private mutating func setProperty(_ name: String, _ value: String) {
    switch name {
    case "etag": tag = Self.isFieldText(value) ? value : nil
    case "upload": uploadID = value
    case "count": partCount = Int(decimalDigits: value)
    case "owner": owner = value
    case "session": session = value
    case ImportMark.name: importMark = ImportMark(value)
    case "block": publicAccessBlock = Int(decimalDigits: value).map(S3PublicAccessBlock.init(bits:))
    case "locks": pendingLockRuleName = value
    case "hold": lock.hasLegalHold = value == "ON"
    case "retention":
      let words = value.split(separator: ",")
      guard words.count == 2, let mode = VersionLock.Mode.byS3Name[String(words[0])], let until = Int64(words[1]) else {
        return
      }
      lock.retention = VersionLock.Retention(mode, untilMilliseconds: until)
    case "replaced": replacedValueID = value
    case "algorithm": hasMD5Checksum = value == "MD5"
    case "stated": statedDigests = value
    case "parts": partSizes = Self.sizes(value)
    case "sums": partChecksums = Self.isFieldText(value) ? value.split(separator: ",").map(String.init) : []
    case "sum":
      let words = value.split(separator: ",")
      guard words.count == 3, Self.isFieldText(value), let algorithm = S3Checksum.Algorithm(rawValue: String(words[0])),
        let kind = S3Checksum.Kind(rawValue: String(words[1]))
      else { return }
      checksum = S3Checksum(algorithm, kind, text: String(words[2]))
    // Compare scalars, because a combining mark at the start of a key forms one character with the asterisk.
    case _ where name.unicodeScalars.first == "*":
      tags.append(S3Tags.Tag(key: String(name.unicodeScalars.dropFirst()), value: value))
    default: break
    }
  }

  /// Returns whether `text` is safe in a response header. The check is needed because other clients can also store this
  /// field.
  private static func isFieldText(_ text: String) -> Bool {
    text.utf8.allSatisfy { HTTPByte.isVisible($0) && $0 != UInt8(ascii: "\"") }
  }

  /// Parses run-length encoded part sizes. Returns an empty list if the text is invalid or exceeds the limits of an
  /// object.
  private static func sizes(_ text: String) -> [Int] {
    var sizes: [Int] = []
    for run in text.split(separator: ",") {
      let words = run.split(separator: "x", maxSplits: 1)
      guard let size = words.first.flatMap({ Int(decimalDigits: $0) }),
        let count = words.count == 1 ? 1 : Int(decimalDigits: words[1]), count <= S3Completion.partsMax - sizes.count,
        size <= HTTPHeadLimits.bodyBytesMax / S3Completion.partsMax
      else { return [] }
      sizes += [Int](repeating: size, count: count)
    }
    return sizes
  }
}
