import KVCore
import KVHTTP

/// What S3 knows of an object beside the value: the text of the field `Kvnode-S3`, which is kept with it.
///
/// It is written like a query, `etag=…&parts=…`, with a `*` before the name of each tag. A plus is a plus.
package struct S3Properties: Equatable, Sendable {
  /// The longest text.
  package static let bytesMax = 3920

  /// The entity tag without quotes, where it is not the MD5 of the value.
  package var tag: String?
  /// The upload that it was made by: a client that completes it once more is answered the same.
  package var uploadID: String?
  /// How many parts it was uploaded in; nil for one that was not.
  package var partCount: Int?
  /// Their sizes; empty if they did not fit.
  package var partSizes: [Int] = []
  /// Their checksums in base64; empty if there are none, or where they did not fit.
  package var partChecksums: [String] = []
  /// The checksum of an object of parts. That of another is kept with the value, as `Repr-Digest`.
  package var checksum: S3Checksum?
  /// Whether the MD5 in `Repr-Digest` is the object's checksum. Otherwise it is only its tag.
  package var hasMD5Checksum = false
  /// With the record of an upload: the digests that its creator has stated for the object, as `Repr-Digest` says them.
  package var statedDigests: String?
  /// With the record of a completion that has begun: what the object's key held before.
  package var replaced: String?
  /// With the record of an upload: the lock that the object is to get.
  package var lock = VersionLock()
  /// With a bucket whose creation with Object Lock is not finished: the name that its rule is to have.
  package var pendingLocks: String?
  package var importMark: ImportMark?
  /// Who stored it.
  package var owner: String?
  /// With a bucket.
  package var publicAccessBlock: S3PublicAccessBlock?
  package var tags: [S3Tags.Tag] = []

  package init() {}

  package var isEmpty: Bool { self == S3Properties() }

  /// The parts, as far as they are known. Their checksums are of that algorithm.
  package func parts(_ algorithm: S3Checksum.Algorithm?) -> [S3Part] {
    let algorithm = partChecksums.count == partSizes.count ? algorithm : nil
    return partSizes.enumerated().map { index, size in
      let checksum = algorithm.map { S3Checksum($0, text: partChecksums[index]) }
      return S3Part(number: index + 1, byteCount: size, checksum: checksum)
    }
  }

  /// The text, of at most so many bytes. What does not fit is left out: first the checksums of the parts, then their sizes.
  package func encoded(bytesMax: Int = bytesMax) throws(S3Error) -> String {
    for (hasChecksums, hasSizes) in [(true, true), (false, true), (false, false)] {
      let text = text(hasChecksums: hasChecksums, hasSizes: hasSizes)
      if text.count <= bytesMax { return HTTPFields.text(text[...]) }
    }
    throw S3Error(.metadataTooLarge, "the metadata and tags have too many bytes together")
  }

  private func text(hasChecksums: Bool, hasSizes: Bool) -> [UInt8] {
    var pairs: [(String, String?)] = [
      ("etag", tag), ("upload", uploadID), ("count", partCount.map { "\($0)" }), ("owner", owner),
      ("replaced", replaced), ("algorithm", hasMD5Checksum ? "MD5" : nil), ("stated", statedDigests),
      ("sum", checksum.map { "\($0.algorithm.rawValue),\($0.kind.rawValue),\($0.text)" }),
      ("block", publicAccessBlock.map { "\($0.bits)" }), ("locks", pendingLocks),
      ("retention", lock.retention.map { "\($0.mode.s3Name),\($0.untilMilliseconds)" }),
      ("hold", lock.hasLegalHold ? "ON" : nil), (ImportMark.name, importMark?.description),
    ]
    if hasSizes, !partSizes.isEmpty { pairs.append(("parts", Self.runs(partSizes))) }
    if hasChecksums, !partChecksums.isEmpty { pairs.append(("sums", partChecksums.joined(separator: ","))) }
    pairs += tags.map { ("*\($0.key)", $0.value) }
    let present = pairs.compactMap { name, value in
      value.map { Self.escaped(name) + [UInt8(ascii: "=")] + Self.escaped($0) }
    }
    return Array(present.joined(separator: [UInt8(ascii: "&")]))
  }

  /// Only what would be misread is escaped, so that the largest tags that S3 allows fit.
  private static func escaped(_ text: String) -> [UInt8] {
    text.utf8.flatMap { byte in
      byte <= HTTPByte.space || byte == 0x7F || "%&=".utf8.contains(byte)
        ? PercentCoding.encode(component: CollectionOfOne(byte)) : [byte]
    }
  }

  /// `5242880x3,1048576`: most parts have the size of the one before.
  private static func runs(_ sizes: [Int]) -> String {
    var runs: [(size: Int, count: Int)] = []
    for size in sizes {
      if runs.last?.size == size { runs[runs.count - 1].count += 1 } else { runs.append((size, 1)) }
    }
    return runs.map { $0.count == 1 ? "\($0.size)" : "\($0.size)x\($0.count)" }.joined(separator: ",")
  }

  /// Reads what `encoded` wrote, of this version or another: what is not understood is left out.
  package init(decoding text: String) {
    for pair in HTTPFields.bytes(text).split(separator: UInt8(ascii: "&")) {
      let words = pair.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
      guard words.count == 2, let name = Self.unescaped(words[0]), let value = Self.unescaped(words[1]) else {
        continue
      }
      take(name, value)
    }
    if partSizes.count != partCount { partSizes = [] }
    if partChecksums.count != partCount { partChecksums = [] }
  }

  private static func unescaped(_ text: ArraySlice<UInt8>) -> String? {
    (try? PercentCoding.decode(text.span)).flatMap { String(validating: $0, as: UTF8.self) }
  }

  private mutating func take(_ name: String, _ value: String) {
    switch name {
    case "etag": tag = Self.isFieldText(value) ? value : nil
    case "upload": uploadID = value
    case "count": partCount = Int(decimalDigits: value)
    case "owner": owner = value
    case ImportMark.name: importMark = ImportMark(value)
    case "block": publicAccessBlock = Int(decimalDigits: value).map(S3PublicAccessBlock.init(bits:))
    case "locks": pendingLocks = value
    case "hold": lock.hasLegalHold = value == "ON"
    case "retention":
      let words = value.split(separator: ",")
      guard words.count == 2, let mode = VersionLock.Mode.byS3Name[String(words[0])], let until = Int64(words[1]) else {
        return
      }
      lock.retention = VersionLock.Retention(mode, untilMilliseconds: until)
    case "replaced": replaced = value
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
    case _ where name.hasPrefix("*"): tags.append(S3Tags.Tag(key: String(name.dropFirst()), value: value))
    default: break
    }
  }

  /// Other clients can store such a text too, and these come into fields of an answer.
  private static func isFieldText(_ text: String) -> Bool {
    text.utf8.allSatisfy { HTTPByte.isVisible($0) && $0 != UInt8(ascii: "\"") }
  }

  /// Never more than an object can have, whatever the text says.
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
