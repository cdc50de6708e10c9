import KVHTTP

/// The stored form of the shared settings, which docs/internals/formats.md specifies.
extension SharedSettings {
  private static let textBytesMax = 1 << 20
  /// Fields that 0.2.0 does not know are stored among the policies, under names that no bucket can have. That release
  /// preserves them unchanged.
  private static let releasedName = "/released"
  private static let pendingName = "/pending"
  private static let pausedName = "/paused"
  private static let restoredName = "/restored"
  private static let historyName = "/history"

  /// The number of bytes that the rules and policies occupy in the record.
  var rulesByteCount: Int {
    var writer = ByteWriter()
    writer.write(rules) { $1.write(to: &$0) }
    return policyTexts.reduce(writer.bytes.count) { $0 + $1.key.utf8.count + $1.value.count }
  }

  private var namedTexts: [String: [UInt8]] {
    var texts = policyTexts
    for (name, prefixes) in [(Self.releasedName, releasedPrefixes), (Self.pendingName, pendingPrefixes)]
    where !prefixes.isEmpty {
      var writer = ByteWriter()
      writer.write(prefixes) { $0.write($1) }
      texts[name] = writer.bytes
    }
    if isExpiryPaused { texts[Self.pausedName] = [] }
    texts[Self.restoredName] = restoredAtMilliseconds.map(BigEndian.bytes)
    if history != SettingsHistory() { texts[Self.historyName] = history.bytes }
    return texts
  }

  package func write(to writer: inout ByteWriter) {
    writer.write(tokens.tokens.map { "\($0.line)\n" }.joined())
    writer.write(rules) { $1.write(to: &$0) }
    writer.write(namedTexts.sorted { $0.key < $1.key }) { writer, policy in
      writer.write(policy.key)
      writer.write(policy.value)
    }
  }

  package init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    let lines = try reader.bytes(max: Self.textBytesMax)
    let tokens = try translatingError({ ByteReader.Malformed("\($0)") }) { () throws(ConfigurationError) in
      try TokenList(parsing: lines, named: "tokens")
    }
    let rules = try reader.list(max: Self.rulesMax, PrefixRule.init(reading:))
    let policies = try reader.list(max: Self.rulesMax) { reader throws(ByteReader.Malformed) in
      (try reader.text(max: Key.bytesMax), try reader.bytes(max: Self.textBytesMax))
    }
    var texts = Dictionary(policies) { first, _ in first }
    let released = try Self.prefixes(texts.removeValue(forKey: Self.releasedName), max: Self.releasedPrefixesMax.count)
    let pending = try Self.prefixes(texts.removeValue(forKey: Self.pendingName), max: Self.rulesMax)
    let isPaused = texts.removeValue(forKey: Self.pausedName) != nil
    var restored = texts.removeValue(forKey: Self.restoredName).map(ByteReader.init)
    let recorded = texts.removeValue(forKey: Self.historyName)
    self.init(tokens: tokens, rules: rules, policyTexts: texts)
    // An unreadable history is dropped, so that it cannot make the access keys and rules unusable.
    history = recorded.flatMap { try? SettingsHistory($0) } ?? SettingsHistory()
    (isExpiryPaused, releasedPrefixes, pendingPrefixes) = (isPaused, released, pending)
    restoredAtMilliseconds = try restored?.milliseconds()
  }

  private static func prefixes(_ bytes: [UInt8]?, max: Int) throws(ByteReader.Malformed) -> [[UInt8]] {
    guard var reader = bytes.map(ByteReader.init) else { return [] }
    let prefixes = try reader.list(max: max) { reader throws(ByteReader.Malformed) in
      try reader.bytes(max: Key.bytesMax)
    }
    try reader.end()
    return prefixes
  }
}
