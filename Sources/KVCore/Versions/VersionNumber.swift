import KVHTTP

/// The place of a version in its key's history: the ballot at which it was proposed. Ballots rise along a history, which clocks and
/// upload ids do not.
package struct VersionNumber: Hashable, Comparable, Sendable, CustomStringConvertible {
  static let digitCount = 20

  package let ballot: Ballot

  package init(_ ballot: Ballot) { self.ballot = ballot }

  /// Bounds that no version has.
  package static let lowest = VersionNumber(.none)
  package static let highest = VersionNumber(.last(of: .max))
  /// Where a value without a number is listed. It is always its key's current version.
  package static let unnumbered = VersionNumber(.last(of: .max - 1))

  /// Reads `description`.
  package init?(_ digits: some Collection<UInt8>) {
    guard digits.count == Self.digitCount, let bytes = Hexadecimal.bytes(ArraySlice(digits)),
      Hexadecimal.digits(bytes).utf8.elementsEqual(digits)
    else { return nil }
    let counter = UInt64(bitPattern: BigEndian.integer(bytes[..<8]))
    ballot = Ballot(counter: ~counter, member: Member(~BigEndian.shortInteger(bytes[8...])))
  }

  /// The id that clients see: 20 hexadecimal digits with all bits inverted, so that later versions sort first.
  package var description: String {
    Hexadecimal.digits(BigEndian.bytes(Int64(bitPattern: ~ballot.counter)) + BigEndian.bytes(~ballot.member.number))
  }

  package static func < (left: VersionNumber, right: VersionNumber) -> Bool { left.ballot < right.ballot }
}

/// What a client calls a version.
package enum VersionName: Hashable, Sendable, CustomStringConvertible {
  /// The version that was stored without S3's versioning. A key has one at most.
  case null
  case number(VersionNumber)

  /// Reads `description`.
  package init?(_ text: some Collection<UInt8>) {
    guard let name = text.elementsEqual("null".utf8) ? .null : VersionNumber(text).map(Self.number) else { return nil }
    self = name
  }

  package var description: String { if case .number(let number) = self { number.description } else { "null" } }
}

/// The reserved keys of old versions: a prefix, the key, a zero byte, and the version's id. They sort by key and then newest first,
/// and lie in the key's slot. A listing names a key's current delete marker in the same way, without an id.
extension Key {
  package static let oldVersionsPrefix = reservedPrefix + Array("old/".utf8)
  /// The longest key that can have versions. Its bytes 0 and 1 count twice.
  package static let versionedBytesMax = bytesMax - oldVersionsPrefix.count - 1 - VersionNumber.digitCount

  /// What the keys of old versions begin with, for all keys that begin with these bytes.
  package static func oldVersionsPrefix(below prefix: [UInt8]) -> [UInt8] {
    // The escapes keep the order, and leave 0 for the end of the key.
    oldVersionsPrefix + (prefix.contains { $0 < 2 } ? prefix.flatMap { $0 < 2 ? [1, $0 + 1] : [$0] } : prefix)
  }

  /// The bytes that such a name stands for, up to the end of its key.
  package static func unescaped(oldVersionsName name: [UInt8]) -> [UInt8] {
    var (bytes, isEscaped) = ([UInt8](), false)
    for byte in name.dropFirst(oldVersionsPrefix.count).prefix(while: { $0 != 0 }) {
      if isEscaped || byte != 1 { bytes.append(isEscaped ? byte - 1 : byte) }
      isEscaped = !isEscaped && byte == 1
    }
    return bytes
  }

  /// What the keys of this key's old versions begin with. It is also the name of its current marker.
  package var oldVersionsStem: [UInt8] { Self.oldVersionsPrefix(below: bytes) + [0] }

  /// Nil if this key is too long for versions.
  package func oldVersion(_ number: VersionNumber) -> Key? { try? Key(oldVersionsStem + number.description.utf8) }

  package var isOldVersion: Bool { bytes[0] == 0 && bytes.starts(with: Self.oldVersionsPrefix) }

  /// Whose old version this is, and which. The number is nil in the name of a current marker.
  package var versionOf: (key: Key, number: VersionNumber?)? {
    guard isOldVersion, let key = try? Key(Self.unescaped(oldVersionsName: bytes)), !key.isReserved else { return nil }
    let stem = key.oldVersionsStem
    guard bytes.starts(with: stem) else { return nil }
    return bytes.count == stem.count ? (key, nil) : VersionNumber(bytes[stem.count...]).map { (key, $0) }
  }

  /// The other key under which a version may lie: its old-version key, or for such a key the client's.
  package func twin(for record: VersionRecord) -> Key? { isOldVersion ? versionOf?.key : oldVersion(record.number) }
}
