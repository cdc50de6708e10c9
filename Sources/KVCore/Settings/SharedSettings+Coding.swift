import KVHTTP

/// The stored form of the shared settings, which docs/internals/formats.md specifies.
extension SharedSettings {
  private static let textBytesMax = 1 << 20
  /// The record's extensions are stored among the policies, under names that no bucket can have.
  private static let releasedName = "/released"
  private static let pendingName = "/pending"
  private static let pausedName = "/paused"
  private static let restoredName = "/restored"
  private static let historyName = "/history"
  private static let unreadableHistoriesName = "/unreadable"
  /// Temporary keep rules are stored there too, each with its position among the rules.
  private static let temporaryKeepsName = "/temporary-keep"
  private static let listedKinds = PrefixRule.Kind.allCases.filter { $0 != .temporaryKeep }

  /// The number of bytes that the rules and policies occupy in the record.
  var rulesByteCount: Int {
    var writer = ByteWriter()
    writer.write(rules) { $1.write(to: &$0) }
    return policyTexts.reduce(writer.bytes.count) { $0 + $1.key.utf8.count + $1.value.count }
  }

  private var namedTexts: [String: [UInt8]] {
    var texts = policyTexts
    let lists = [
      (Self.releasedName, releasedPrefixes), (Self.pendingName, pendingPrefixes),
      (Self.unreadableHistoriesName, unreadableHistories),
    ]
    for (name, list) in lists where !list.isEmpty {
      var writer = ByteWriter()
      writer.write(list) { $0.write($1) }
      texts[name] = writer.bytes
    }
    if isExpiryPaused { texts[Self.pausedName] = [] }
    texts[Self.restoredName] = restoredAtMilliseconds.map(BigEndian.bytes)
    if history != SettingsHistory() { texts[Self.historyName] = history.bytes }
    let temporary = rules.enumerated().filter { $1.kind == .temporaryKeep }
    guard !temporary.isEmpty else { return texts }
    var writer = ByteWriter()
    writer.write(temporary) { writer, entry in
      writer.write(UInt32(entry.offset))
      entry.element.write(to: &writer)
    }
    texts[Self.temporaryKeepsName] = writer.bytes
    return texts
  }

  package func write(to writer: inout ByteWriter) {
    writer.write(tokens.tokens.map { "\($0.line)\n" }.joined())
    writer.write(rules.filter { $0.kind != .temporaryKeep }) { $1.write(to: &$0) }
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
    var rules = try reader.list(max: Self.rulesMax) { reader throws(ByteReader.Malformed) in
      try PrefixRule(reading: &reader, ofKinds: Self.listedKinds)
    }
    let policies = try reader.list(max: Self.rulesMax) { reader throws(ByteReader.Malformed) in
      (try reader.text(max: Key.bytesMax), try reader.bytes(max: Self.textBytesMax))
    }
    var texts = Dictionary(policies) { first, _ in first }
    let released = try Self.list(texts.removeValue(forKey: Self.releasedName), max: Self.releasedPrefixesMax.count)
    let pending = try Self.list(texts.removeValue(forKey: Self.pendingName), max: Self.rulesMax)
    try Self.insertTemporaryKeeps(texts.removeValue(forKey: Self.temporaryKeepsName), into: &rules)
    let isPaused = texts.removeValue(forKey: Self.pausedName) != nil
    var restored = texts.removeValue(forKey: Self.restoredName).map(ByteReader.init)
    let recorded = texts.removeValue(forKey: Self.historyName)
    let unreadable = texts.removeValue(forKey: Self.unreadableHistoriesName)
    self.init(tokens: tokens, rules: rules, policyTexts: texts)
    readHistory(recorded, unreadable: unreadable)
    (isExpiryPaused, releasedPrefixes, pendingPrefixes) = (isPaused, released, pending)
    restoredAtMilliseconds = try restored?.milliseconds()
  }

  /// Reads the history. One that cannot be read is set aside, so that it neither makes the access keys and rules
  /// unusable nor is replaced by the next change.
  private mutating func readHistory(_ bytes: [UInt8]?, unreadable: [UInt8]?) {
    if let unreadable {
      unreadableHistories = (try? Self.list(unreadable, max: .max, bytesMax: Self.textBytesMax)) ?? [unreadable]
    }
    guard let bytes else { return }
    do { history = try SettingsHistory(bytes) } catch { unreadableHistories.append(bytes) }
  }

  private static func insertTemporaryKeeps(_ bytes: [UInt8]?, into rules: inout [PrefixRule])
    throws(ByteReader.Malformed)
  {
    guard var reader = bytes.map(ByteReader.init) else { return }
    let entries = try reader.list(max: rulesMax) { reader throws(ByteReader.Malformed) in
      (Int(try reader.integer32()), try PrefixRule(reading: &reader, ofKinds: [.temporaryKeep]))
    }
    try reader.end()
    // An earlier release may have removed rules since the positions were recorded.
    for (position, rule) in entries { rules.insert(rule, at: min(position, rules.count)) }
  }

  /// Reads a list of prefixes, or of other byte strings.
  private static func list(_ bytes: [UInt8]?, max: Int, bytesMax: Int = Key.bytesMax) throws(ByteReader.Malformed)
    -> [[UInt8]]
  {
    guard var reader = bytes.map(ByteReader.init) else { return [] }
    let list = try reader.list(max: max) { reader throws(ByteReader.Malformed) in
      try reader.bytes(max: bytesMax)
    }
    try reader.end()
    return list
  }
}
