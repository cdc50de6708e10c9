import KVHTTP

/// The rule that a prefix is filled from another store. Only the follower writes there, and nothing there expires.
package struct Following: Equatable, Sendable {
  static let sourceBytesMax = 300

  /// The address of the other store. It is only displayed: a node never connects to that address.
  package let source: String
  /// The name of the follower's access key; nil if the follower uses none.
  package var tokenName: String?
  /// When the prefix became a second site, in milliseconds since 1970; nil for an import. The time ties a
  /// `FollowerReport` to its rule.
  package var sinceMilliseconds: Int64?

  package init(source: String, tokenName: String? = nil, sinceMilliseconds: Int64? = nil) {
    (self.source, self.tokenName, self.sinceMilliseconds) = (source, tokenName, sinceMilliseconds)
  }

  /// The rule for a second site with this source, as a client requests it. The cluster sets the time.
  package var asSecondSite: Following { Following(source: source, sinceMilliseconds: 0) }

  /// Returns the rule to store for a client's request. A second site whose source is unchanged keeps its report.
  package func storedRule(to tokenName: String?, after earlier: Following?, atMilliseconds now: Int64) -> Following {
    let since = earlier?.source == source ? earlier?.sinceMilliseconds : nil
    return Following(
      source: source, tokenName: tokenName, sinceMilliseconds: sinceMilliseconds.map { _ in since ?? now })
  }

  package init(parsing text: String) throws(SettingError) {
    guard (1...Self.sourceBytesMax).contains(text.utf8.count), text.utf8.allSatisfy(HTTPByte.isVisible)
    else { throw SettingError(expected: "the address of another store, such as https://minio:9000") }
    self.init(source: text)
  }
}

extension PrefixRule {
  package var following: Following? { if case .following(let following) = effect { following } else { nil } }
}

extension Following: RuleDefinition {
  private static let importCode: UInt8 = 9
  private static let secondSiteCode: UInt8 = 10
  static let codes = [importCode, secondSiteCode]

  /// Whether the rule belongs to an import, and not to a second site.
  package var isImport: Bool { sinceMilliseconds == nil }

  var code: UInt8 { isImport ? Self.importCode : Self.secondSiteCode }
  var effect: PrefixRule.Effect { .following(self) }

  func write(to writer: inout ByteWriter) {
    writer.write(source)
    writer.write(tokenName) { $0.write($1) }
    if let sinceMilliseconds { writer.write(sinceMilliseconds) }
  }

  init(reading reader: inout ByteReader, code: UInt8) throws(ByteReader.Malformed) {
    let source = PrintableText.sanitize(try reader.bytes(max: Self.sourceBytesMax))
    let name = try reader.optional { reader throws(ByteReader.Malformed) in try reader.word() }
    let since = code == Self.secondSiteCode ? try reader.milliseconds() : nil
    self.init(source: source, tokenName: name, sinceMilliseconds: since)
  }

  var text: String { "follows \(source)\(isImport ? "" : " for good"): other clients cannot write" }

  func addFields(to object: inout JSONObject) {
    object.add("source", source)
    if let sinceMilliseconds { object.add("since", HTTPDate.timestamp(milliseconds: sinceMilliseconds)) }
  }
}

extension Following: SettableRule {
  static let usage = "follow=URL"

  init?(parameter name: String, value: String) throws(SettingError) {
    guard name == "follow" || name == "second-site" else { return nil }
    let rule = try Following(parsing: value)
    self = name == "follow" ? rule : rule.asSecondSite
  }

  var parameter: (name: String, value: String?) { (isImport ? "follow" : "second-site", source) }
}
