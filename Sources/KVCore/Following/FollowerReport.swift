import KVHTTP

/// The progress of a second site for one prefix. The follower sends the report, and the cluster stores it as a value,
/// so that it survives the follower's host and is rolled back by a restore.
package struct FollowerReport: Equatable, Sendable {
  package static let bytesMax = 6144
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
  /// Nil until the follower's first pass has ended, and in a stored report of format 1.
  package var details: FollowerDetails?

  package init(sinceMilliseconds: Int64) { self.sinceMilliseconds = sinceMilliseconds }

  package mutating func setFailure(_ text: String?) {
    let limit = Self.failureCharactersMax
    failure = text.map { PrintableText.shortened(PrintableText.sanitize($0.utf8.prefix(Self.bytesMax)), to: limit) }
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
    writer.write(UInt8(details == nil ? 1 : 2))
    for time in [sinceMilliseconds, receivedMilliseconds] { writer.write(time) }
    writer.write(completeUpToMilliseconds) { $0.write($1) }
    writer.write(isVersionRemovalPaused)
    writer.write(failure) { $0.write($1) }
    details?.write(to: &writer)
    return writer.bytes
  }

  package init(_ bytes: [UInt8]) throws(ByteReader.Malformed) {
    var reader = ByteReader(bytes)
    let format = try reader.byte()
    guard format == 1 || format == 2 else { throw ByteReader.Malformed("a report of a later release") }
    (sinceMilliseconds, receivedMilliseconds) = (try reader.milliseconds(), try reader.milliseconds())
    completeUpToMilliseconds = try reader.optional { reader throws(ByteReader.Malformed) in try reader.milliseconds() }
    isVersionRemovalPaused = try reader.bool()
    let text = try reader.optional { reader throws(ByteReader.Malformed) in try reader.text(max: Self.bytesMax) }
    failure = text.map { PrintableText.sanitize($0.utf8) }
    if format == 2 { details = try FollowerDetails(reading: &reader) }
    try reader.end()
  }

  /// Adds the report's fields to the JSON object of its rule.
  package func add(to object: inout JSONObject) {
    if let time = completeUpToMilliseconds { object.add("complete_up_to", HTTPDate.timestamp(milliseconds: time)) }
    if let failure { object.add("failure", failure) }
    if isVersionRemovalPaused { object.add("holding", 1) }
    details?.add(to: &object)
  }

  /// Returns a text such as `complete up to 2026-01-31T12:00:00Z, except for 2 keys`.
  package static func text(ofComplete milliseconds: Int64?, skippedKeyCount: Int = 0) -> String {
    guard let milliseconds else { return "not complete yet" }
    let exception = skippedKeyCount > 0 ? ", except for \(Counted(skippedKeyCount, "key"))" : ""
    return "complete up to \(HTTPDate(millisecondsSince1970: milliseconds).timestamp)\(exception)"
  }
}
