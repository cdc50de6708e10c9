import KVHTTP

/// The rule that deletes values, old versions or unfinished uploads at a given age or time: a lifecycle rule of S3.
package struct Expiry: Equatable, Sendable {
  /// The longest time span: about 100 years.
  package static let secondsMax = 36_500 * 86_400

  /// When a value expires.
  package enum Moment: Equatable, Sendable {
    /// This many seconds after the value was stored; 1 to `secondsMax`.
    case after(seconds: Int)
    /// At a fixed time, regardless of when the value was stored.
    case at(HTTPDate)
  }

  /// An S3 tag that a value must have in order to expire.
  package struct Tag: Equatable, Sendable {
    package let name: String
    package let value: String

    package init(name: String, value: String) { (self.name, self.value) = (name, value) }

    /// Compares bytes, because `String` treats canonically equivalent texts as equal.
    package static func == (one: Tag, other: Tag) -> Bool {
      one.name.utf8.elementsEqual(other.name.utf8) && one.value.utf8.elementsEqual(other.value.utf8)
    }
  }

  /// When current values expire; nil if the rule only applies to uploads or old versions.
  package var moment: Moment?
  /// The age at which an unfinished upload is aborted.
  package var uploadSeconds: Int?
  /// The time from the replacement of a version to its removal. The newest `newerVersionCount` old versions are kept.
  package var oldVersionSeconds: Int?
  package var newerVersionCount: Int?
  /// Whether a delete marker without old versions is removed; nil if S3's document does not specify that.
  /// A rule with a `moment` always removes such markers.
  package var removesLoneMarkers: Bool?
  /// A rule that is not enabled does nothing.
  package var isEnabled = true
  /// Only values with all of these tags expire.
  package var tags: [Tag] = []
  /// Only values with more, or fewer, bytes expire.
  package var largerThanBytes: Int?
  package var smallerThanBytes: Int?
  /// Whether S3's document had the prefix outside of a `Filter`, or an empty `Filter`. The form is preserved
  /// because tools compare the document that they read with the one that they wrote.
  package var hasBarePrefix = false

  package init(_ moment: Moment?) { self.moment = moment }

  /// Whether only some of the values with the prefix expire.
  package var isFiltered: Bool { !tags.isEmpty || largerThanBytes != nil || smallerThanBytes != nil }

  /// Whether the rule has settings for old versions or delete markers.
  package var isAboutVersions: Bool {
    oldVersionSeconds != nil || newerVersionCount != nil || removesLoneMarkers != nil
  }

  /// Returns whether the rule applies to values of the given size.
  package func appliesToSize(byteCount: Int) -> Bool {
    byteCount > largerThanBytes ?? -1 && byteCount < smallerThanBytes ?? .max
  }

  /// Returns when a value with the required tags expires, or nil if this rule never deletes the value.
  package func expirationDate(ofBytes byteCount: Int, storedAt: HTTPDate) -> HTTPDate? {
    guard isEnabled, let moment, appliesToSize(byteCount: byteCount) else { return nil }
    return switch moment {
    case .after(let seconds): HTTPDate(secondsSince1970: storedAt.secondsSince1970 + seconds)
    case .at(let date): date
    }
  }
}

extension PrefixRule {
  package var expiry: Expiry? { if case .expiry(let expiry) = effect { expiry } else { nil } }
}

extension Expiry: RuleDefinition {
  private static let plainCode: UInt8 = 1
  private static let versionsCode: UInt8 = 6
  static let codes = [plainCode, versionsCode]

  var code: UInt8 { isAboutVersions ? Self.versionsCode : Self.plainCode }
  var effect: PrefixRule.Effect { .expiry(self) }

  func write(to writer: inout ByteWriter) {
    var (seconds, date) = (Int?.none, Int?.none)
    if case .after(let span) = moment { seconds = span }
    if case .at(let time) = moment { date = time.secondsSince1970 }
    for number in [seconds, date, uploadSeconds, largerThanBytes, smallerThanBytes] { writer.write(number: number) }
    writer.write(tags) { writer, tag in
      writer.write(tag.name)
      writer.write(tag.value)
    }
    writer.write(isEnabled)
    writer.write(hasBarePrefix)
    guard isAboutVersions else { return }
    for number in [oldVersionSeconds, newerVersionCount] { writer.write(number: number) }
    writer.write(removesLoneMarkers) { $0.write($1) }
  }

  init(reading reader: inout ByteReader, code: UInt8) throws(ByteReader.Malformed) {
    let (seconds, date) = (try reader.number(in: 1...Self.secondsMax), try reader.number(in: -(1 << 40)...(1 << 40)))
    guard seconds == nil || date == nil else { throw ByteReader.Malformed("an expiry with a time span and a date") }
    self.init(seconds.map(Moment.after) ?? date.map { .at(HTTPDate(secondsSince1970: $0)) })
    uploadSeconds = try reader.number(in: 1...Self.secondsMax)
    (largerThanBytes, smallerThanBytes) = (try reader.number(in: 0...Int.max), try reader.number(in: 0...Int.max))
    tags = try reader.list(max: ByteReader.wordsMax) { reader throws(ByteReader.Malformed) in
      Tag(name: try reader.word(), value: try reader.word())
    }
    (isEnabled, hasBarePrefix) = (try reader.bool(), try reader.bool())
    guard code == Self.versionsCode else { return }
    oldVersionSeconds = try reader.number(in: 1...Self.secondsMax)
    newerVersionCount = try reader.number(in: 0...Int.max)
    removesLoneMarkers = try reader.optional { reader throws(ByteReader.Malformed) in try reader.bool() }
  }

  var text: String {
    var conditions = tags.map { "tagged \($0.name)=\($0.value)" }
    if let largerThanBytes { conditions.append("larger than \(Quantity.exactBytes(largerThanBytes))") }
    if let smallerThanBytes { conditions.append("smaller than \(Quantity.exactBytes(smallerThanBytes))") }
    let condition = conditions.isEmpty ? "" : " if \(conditions.listed)"
    var parts: [String] = []
    if case .after(let seconds) = moment {
      parts.append("expires after \(Quantity.span(seconds: seconds))\(condition)")
    }
    if case .at(let date) = moment { parts.append("expires at \(date.timestamp)\(condition)") }
    if let oldVersionSeconds {
      let exception = newerVersionCount.map { ", except the newest \($0)" } ?? ""
      parts.append("old versions expire after \(Quantity.span(seconds: oldVersionSeconds))\(condition)\(exception)")
    }
    if removesLoneMarkers == true { parts.append("delete markers without versions are removed") }
    if let uploadSeconds { parts.append("uploads are aborted after \(Quantity.span(seconds: uploadSeconds))") }
    return (isEnabled ? "" : "disabled: ") + (parts.isEmpty ? "expires nothing" : parts.joined(separator: "; "))
  }

  func addFields(to object: inout JSONObject) {
    if case .after(let seconds) = moment { object.add("seconds", seconds) }
    if isEnabled, let oldVersionSeconds { object.add("old_version_seconds", oldVersionSeconds) }
  }
}

extension Expiry: SettableRule {
  static let usage = "expire=SPAN"

  init?(parameter name: String, value: String) throws(SettingError) {
    guard name == "expire" else { return nil }
    try self.init(parsingSpan: value)
  }

  var parameter: (name: String, value: String?) {
    guard case .after(let seconds) = moment else { preconditionFailure("only S3 sets dates") }
    return ("expire", "\(seconds)")
  }

  /// Parses the age at which values expire.
  package init(parsingSpan text: String) throws(SettingError) { self.init(.after(seconds: try Self.seconds(in: text))) }

  /// Parses the time span of a rule, which must be a whole number of seconds.
  package static func seconds(in text: String) throws(SettingError) -> Int {
    // `1 000d` would be the sum of a second and no days.
    let words = text.split(whereSeparator: \.isWhitespace)
    guard !zip(words, words.dropFirst()).contains(where: { $0.last?.isNumber == true && $1.first?.isNumber == true })
    else {
      throw SettingError(expected: "a time span without a blank between digits, such as 1000d")
    }
    let (seconds, rest) = try TimeSpan(parsing: text).duration.components
    guard rest == 0, (1...Self.secondsMax).contains(Int(seconds)) else {
      throw SettingError(
        expected: "a time span of whole seconds, from 1s to \(Quantity.span(seconds: Self.secondsMax))")
    }
    return Int(seconds)
  }
}
