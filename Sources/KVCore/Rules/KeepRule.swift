import KVHTTP

/// The rule that keeps replaced and deleted values as old versions for a fixed time.
struct KeepRule {
  /// The time for which an old version is kept; 1 to `Expiry.secondsMax`.
  let seconds: Int
}

extension PrefixRule {
  /// The time for which the rule keeps a value that is replaced now; nil if it keeps none.
  package var keepSeconds: Int? {
    switch effect {
    case .keep(let seconds): seconds
    case .temporaryKeep(let rule) where rule.closedAtMilliseconds == nil: rule.seconds
    default: nil
    }
  }
}

extension KeepRule: SingleFormRule {
  static let code: UInt8 = 4

  var effect: PrefixRule.Effect { .keep(seconds: seconds) }

  func write(to writer: inout ByteWriter) { writer.write(number: seconds) }

  init(reading reader: inout ByteReader, code: UInt8) throws(ByteReader.Malformed) {
    guard let seconds = try reader.number(in: 1...Expiry.secondsMax) else { throw ByteReader.Malformed("no time span") }
    self.init(seconds: seconds)
  }

  var text: String { "keeps replaced and deleted values for \(Quantity.span(seconds: seconds))" }

  func addFields(to object: inout JSONObject) { object.add("seconds", seconds) }
}

extension KeepRule: SettableRule {
  static let usage = "keep=SPAN"

  init?(parameter name: String, value: String) throws(SettingError) {
    guard name == "keep" else { return nil }
    self.init(seconds: try Expiry.seconds(in: value))
  }

  var parameter: (name: String, value: String?) { ("keep", "\(seconds)") }
}
