import KVHTTP

/// How shared settings are written. docs/internals/formats.md specifies it.
extension SharedSettings {
  private static let textBytesMax = 1 << 20
  /// What 0.2.0 does not know stands among the policies, under names that no bucket can have. That release passes it on unchanged.
  private static let releasedName = "/released"
  private static let pendingName = "/pending"
  private static let pausedName = "/paused"
  private static let historyName = "/history"

  /// How much of the record the rules and policies take.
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
    let released = try Self.prefixes(texts.removeValue(forKey: Self.releasedName), max: Self.releasedMax.count)
    let pending = try Self.prefixes(texts.removeValue(forKey: Self.pendingName), max: Self.rulesMax)
    let isPaused = texts.removeValue(forKey: Self.pausedName) != nil
    let recorded = texts.removeValue(forKey: Self.historyName)
    self.init(tokens: tokens, rules: rules, policyTexts: texts)
    // Keys and rules must not fail for the sake of their history.
    history = recorded.flatMap { try? SettingsHistory($0) } ?? SettingsHistory()
    (isExpiryPaused, releasedPrefixes, pendingPrefixes) = (isPaused, released, pending)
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

extension PrefixRule {
  fileprivate func write(to writer: inout ByteWriter) {
    writer.write(prefix)
    writer.write(name) { $0.write($1) }
    switch effect {
    case .expiry(let expiry):
      writer.write(UInt8(expiry.isAboutVersions ? 6 : 1))
      expiry.write(to: &writer)
    case .publicAccess(let access), .denial(let access):
      let kind: UInt8 = denial != nil ? 8 : access.isPlain ? 2 : 7
      writer.write(kind)
      access.write(to: &writer, isPlain: kind == 2)
    case .origins(let allowed):
      writer.write(UInt8(3))
      for texts in [allowed.origins, allowed.methods, allowed.headers, allowed.exposedHeaders] {
        writer.write(texts) { $0.write($1) }
      }
      writer.write(number: allowed.maxAgeSeconds)
    case .keep(let seconds):
      writer.write(UInt8(4))
      writer.write(number: seconds)
    case .versioning(let versioning):
      writer.write(UInt8(5))
      versioning.write(to: &writer)
    case .size(let bytes):
      writer.write(UInt8(11))
      writer.write(number: bytes)
    case .following(let following):
      writer.write(UInt8(following.sinceMilliseconds == nil ? 9 : 10))
      writer.write(following.source)
      writer.write(following.tokenName) { $0.write($1) }
      if let since = following.sinceMilliseconds { writer.write(since) }
    }
  }

  fileprivate init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    prefix = try reader.bytes(max: Key.bytesMax)
    guard !prefix.isEmpty, !Key.isReserved(prefix) else {
      throw ByteReader.Malformed("a rule for all keys, or for those of the nodes")
    }
    name = try reader.optional { reader throws(ByteReader.Malformed) in try reader.word() }
    switch try reader.byte() {
    case 1: effect = .expiry(try Expiry(reading: &reader, isAboutVersions: false))
    case 2: effect = .publicAccess(try PublicAccess(reading: &reader, isPlain: true))
    case 3:
      effect = .origins(
        AllowedOrigins(
          try reader.words(), methods: try reader.words(), headers: try reader.words(),
          exposedHeaders: try reader.words(), maxAgeSeconds: try reader.number(in: 0...Int.max)))
    case 4:
      guard let seconds = try reader.number(in: 1...Expiry.secondsMax) else {
        throw ByteReader.Malformed("no time span")
      }
      effect = .keep(seconds: seconds)
    case 5: effect = .versioning(try BucketVersioning(reading: &reader))
    case 6: effect = .expiry(try Expiry(reading: &reader, isAboutVersions: true))
    case 7: effect = .publicAccess(try PublicAccess(reading: &reader, isPlain: false))
    case 8: effect = .denial(try PublicAccess(reading: &reader, isPlain: false))
    case let kind where kind == 9 || kind == 10:
      let source = PrintableText.sanitize(try reader.bytes(max: Following.sourceBytesMax))
      let name = try reader.optional { reader throws(ByteReader.Malformed) in try reader.word() }
      let since = kind == 10 ? try reader.milliseconds() : nil
      effect = .following(Following(source: source, tokenName: name, sinceMilliseconds: since))
    case 11:
      guard let bytes = try reader.number(in: PrefixSize.byteCounts) else { throw ByteReader.Malformed("no size") }
      effect = .size(bytes: bytes)
    case let other: throw ByteReader.Malformed("a rule of kind \(other)")
    }
  }
}

extension PublicAccess {
  fileprivate func write(to writer: inout ByteWriter, isPlain: Bool) {
    writer.write(names) { $0.write($1) }
    writer.write(isAccessList)
    guard !isPlain else { return }
    writer.write(pattern) { $1.write(to: &$0) }
    writer.write(isOfVersions)
  }

  fileprivate init(reading reader: inout ByteReader, isPlain: Bool) throws(ByteReader.Malformed) {
    let names = try reader.words()
    let permissions = Set(names.compactMap(Permission.init)).intersection(PublicAccess.possible)
    guard !names.isEmpty, permissions.count == names.count else {
      throw ByteReader.Malformed("permissions that cannot be public")
    }
    self.init(permissions, isAccessList: try reader.bool())
    guard !isPlain else { return }
    (pattern, isOfVersions) = (try reader.optional(KeyPattern.init(reading:)), try reader.bool())
  }
}

extension BucketVersioning {
  fileprivate func write(to writer: inout ByteWriter) {
    writer.write(isEnabled)
    writer.write(hasLocks)
    writer.write(defaultRetention) { writer, retention in
      writer.write(retention.mode.rawValue)
      writer.write(number: retention.days)
      writer.write(retention.isInYears)
    }
  }

  fileprivate init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    self.init(isEnabled: try reader.bool(), hasLocks: try reader.bool())
    defaultRetention = try reader.optional { reader throws(ByteReader.Malformed) in
      guard let mode = VersionLock.Mode(rawValue: try reader.byte()),
        let days = try reader.number(in: 1...DefaultRetention.daysMax)
      else { throw ByteReader.Malformed("a default retention that cannot be") }
      return DefaultRetention(mode, days: days, isInYears: try reader.bool())
    }
  }
}

extension Expiry {
  /// Whether it says anything about old versions or markers.
  package var isAboutVersions: Bool {
    oldVersionSeconds != nil || newerVersionCount != nil || removesLoneMarkers != nil
  }

  fileprivate func write(to writer: inout ByteWriter) {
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

  fileprivate init(reading reader: inout ByteReader, isAboutVersions: Bool) throws(ByteReader.Malformed) {
    let (seconds, date) = (try reader.number(in: 1...Self.secondsMax), try reader.number(in: -(1 << 40)...(1 << 40)))
    guard seconds == nil || date == nil else { throw ByteReader.Malformed("an expiry with a time span and a date") }
    self.init(seconds.map(Moment.after) ?? date.map { .at(HTTPDate(secondsSince1970: $0)) })
    uploadSeconds = try reader.number(in: 1...Self.secondsMax)
    (largerThanBytes, smallerThanBytes) = (try reader.number(in: 0...Int.max), try reader.number(in: 0...Int.max))
    tags = try reader.list(max: ByteReader.wordsMax) { reader throws(ByteReader.Malformed) in
      Tag(name: try reader.word(), value: try reader.word())
    }
    (isEnabled, hasBarePrefix) = (try reader.bool(), try reader.bool())
    guard isAboutVersions else { return }
    oldVersionSeconds = try reader.number(in: 1...Self.secondsMax)
    newerVersionCount = try reader.number(in: 0...Int.max)
    removesLoneMarkers = try reader.optional { reader throws(ByteReader.Malformed) in try reader.bool() }
  }
}

extension ByteWriter {
  fileprivate mutating func write(number: Int?) { write(number) { $0.write(Int64($1)) } }
}

extension ByteReader {
  fileprivate static let wordsMax = 1024

  fileprivate mutating func word() throws(Malformed) -> String { try text(max: 4096) }

  fileprivate mutating func words() throws(Malformed) -> [String] {
    try list(max: Self.wordsMax) { reader throws(Malformed) in try reader.word() }
  }

  fileprivate mutating func number(in range: ClosedRange<Int>) throws(Malformed) -> Int? {
    try optional { reader throws(Malformed) in
      let number = Int(try reader.signed64())
      guard range.contains(number) else { throw Malformed("the number \(number)") }
      return number
    }
  }
}
