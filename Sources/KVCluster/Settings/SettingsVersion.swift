import KVCore
import KVHTTP

/// The revision of the shared settings, which determines which of two copies is the later one.
package struct SettingsStamp: Hashable, Comparable, Sendable {
  /// The stamp of a cluster whose settings were never changed.
  package static let none = SettingsStamp(revision: 0, nonce: 0)

  package let revision: UInt64
  /// A random tie-breaker. A revision can be used twice if the record is lost with a disk, and all hosts must still
  /// choose the same copy.
  private let nonce: UInt64

  private init(revision: UInt64, nonce: UInt64) { (self.revision, self.nonce) = (revision, nonce) }

  package func next(nonce: UInt64) -> SettingsStamp { SettingsStamp(revision: revision + 1, nonce: nonce) }

  /// The number of restores. It is the upper half of the revision, so a new era outranks all changes that a restore has
  /// abandoned.
  package var restoreCount: UInt64 { revision >> 32 }

  package func nextAfterRestore(nonce: UInt64) -> SettingsStamp {
    SettingsStamp(revision: (restoreCount + 1) << 32, nonce: nonce)
  }

  package static func < (left: SettingsStamp, right: SettingsStamp) -> Bool {
    (left.revision, left.nonce) < (right.revision, right.nonce)
  }

  func write(to writer: inout ByteWriter) {
    writer.write(revision)
    writer.write(nonce)
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    self.init(revision: try reader.count(), nonce: try reader.integer64())
  }
}

/// One revision of the shared settings. It is the value of their reserved key, and each host keeps a copy.
package struct SettingsVersion: Hashable, Sendable {
  /// The reserved key of the settings. No client can read, list or write it.
  package static let key: Key = {
    guard let key = try? Key(Key.reservedPrefix + "settings".utf8) else { preconditionFailure("it is short") }
    return key
  }()
  package static let writtenBytesMax = 1 << 20
  package static let none = SettingsVersion(SharedSettings(), .none)
  private static let heading = Array("kvnode settings 1\n".utf8)

  package let settings: SharedSettings
  package let stamp: SettingsStamp

  package init(_ settings: SharedSettings, _ stamp: SettingsStamp) { (self.settings, self.stamp) = (settings, stamp) }

  package func hash(into hasher: inout Hasher) { hasher.combine(stamp) }

  /// Returns whether a host should replace its copy `other` with this version. Releases before 0.15.0 dropped a history
  /// that they could not read from their copies, while the record of the same revision still has it.
  package func supersedes(_ other: SettingsVersion) -> Bool {
    other.stamp < stamp || other.stamp == stamp && settings.hasHistory && !other.settings.hasHistory
  }

  /// Returns these settings with their differences from `earlier` added to their history.
  package func recording(since earlier: SettingsVersion, by author: AdministrativeChange.Author, at time: HTTPDate)
    -> SettingsVersion
  {
    var settings = settings
    let origin = SettingsHistory.Origin(author, time: time, revision: stamp.revision)
    settings.recordChanges(since: earlier.settings, origin, bytesMax: Self.writtenBytesMax - Self.none.bytes.count - 64)
    return SettingsVersion(settings, stamp)
  }

  /// Returns the changes that a host with the `earlier` version has not logged yet. The history has only the latest
  /// entries, and none for changes made by earlier releases, so the differences that it does not cover are returned
  /// first.
  package func unloggedChanges(since earlier: SettingsVersion) -> [(
    change: AdministrativeChange, author: AdministrativeChange.Author
  )] {
    let entries = settings.history.entries.filter { $0.origin.revision > earlier.stamp.revision }
    let differences = settings.changes(since: earlier.settings)
    if stamp.revision == earlier.stamp.revision + 1 {
      return differences.map { ($0, entries.last?.origin.author ?? .unknown) }
    }
    let subjects = Set(entries.map(\.change.subject))
    return differences.filter { !subjects.contains($0.subject) }.map { ($0, .unknown) }
      + entries.map { ($0.change, $0.origin.author) }
  }

  package var bytes: [UInt8] {
    var writer = ByteWriter()
    stamp.write(to: &writer)
    settings.write(to: &writer)
    return Self.heading + writer.bytes
  }

  package init(_ bytes: [UInt8]) throws(ByteReader.Malformed) {
    guard bytes.starts(with: Self.heading) else { throw ByteReader.Malformed("a format of a later release") }
    var reader = ByteReader(Array(bytes.dropFirst(Self.heading.count)))
    stamp = try SettingsStamp(reading: &reader)
    settings = try SharedSettings(reading: &reader)
    try reader.end()
  }
}

/// The revision of a host's copy of the settings, and a reading of its clock. Every heartbeat carries one.
package struct SettingsNote: Hashable, Sendable {
  package let stamp: SettingsStamp
  /// The sender's wall-clock time, since 1970.
  package let clockNanoseconds: Int64
  /// The settings themselves, included if the receiver may lack this revision.
  package var version: SettingsVersion?

  package init(stamp: SettingsStamp, clockNanoseconds: Int64) {
    (self.stamp, self.clockNanoseconds) = (stamp, min(max(clockNanoseconds, 0), 1 << 62))
  }

  func write(to writer: inout ByteWriter) {
    stamp.write(to: &writer)
    writer.write(clockNanoseconds)
    writer.write(version) { $0.write($1.bytes) }
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    self.init(stamp: try SettingsStamp(reading: &reader), clockNanoseconds: try reader.signed64())
    version = try reader.optional { reader throws(ByteReader.Malformed) in
      try SettingsVersion(try reader.bytes(max: SettingsVersion.writtenBytesMax))
    }
  }
}

/// The time at which each access key was last used, in seconds since 1970. Access keys are identified by their hashes,
/// so a new one with the same name starts as unused.
package struct TokenUses: Hashable, Sendable {
  private var lastUseSeconds: [UInt64: UInt32] = [:]

  package init() {}

  package subscript(token: Token) -> Int? { lastUseSeconds[Self.digestPrefix(token)].map(Int.init) }

  package mutating func note(_ token: Token, atSeconds now: Int) {
    lastUseSeconds[Self.digestPrefix(token)] = UInt32(clamping: now)
  }

  /// Keeps the later of the two times for each access key.
  package mutating func merge(_ other: TokenUses) { lastUseSeconds.merge(other.lastUseSeconds, uniquingKeysWith: max) }

  /// Forgets all access keys that are not in `tokens`.
  package mutating func retainOnly(_ tokens: TokenList) {
    let names = Set(tokens.tokens.map(Self.digestPrefix))
    lastUseSeconds = lastUseSeconds.filter { names.contains($0.key) }
  }

  private static func digestPrefix(_ token: Token) -> UInt64 {
    token.digest.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
  }

  package func write(to writer: inout ByteWriter) {
    writer.write(lastUseSeconds.sorted { $0.key < $1.key }) { writer, use in
      writer.write(use.key)
      writer.write(use.value)
    }
  }

  package init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    // The limit covers the access keys of both the tokens file and the cluster.
    let uses = try reader.list(max: 2 * TokenList.countMax) { reader throws(ByteReader.Malformed) in
      (try reader.integer64(), try reader.integer32())
    }
    lastUseSeconds = Dictionary(uses, uniquingKeysWith: max)
  }
}
