import KVHTTP

/// Identifies a version and orders it within its key's history. It is the ballot at which the version was proposed,
/// because ballots always increase along a history, unlike clock times and upload IDs.
package struct VersionID: Hashable, Comparable, Sendable, CustomStringConvertible {
  static let digitCount = 20

  package let ballot: Ballot

  package init(_ ballot: Ballot) { self.ballot = ballot }

  /// Bounds that no version has.
  package static let lowest = VersionID(.none)
  package static let highest = VersionID(.last(of: .max))
  /// The position at which a value without a version record is listed. Such a value is always its key's current
  /// version.
  package static let unnumbered = VersionID(.last(of: .max - 1))

  /// Parses the format of `description`.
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

  package static func < (left: VersionID, right: VersionID) -> Bool { left.ballot < right.ballot }
}

/// The ID by which a client refers to a version.
package enum VersionName: Hashable, Sendable, CustomStringConvertible {
  /// The version that was stored while S3 versioning was not enabled. A key has at most one.
  case null
  case number(VersionID)

  /// Parses the format of `description`.
  package init?(_ text: some Collection<UInt8>) {
    guard let name = text.elementsEqual("null".utf8) ? .null : VersionID(text).map(Self.number) else { return nil }
    self = name
  }

  package var description: String { if case .number(let number) = self { number.description } else { "null" } }
}

/// The reserved keys of old versions, which consist of a prefix, the key, a zero byte and the version's ID. They sort
/// by key and then newest first, and belong to the key's slot. A listing names a key's current delete marker in the
/// same way, but without an ID.
extension Key {
  package static let oldVersionsPrefix = reservedPrefix + Array("old/".utf8)
  /// The maximum length of a key that can have versions. The bytes 0 and 1 count twice, because they are escaped.
  package static let versionedBytesMax = bytesMax - oldVersionsPrefix.count - 1 - VersionID.digitCount

  /// Returns the prefix of the old-version keys of all keys that begin with `prefix`.
  package static func oldVersionsPrefix(below prefix: [UInt8]) -> [UInt8] {
    // The escapes preserve the sort order, and leave 0 free to terminate the key.
    oldVersionsPrefix + (prefix.contains { $0 < 2 } ? prefix.flatMap { $0 < 2 ? [1, $0 + 1] : [$0] } : prefix)
  }

  /// Returns the client's key, or key prefix, that is encoded in an old-version name.
  package static func unescaped(oldVersionsName name: [UInt8]) -> [UInt8] {
    var (bytes, isEscaped) = ([UInt8](), false)
    for byte in name.dropFirst(oldVersionsPrefix.count).prefix(while: { $0 != 0 }) {
      if isEscaped || byte != 1 { bytes.append(isEscaped ? byte - 1 : byte) }
      isEscaped = !isEscaped && byte == 1
    }
    return bytes
  }

  /// The prefix of this key's old-version keys. It is also the listing name of the key's current delete marker.
  package var oldVersionsStem: [UInt8] { Self.oldVersionsPrefix(below: bytes) + [0] }

  /// Returns the reserved key of one old version, or nil if this key is too long to have versions.
  package func oldVersion(_ number: VersionID) -> Key? { try? Key(oldVersionsStem + number.description.utf8) }

  package var isOldVersion: Bool { bytes[0] == 0 && bytes.starts(with: Self.oldVersionsPrefix) }

  /// Whether the key is reserved for something other than an old version, such as a part, a bucket or the settings.
  package var isInternalRecord: Bool { isReserved && !isOldVersion }

  /// For an old-version key, the client's key and the version's number. The number is nil in the name of a current
  /// delete marker.
  package var clientKeyAndVersion: (key: Key, number: VersionID?)? {
    guard isOldVersion, let key = try? Key(Self.unescaped(oldVersionsName: bytes)), !key.isReserved else { return nil }
    let stem = key.oldVersionsStem
    guard bytes.starts(with: stem) else { return nil }
    return bytes.count == stem.count ? (key, nil) : VersionID(bytes[stem.count...]).map { (key, $0) }
  }

  /// Returns the other key under which the version may be stored: the old-version key for a client's key, and vice
  /// versa.
  package func alternateStorageKey(for record: VersionRecord) -> Key? {
    isOldVersion ? clientKeyAndVersion?.key : oldVersion(record.number)
  }
}
