import KVHTTP

/// The rule that refuses writes once the keys with a prefix use a given number of bytes.
///
/// Query parameters, JSON responses and the stored history call a quota `size`, which was its name when it was
/// released.
package struct QuotaRule {
  /// The quota, within `PrefixQuota.byteCounts`.
  let bytes: Int
}

extension PrefixRule {
  package var quota: PrefixQuota? {
    if case .quota(let bytes) = effect { PrefixQuota(prefix: prefix, bytes: bytes) } else { nil }
  }
}

extension QuotaRule: SingleFormRule {
  static let code: UInt8 = 11

  var effect: PrefixRule.Effect { .quota(bytes: bytes) }

  func write(to writer: inout ByteWriter) { writer.write(number: bytes) }

  init(reading reader: inout ByteReader, code: UInt8) throws(ByteReader.Malformed) {
    guard let bytes = try reader.number(in: PrefixQuota.byteCounts) else { throw ByteReader.Malformed("no quota") }
    self.init(bytes: bytes)
  }

  var text: String { "quota \(Quantity.bytes(bytes))" }
  var recordedText: String { "size \(Quantity.bytes(bytes))" }

  func addFields(to object: inout JSONObject) { object.add("bytes", bytes) }
}

extension QuotaRule: SettableRule {
  static let usage = "size=BYTES"

  init?(parameter name: String, value: String) throws(SettingError) {
    guard name == "size" else { return nil }
    self.init(bytes: try Self.bytes(in: value))
  }

  var parameter: (name: String, value: String?) { ("size", "\(bytes)") }

  /// Parses a quota such as `500G`.
  package static func bytes(in text: String) throws(SettingError) -> Int {
    let bytes = try ByteSize(parsing: text).bytes
    guard PrefixQuota.byteCounts.contains(bytes) else {
      throw SettingError(expected: "a quota from 4K to 1048576T, such as 500G; for no quota, remove the rule")
    }
    return bytes
  }
}

/// How a list of rules shows the usage of a quota.
extension QuotaUsage {
  /// The words that follow the rule's text, such as `, 612 GiB used`.
  package var ruleTextSuffix: String { ", \(usedText) used" }

  func addFields(to object: inout JSONObject) {
    object.add("used", usedBytes)
    if !isComplete { object.add("incomplete", 1) }
  }
}
