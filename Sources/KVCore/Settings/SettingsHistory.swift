import KVHTTP

/// The most recent changes to access keys and rules, and the creator of each access key. The history is stored in the
/// same record as the settings, so no change is stored without its entry.
package struct SettingsHistory: Equatable, Sendable {
  /// The author and time of a change.
  package struct Origin: Equatable, Sendable {
    package let author: AdministrativeChange.Author
    package let time: HTTPDate
    /// The revision of the settings that the change produced.
    package let revision: UInt64

    package init(_ author: AdministrativeChange.Author, time: HTTPDate, revision: UInt64) {
      (self.author, self.time, self.revision) = (author, time, revision)
    }
  }

  /// One change, with its author and time.
  package struct Entry: Equatable, Sendable {
    package let change: AdministrativeChange
    package let origin: Origin
  }

  package static let entriesMax = 256
  static let entriesBytesMax = 64 << 10
  /// The length at which the states in a new entry are cut, so that one entry does not displace many others.
  private static let stateBytesMax = 1000
  /// The longest text that is written.
  private static let textBytesMax = 16 << 10

  /// The changes, oldest first.
  package private(set) var entries: [Entry] = []
  /// The creator of each access key, indexed by a prefix of the key's hash. Names cannot be the index, because a
  /// name may have been reused without an entry in the history.
  private var creators: [[UInt8]: Origin] = [:]

  package init() {}

  package func origin(of token: Token) -> Origin? { creators[Self.shortDigest(token)] }

  /// Adds the changes between two states.
  mutating func record(from earlier: SharedSettings, to settings: SharedSettings, _ origin: Origin) {
    let origin = origin.storable
    let known = Set(earlier.tokens.tokens.map(Self.shortDigest))
    let kept = settings.tokens.tokens.map(Self.shortDigest).compactMap { mark in
      (known.contains(mark) ? creators[mark] : origin).map { (mark, $0) }
    }
    creators = Dictionary(kept) { first, _ in first }
    entries += settings.changes(since: earlier).suffix(Self.entriesMax).map {
      Entry(
        change: AdministrativeChange($0.subject, before: Self.truncated($0.before), after: Self.truncated($0.after)),
        origin: origin
      )
    }
    entries = entries.suffix(Self.entriesMax)
    trim(toBytes: Self.entriesBytesMax)
  }

  /// Drops the oldest entries until the rest fit in `byteCount`.
  mutating func trim(toBytes byteCount: Int) {
    var room = byteCount
    let fitting = entries.reversed().prefix { entry in
      var writer = ByteWriter()
      entry.write(to: &writer)
      room -= writer.bytes.count
      return room >= 0
    }
    entries = fitting.reversed()
  }

  private static func shortDigest(_ token: Token) -> [UInt8] { Array(token.digest.prefix(8)) }

  private static func truncated(_ text: String) -> String {
    PrintableText.truncated(text, bytesMax: stateBytesMax)
  }

  /// Sanitizes a text, because it is written to the log, and cuts it to the length that every release reads.
  fileprivate static func storableLine(_ bytes: some Collection<UInt8>) -> String {
    let text = PrintableText.sanitize(bytes)
    return text.utf8.count > textBytesMax ? truncated(text) : text
  }

  var bytes: [UInt8] {
    var writer = ByteWriter()
    writer.write(entries) { $1.write(to: &$0) }
    writer.write(creators.sorted { $0.key.lexicographicallyPrecedes($1.key) }) { writer, maker in
      writer.write(maker.key)
      maker.value.write(to: &writer)
    }
    return writer.bytes
  }

  init(_ bytes: [UInt8]) throws(ByteReader.Malformed) {
    var reader = ByteReader(bytes)
    entries = try reader.list(max: Self.entriesMax) { reader throws(ByteReader.Malformed) in
      let change = AdministrativeChange(try reader.line(), before: try reader.line(), after: try reader.line())
      return Entry(change: change, origin: try Origin(reading: &reader))
    }
    let makers = try reader.list(max: TokenList.countMax) { reader throws(ByteReader.Malformed) in
      (try reader.bytes(max: 8), try Origin(reading: &reader))
    }
    self.creators = Dictionary(makers) { first, _ in first }
    try reader.end()
  }
}

extension SettingsHistory.Entry {
  /// The entry as it appears in the response to `GET /?changes`.
  package var json: JSONObject {
    var object = JSONObject()
    object.add("time", origin.time.timestamp)
    let author = origin.author
    for (name, text) in [("token", author.tokenName), ("client", author.address), ("host", author.host)]
    where !text.isEmpty {
      object.add(name, text)
    }
    for (name, text) in [("what", change.subject), ("before", change.before), ("after", change.after)] {
      object.add(name, text)
    }
    return object
  }

  fileprivate func write(to writer: inout ByteWriter) {
    for text in [change.subject, change.before, change.after] { writer.write(text) }
    origin.write(to: &writer)
  }
}

extension SettingsHistory.Origin {
  /// The origin as it reads back after it has been stored.
  fileprivate var storable: Self {
    let line = { (text: String) in SettingsHistory.storableLine(text.utf8) }
    let author = AdministrativeChange.Author(
      tokenName: line(author.tokenName), address: line(author.address), host: line(author.host))
    return Self(author, time: time, revision: revision)
  }

  fileprivate func write(to writer: inout ByteWriter) {
    for text in [author.tokenName, author.address, author.host] { writer.write(text) }
    writer.write(Int64(time.secondsSince1970))
    writer.write(revision)
  }

  fileprivate init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    let author = AdministrativeChange.Author(
      tokenName: try reader.line(), address: try reader.line(), host: try reader.line())
    let seconds = min(max(try reader.signed64(), 0), HTTPDate.millisecondsMax / 1000)
    self.init(author, time: HTTPDate(secondsSince1970: Int(seconds)), revision: try reader.integer64())
  }
}

extension ByteReader {
  /// Reads a text of any length, because releases before 0.15.0 limited only its number of characters.
  fileprivate mutating func line() throws(Malformed) -> String { SettingsHistory.storableLine(try bytes(max: .max)) }
}

extension SharedSettings {
  /// The response to `GET /?changes`.
  package var historyDocument: JSONObject {
    var object = JSONObject()
    object.add("changes", history.entries.reversed().map(\.json))
    if !unreadableHistories.isEmpty { object.add("unreadable", unreadableHistories.map(Hexadecimal.digits)) }
    return object
  }

  /// Whether there is any history, readable or not.
  package var hasHistory: Bool { history != SettingsHistory() || !unreadableHistories.isEmpty }
}

/// Divides the record's capacity among access keys, rules and the history.
extension SharedSettings {
  /// Rules leave a quarter of the record for access keys. The lower limit applies to an access key that manages only
  /// some prefixes, and leaves space for other rules.
  private static let rulesBytesMax = (all: 640 << 10, confined: 512 << 10)
  private static let confinedRulesMax = 3072

  /// Throws if the rules have grown and now exceed their share of the record. Removals always succeed.
  package func checkCapacity(after earlier: SharedSettings, isConfined: Bool, _ subject: String) throws(Failure) {
    let countMax = isConfined ? Self.confinedRulesMax : Self.rulesMax
    let bytesMax = isConfined ? Self.rulesBytesMax.confined : Self.rulesBytesMax.all
    guard rules.count > max(countMax, earlier.rules.count) || rulesByteCount > max(bytesMax, earlier.rulesByteCount)
    else {
      return
    }
    let limit = "\(countMax) rules of \(Quantity.bytes(bytesMax)) in all"
    let whose = isConfined ? "an access key that manages only some prefixes may fill the cluster with" : "a cluster has"
    throw Failure(.badRequest, "\(subject): \(whose) at most \(limit); remove some first")
  }

  /// Records the differences from `earlier` in the history. Old entries are dropped if the whole record would exceed
  /// `bytesMax`.
  package mutating func recordChanges(since earlier: SharedSettings, _ origin: SettingsHistory.Origin, bytesMax: Int) {
    var history = history
    history.record(from: earlier, to: self, origin)
    self.history = history
    self.history.trim(toBytes: 0)
    var writer = ByteWriter()
    write(to: &writer)
    history.trim(toBytes: bytesMax - writer.bytes.count)
    self.history = history
  }
}
