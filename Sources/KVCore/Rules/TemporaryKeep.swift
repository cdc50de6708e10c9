import KVHTTP

/// A keep rule that lasts only as long as its prefix follows another store.
///
/// While the rule is open, it acts like a `KeepRule`. The end of following closes it. It then keeps the versions that
/// it already holds for the rest of their time, and no others.
package struct TemporaryKeep: Equatable, Sendable {
  /// The time for which an old version is kept; 1 to `Expiry.secondsMax`.
  package let seconds: Int
  /// When the rule was closed, in milliseconds since 1970; nil while it is open.
  package var closedAtMilliseconds: Int64?

  package init(seconds: Int, closedAtMilliseconds: Int64? = nil) {
    (self.seconds, self.closedAtMilliseconds) = (seconds, closedAtMilliseconds)
  }

  /// Returns whether the rule holds a version that was replaced at the given time. The host that replaced the version
  /// may have a clock that is ahead of the one that closed the rule.
  package func holdsVersion(replacedAtMilliseconds time: Int64) -> Bool {
    closedAtMilliseconds.map { time <= $0 + VersionRecord.clockSkewMillisecondsMax } ?? true
  }

  /// Returns whether the rule is closed and the time of all its versions has passed.
  package func hasEnded(at now: HTTPDate) -> Bool {
    !holdsVersion(replacedAtMilliseconds: now.millisecondsSince1970 - Int64(seconds) * 1000)
  }
}

extension PrefixRule {
  package var temporaryKeep: TemporaryKeep? { if case .temporaryKeep(let rule) = effect { rule } else { nil } }

  /// Whether the rule keeps old versions for a time, even if it takes no new ones.
  package var holdsOldVersions: Bool { kind == .keep || kind == .temporaryKeep }
}

extension SharedSettings {
  /// Closes the temporary keep rules whose prefixes no longer follow another store.
  package mutating func closeTemporaryKeeps(atMilliseconds now: Int64) {
    let followed = FollowedPrefixes(rules)
    for rule in rules where !followed.contains(rule.prefix) {
      guard let open = rule.temporaryKeep, open.closedAtMilliseconds == nil else { continue }
      set(.temporaryKeep(TemporaryKeep(seconds: open.seconds, closedAtMilliseconds: now)), for: rule.prefix)
    }
  }
}

extension TemporaryKeep: SingleFormRule {
  static let code: UInt8 = 12

  var effect: PrefixRule.Effect { .temporaryKeep(self) }

  func write(to writer: inout ByteWriter) {
    KeepRule(seconds: seconds).write(to: &writer)
    writer.write(closedAtMilliseconds) { $0.write($1) }
  }

  init(reading reader: inout ByteReader, code: UInt8) throws(ByteReader.Malformed) {
    seconds = try KeepRule(reading: &reader, code: KeepRule.code).seconds
    closedAtMilliseconds = try reader.optional { reader throws(ByteReader.Malformed) in try reader.milliseconds() }
  }

  var text: String {
    guard let closedAtMilliseconds else { return "\(KeepRule(seconds: seconds).text), until following ends" }
    let time = HTTPDate(millisecondsSince1970: closedAtMilliseconds).timestamp
    return "keeps what was replaced or deleted before \(time) for \(Quantity.span(seconds: seconds)), and nothing new"
  }

  func addFields(to object: inout JSONObject) {
    object.add("seconds", seconds)
    if let closedAtMilliseconds { object.add("closed", HTTPDate.timestamp(milliseconds: closedAtMilliseconds)) }
  }
}

extension TemporaryKeep: SettableRule {
  static let usage = "temporary-keep=SPAN"

  init?(parameter name: String, value: String) throws(SettingError) {
    guard name == "temporary-keep" else { return nil }
    self.init(seconds: try Expiry.seconds(in: value))
  }

  var parameter: (name: String, value: String?) { ("temporary-keep", "\(seconds)") }
}
