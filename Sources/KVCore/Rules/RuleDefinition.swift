import KVHTTP

/// Defines how one kind of rule is stored and shown.
///
/// Each kind has one conforming type, in a file of its own, and is registered in `PrefixRule.Effect` and
/// `PrefixRule.Kind`. docs/internals/formats.md specifies the stored forms.
protocol RuleDefinition {
  /// The bytes that identify this kind's stored forms. No two kinds share a code, and a released code is never reused.
  static var codes: [UInt8] { get }

  /// Reads the stored form that follows `code`, which is one of `codes`.
  init(reading reader: inout ByteReader, code: UInt8) throws(ByteReader.Malformed)

  /// The code of the shortest stored form that can represent this rule.
  var code: UInt8 { get }

  /// Writes the stored form that follows `code`.
  func write(to writer: inout ByteWriter)

  var effect: PrefixRule.Effect { get }

  /// Describes the rule for people. The caller escapes unprintable characters.
  var text: String { get }

  /// The description in JSON responses and in the stored history. It differs from `text` only if a kind was renamed
  /// after its release.
  var recordedText: String { get }

  /// Adds this kind's fields to the rule's entry in the response to `GET /?rules`.
  func addFields(to object: inout JSONObject)
}

extension RuleDefinition {
  var recordedText: String { text }
}

/// A kind of rule that has only one stored form.
protocol SingleFormRule: RuleDefinition {
  /// The byte that identifies the stored form.
  static var code: UInt8 { get }
}

extension SingleFormRule {
  static var codes: [UInt8] { [code] }
  var code: UInt8 { Self.code }
}

/// A kind of rule that clients set with `PUT /?rules` and remove with `DELETE /?rules`. Only S3 sets the other kinds.
protocol SettableRule: RuleDefinition {
  /// The query parameter as error messages show it, such as `keep=SPAN`.
  static var usage: String { get }

  /// Parses a query parameter. Returns nil if the parameter does not belong to this kind.
  init?(parameter name: String, value: String) throws(SettingError)

  /// The query parameter that sets this rule, before percent-encoding.
  var parameter: (name: String, value: String?) { get }
}

extension ByteWriter {
  /// Writes an optional number of a rule.
  mutating func write(number: Int?) { write(number) { $0.write(Int64($1)) } }
}

extension ByteReader {
  /// The maximum number of elements in a list within a rule.
  static let wordsMax = 1024

  /// Reads a short text of a rule, such as its name or a tag.
  mutating func word() throws(Malformed) -> String { try text(max: 4096) }

  mutating func words() throws(Malformed) -> [String] {
    try list(max: Self.wordsMax) { reader throws(Malformed) in try reader.word() }
  }

  /// Reads an optional number of a rule, and throws if the number is outside `range`.
  mutating func number(in range: ClosedRange<Int>) throws(Malformed) -> Int? {
    try optional { reader throws(Malformed) in
      let number = Int(try reader.signed64())
      guard range.contains(number) else { throw Malformed("the number \(number)") }
      return number
    }
  }
}
