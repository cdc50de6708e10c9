import KVHTTP

/// How far a second site is with one prefix. Its follower reports it, and the cluster keeps it as a value: so it outlasts the follower's
/// host, and goes back with a restore.
package struct FollowerReport: Equatable, Sendable {
  package static let bytesMax = 4096
  private static let failureCharactersMax = 300

  /// That of its rule.
  package let sinceMilliseconds: Int64
  /// All that the source had acknowledged before this time is here; nil until a pass has succeeded. A follower states each time
  /// only once, and the cluster keeps the last: a follower that outlives a restore must not repeat what held before it.
  package var completeMilliseconds: Int64?
  /// When the cluster got it.
  package var receivedMilliseconds: Int64 = 0
  /// Whether the source has deleted so much that no old version is removed.
  package var isHolding = false
  /// Why the last pass has failed, safe for a terminal.
  package private(set) var failure: String?

  package init(sinceMilliseconds: Int64) { self.sinceMilliseconds = sinceMilliseconds }

  package mutating func setFailure(_ text: String?) {
    let limit = Self.failureCharactersMax
    failure = text.map { PrintableText.shortened(PrintableText.sanitize($0.utf8.prefix(Self.bytesMax)), to: limit) }
      .map { String(decoding: $0.utf8.prefix(4 * limit), as: UTF8.self) }
  }

  /// The one that counts for a prefix of the rules. No client can read, list or write it.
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
    writer.write(completeMilliseconds) { $0.write($1) }
    writer.write(isHolding)
    writer.write(failure) { $0.write($1) }
    return writer.bytes
  }

  package init(_ bytes: [UInt8]) throws(ByteReader.Malformed) {
    var reader = ByteReader(bytes)
    guard try reader.byte() == 1 else { throw ByteReader.Malformed("a report of a later release") }
    (sinceMilliseconds, receivedMilliseconds) = (try reader.milliseconds(), try reader.milliseconds())
    completeMilliseconds = try reader.optional { reader throws(ByteReader.Malformed) in try reader.milliseconds() }
    isHolding = try reader.bool()
    let text = try reader.optional { reader throws(ByteReader.Malformed) in try reader.text(max: Self.bytesMax) }
    failure = text.map { PrintableText.sanitize($0.utf8) }
    try reader.end()
  }

  /// Adds its members to those of its rule.
  package func add(to object: inout JSONObject) {
    if let time = completeMilliseconds { object.add("complete_up_to", HTTPDate.timestamp(milliseconds: time)) }
    if let failure { object.add("failure", failure) }
    if isHolding { object.add("holding", 1) }
  }

  /// `complete up to 2026-01-31T12:00:00Z`.
  package static func text(ofComplete milliseconds: Int64?) -> String {
    milliseconds.map { "complete up to \(HTTPDate(millisecondsSince1970: $0).timestamp)" } ?? "not complete yet"
  }
}
