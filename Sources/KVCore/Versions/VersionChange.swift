import KVHTTP

/// The versioning options and conditions of a PUT or DELETE.
package struct VersioningOptions: Hashable, Sendable {
  /// The header field for `expectedVersion`, which any client may send.
  package static let expectedField = "Kvnode-If-Current"
  /// The header field that carries all of these options. Only nodes may send it.
  package static let nodesField = "Kvnode-Version-Terms"

  package var writer: VersionWriter?
  /// The lock of the new version. If it has no retention, the bucket's default retention applies.
  package var lock = VersionLock()
  /// The write is made only while this version, which may be a marker, is the current one.
  package var expectedVersion: VersionID?
  /// Whether the write changes only the fields of the current version, such as its tags, instead of creating a new
  /// version.
  package var updatesMetadataOnly = false
  /// Whether a DELETE adds a marker even if the key has no value, as in S3.
  package var addsMarkerIfAbsent = false
  /// Set for a follower's write. The version then gets the original time, and exactly `lock` without any default
  /// retention.
  package var sourceMetadata: SourceMetadata?

  package init() {}

  /// Whether the write must see the key's history even if no rule keeps versions.
  package var needsHistory: Bool { expectedVersion != nil || !lock.isEmpty }

  /// Returns whether the write may follow the given current version. A follower that states no expected version has
  /// seen none, so its retry does not add a second version.
  package func allowsWrite(after current: VersionRecord?) -> Bool {
    if let expectedVersion { return expectedVersion == current?.number }
    return sourceMetadata == nil || current.map { $0.isNull && !$0.isMarker } ?? true
  }
}

/// A request to remove one version permanently.
package struct VersionRemoval: Hashable, Sendable {
  /// The position in the key's history that the version must still have.
  package enum Place: Hashable, Sendable {
    /// The version is old. If a time is given, the version must have been replaced at exactly that time.
    case old(replacedAtMilliseconds: Int64?)
    /// The version is current, and `predecessor` is the newest earlier version that is visible to S3.
    case current(predecessor: VersionID?)
  }

  /// The version to remove; nil for a current value without a version record.
  package let number: VersionID?
  package let place: Place
  package let bypassesGovernance: Bool

  package init(_ number: VersionID?, _ place: Place, bypassesGovernance: Bool = false) {
    (self.number, self.place, self.bypassesGovernance) = (number, place, bypassesGovernance)
  }
}

/// A change to a key's version history, which one owner proposes and the owners vote on.
package enum VersionChange: Hashable, Sendable {
  case write(VersioningOptions)
  case remove(VersionRemoval)
  /// The number is nil for a current value without a record.
  case lock(VersionID?, VersionLock.Change, bypassesGovernance: Bool)
}

/// The reason why a change to a key's version history was refused.
package enum VersionRefusal: UInt8, Error, Hashable, Sendable {
  /// There is no such version.
  case absent = 1
  case locked
  /// The version's position in the history has changed since the sender saw it.
  case outdated
  case keyTooLong
  /// The current value's fields are so large that no version record fits beside them.
  case fieldsTooLarge
}

extension VersioningOptions {
  fileprivate func write(to writer: inout ByteWriter) {
    writer.write(self.writer) { $0.write($1.hash) }
    lock.write(to: &writer)
    writer.write(number: expectedVersion)
    writer.write(updatesMetadataOnly)
    writer.write(flag: addsMarkerIfAbsent, hasMore: sourceMetadata != nil)
    guard let sourceMetadata else { return }
    writer.write(sourceMetadata.storedAtMilliseconds)
    writer.write(sourceMetadata.isNull)
  }

  fileprivate init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    writer = try reader.optional { reader throws(ByteReader.Malformed) in VersionWriter(hash: try reader.integer64()) }
    (lock, expectedVersion) = (try VersionLock(reading: &reader), try reader.versionNumber())
    updatesMetadataOnly = try reader.bool()
    let (flag, hasOriginal) = try reader.flagAndExtensionBit()
    addsMarkerIfAbsent = flag
    if hasOriginal {
      sourceMetadata = SourceMetadata(storedAtMilliseconds: try reader.milliseconds(), isNull: try reader.bool())
    }
  }

  /// Appends the terms to the head of a request to another node.
  package func append(to fields: inout HTTPFields) {
    guard self != VersioningOptions() else { return }
    var writer = ByteWriter()
    write(to: &writer)
    fields.append(Self.nodesField, Hexadecimal.digits(writer.bytes))
  }

  /// Reads the terms from a request's header fields. `nodesField` is honoured only if the request is relayed.
  package init(_ fields: HTTPFields, isRelayed: Bool) throws(HTTPSyntaxError) {
    if isRelayed, let digits = fields[Self.nodesField] {
      var reader = ByteReader(Hexadecimal.bytes(ArraySlice(digits.utf8)) ?? [])
      do throws(ByteReader.Malformed) {
        try self.init(reading: &reader)
        try reader.end()
      } catch { throw .bad("\(Self.nodesField): \(error)") }
      return
    }
    self.init()
    if let text = fields[SourceMetadata.field] { try readOriginal(text) }
    guard let text = fields[Self.expectedField] else { return }
    expectedVersion = VersionID(text.utf8)
    guard expectedVersion != nil else {
      throw .bad("\(Self.expectedField): expected the id of a version, as ?versions lists it")
    }
  }
}

extension VersionChange {
  package func write(to writer: inout ByteWriter) {
    switch self {
    case .write(let terms):
      writer.write(UInt8(1))
      terms.write(to: &writer)
    case .remove(let removal):
      switch removal.place {
      case .old(let replacedAt):
        Self.write(2, removal.number, removal.bypassesGovernance, to: &writer)
        writer.write(replacedAt) { $0.write($1) }
      case .current(let predecessor):
        Self.write(3, removal.number, removal.bypassesGovernance, to: &writer)
        writer.write(number: predecessor)
      }
    case .lock(let number, .retention(let retention), let bypasses):
      Self.write(4, number, bypasses, to: &writer)
      VersionLock(retention).write(to: &writer)
    case .lock(let number, .legalHold(let isOn), let bypasses):
      Self.write(5, number, bypasses, to: &writer)
      writer.write(isOn)
    }
  }

  private static func write(_ kind: UInt8, _ number: VersionID?, _ bypasses: Bool, to writer: inout ByteWriter) {
    writer.write(kind)
    writer.write(number: number)
    writer.write(bypasses)
  }

  package init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    let kind = try reader.byte()
    if kind == 1 {
      self = .write(try VersioningOptions(reading: &reader))
      return
    }
    let (number, bypasses) = (try reader.versionNumber(), try reader.bool())
    switch kind {
    case 2:
      let time = try reader.optional { reader throws(ByteReader.Malformed) in try reader.milliseconds() }
      self = .remove(VersionRemoval(number, .old(replacedAtMilliseconds: time), bypassesGovernance: bypasses))
    case 3:
      self = .remove(
        VersionRemoval(number, .current(predecessor: try reader.versionNumber()), bypassesGovernance: bypasses))
    case 4: self = .lock(number, .retention(try VersionLock(reading: &reader).retention), bypassesGovernance: bypasses)
    case 5: self = .lock(number, .legalHold(try reader.bool()), bypassesGovernance: bypasses)
    default: throw ByteReader.Malformed("the change \(kind) of versions")
    }
  }
}

extension ByteWriter {
  fileprivate mutating func write(number: VersionID?) { write(number) { $0.write($1.ballot) } }
}

extension ByteReader {
  fileprivate mutating func versionNumber() throws(Malformed) -> VersionID? {
    try optional { reader throws(Malformed) in VersionID(try reader.ballot()) }
  }
}
