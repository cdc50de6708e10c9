import KVHTTP

/// The progress of a second site for one prefix. The follower sends the report, and the cluster stores it as a value,
/// so that it survives the follower's host and is rolled back by a restore.
package struct FollowerReport: Equatable, Sendable {
  package static let bytesMax = 4096
  private static let failureCharactersMax = 300

  /// The `sinceMilliseconds` of the `Following` rule that this report belongs to.
  package let sinceMilliseconds: Int64
  /// Everything that the source acknowledged before this time has been copied; nil until a pass has succeeded. A
  /// follower sends each time only once, and the cluster keeps the latest, because a follower that keeps running across
  /// a restore must not repeat a time from before the restore.
  package var completeUpToMilliseconds: Int64?
  /// When the cluster received the report.
  package var receivedMilliseconds: Int64 = 0
  /// Whether the removal of old versions is paused because of a mass deletion at the source.
  package var isVersionRemovalPaused = false
  /// The reason why the last pass failed, sanitized for a terminal.
  package private(set) var failure: String?

  package init(sinceMilliseconds: Int64) { self.sinceMilliseconds = sinceMilliseconds }

  package mutating func setFailure(_ text: String?) {
    let limit = Self.failureCharactersMax
    failure = text.map { PrintableText.shortened(PrintableText.sanitize($0.utf8.prefix(Self.bytesMax)), to: limit) }
      .map { String(decoding: $0.utf8.prefix(4 * limit), as: UTF8.self) }
  }

  /// Returns the reserved key that stores the report for a rule's prefix. Clients cannot read, list or write that key.
  package static func key(of prefix: [UInt8], digest: ([UInt8]) -> [UInt8]) -> Key {
    guard let key = try? Key(keyPrefix + Hexadecimal.digits(digest(prefix)).utf8) else {
      preconditionFailure("it is short")
    }
    return key
  }

  package static let keyPrefix = Key.reservedPrefix + Array("follower/".utf8)

  package var bytes: [UInt8] {
    var writer = ByteWriter()
    writer.write(UInt8(1))
    for time in [sinceMilliseconds, receivedMilliseconds] { writer.write(time) }
    writer.write(completeUpToMilliseconds) { $0.write($1) }
    writer.write(isVersionRemovalPaused)
    writer.write(failure) { $0.write($1) }
    return writer.bytes
  }

  package init(_ bytes: [UInt8]) throws(ByteReader.Malformed) {
    var reader = ByteReader(bytes)
    guard try reader.byte() == 1 else { throw ByteReader.Malformed("a report of a later release") }
    (sinceMilliseconds, receivedMilliseconds) = (try reader.milliseconds(), try reader.milliseconds())
    completeUpToMilliseconds = try reader.optional { reader throws(ByteReader.Malformed) in try reader.milliseconds() }
    isVersionRemovalPaused = try reader.bool()
    let text = try reader.optional { reader throws(ByteReader.Malformed) in try reader.text(max: Self.bytesMax) }
    failure = text.map { PrintableText.sanitize($0.utf8) }
    try reader.end()
  }

  /// Adds the report's fields to the JSON object of its rule.
  package func add(to object: inout JSONObject) {
    if let time = completeUpToMilliseconds { object.add("complete_up_to", HTTPDate.timestamp(milliseconds: time)) }
    if let failure { object.add("failure", failure) }
    if isVersionRemovalPaused { object.add("holding", 1) }
  }

  /// `complete up to 2026-01-31T12:00:00Z`.
  package static func text(ofComplete milliseconds: Int64?) -> String {
    milliseconds.map { "complete up to \(HTTPDate(millisecondsSince1970: $0).timestamp)" } ?? "not complete yet"
  }
}
