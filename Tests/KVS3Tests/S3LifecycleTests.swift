import KVCore
import KVHTTP
import KVLinux
import KVS3
import TestSupport
import Testing

struct S3LifecycleTests {
  @Test func tagsThatOnlyLookAlikeDiffer() throws {
    #expect(Expiry.Tag(name: "a", value: "\u{E9}") != Expiry.Tag(name: "a", value: "e\u{301}"))
    #expect(try S3Tags(["\u{E9}", "e\u{301}"].map { S3Tags.Tag(key: $0, value: "") }).tags.count == 2)
  }

  private let bucket = S3BucketRules(of: "bbb")
  private static let daily = "<Status>Enabled</Status><Expiration><Days>1</Days></Expiration>"
  private static let abort =
    "<AbortIncompleteMultipartUpload><DaysAfterInitiation>2</DaysAfterInitiation></AbortIncompleteMultipartUpload>"
  private static let tag = "<Tag><Key>a</Key><Value>b</Value></Tag>"

  private func read(_ document: String) throws -> S3Lifecycle {
    try S3Lifecycle(XMLDocument.parse(Array(document.utf8)), for: bucket)
  }

  private func lifecycle(_ rules: String...) throws -> S3Lifecycle {
    try read("<LifecycleConfiguration>\(rules.map { "<Rule>\($0)</Rule>" }.joined())</LifecycleConfiguration>")
  }

  private func shown(_ settings: SharedSettings) throws -> String {
    String(decoding: try bucket.lifecycleDocument(settings), as: UTF8.self)
  }

  private static func rule(_ prefix: String, seconds: Int, name: String? = nil) -> PrefixRule {
    PrefixRule(prefix: Array(prefix.utf8), name: name, .expiry(Expiry(.after(seconds: seconds))))
  }

  private static func settings(_ rules: [PrefixRule]) -> SharedSettings {
    var settings = SharedSettings()
    settings.replaceRules(where: { _ in false }, by: rules)
    return settings
  }

  @Test func allConditionsOfAFilterCount() throws {
    let conditions = "<Prefix> t/</Prefix>\(Self.tag)<ObjectSizeGreaterThan>5</ObjectSizeGreaterThan>"
    var expiry = Expiry(.after(seconds: 86_400))
    (expiry.tags, expiry.largerThanBytes) = ([Expiry.Tag(name: "a", value: "b")], 5)
    for filter in ["<And>\(conditions)</And>", conditions] {
      let rules = try lifecycle("<ID>x</ID><Filter>\(filter)</Filter>\(Self.daily)").rules
      #expect(rules == [PrefixRule(prefix: Array("bbb/ t/".utf8), name: "x", .expiry(expiry))])
    }
  }

  @Test(arguments: [
    "<Filter></Filter>", "<Filter><Prefix></Prefix></Filter>", "<Prefix>t/</Prefix>", "<Filter>\(tag)</Filter>",
    "<Filter><And><Prefix></Prefix>\(tag)<ObjectSizeGreaterThan>0</ObjectSizeGreaterThan></And></Filter>",
  ])
  func aFilterOfOpenTofuComesBackInItsOwnShape(filter: String) throws {
    var settings = SharedSettings()
    try bucket.setLifecycle(lifecycle(filter + Self.daily), in: &settings)
    #expect(try shown(settings).contains("</ID>\(filter)<Status>"))
  }

  @Test func rulesWithoutAnIDGetOneThatIsFree() throws {
    #expect(try lifecycle(Self.daily, "<ID>rule-1</ID>\(Self.daily)").rules.map(\.name) == ["rule-2", "rule-1"])
  }

  @Test(
    arguments: [
      ("<Filter><prefix>t/</prefix></Filter>\(daily)", .malformedXML), ("<Filter>t/</Filter>\(daily)", .malformedXML),
      ("<Filter><Prefix><b>t/</b></Prefix></Filter>\(daily)", .malformedXML),
      ("<Prefix/><Prefix>t/</Prefix>\(daily)", .malformedXML),
      ("<Prefix/><Filter>\(tag)</Filter>\(daily)", .malformedXML),
      ("<Filter><And/><Prefix>t/</Prefix></Filter>\(daily)", .malformedXML),
      ("<Filter>\(tag)\(tag)</Filter>\(daily)", .invalidTag),
      ("<Filter>\(tag)</Filter>\(daily)\(abort)", .invalidRequest),
      ("<Filter><ObjectSizeLessThan>-1</ObjectSizeLessThan></Filter>\(daily)", .invalidArgument),
      ("<Prefix>\(String(repeating: "x", count: 1021))</Prefix>\(daily)", .invalidArgument),
      ("<Status>Enabled</Status>", .invalidRequest), (abort, .malformedXML),
      ("<Status>Enabled</Status><Expiration><Days>0</Days></Expiration>", .invalidArgument),
      ("<Status>Enabled</Status><Expiration><Days>36501</Days></Expiration>", .invalidArgument),
      ("<Status>Enabled</Status><Expiration><Date>2030-01-01T00:00:01Z</Date></Expiration>", .invalidArgument),
      ("\(daily)<Transition/>", .invalidStorageClass), ("\(daily)<NoncurrentVersionExpiration/>", .malformedXML),
      ("\(daily)<AllVersionsExpiration/>", .notImplemented),
    ] as [(String, S3Error.Code)])
  func aRuleThatIsUnclearOrImpossibleFailsTheWhole(rule: String, code: S3Error.Code) {
    #expect(#expect(throws: S3Error.self) { try lifecycle(Self.daily, rule) }?.code == code)
  }

  @Test func aRuleAboutDeleteMarkersDeletesNothingAndComesBack() throws {
    let marker = "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"
    let rule = "<ID>m</ID><Filter><Prefix></Prefix></Filter><Status>Enabled</Status>\(marker)\(Self.abort)"
    var settings = SharedSettings()
    try bucket.setLifecycle(lifecycle(rule), in: &settings)
    #expect(settings.rules.map { $0.expiry?.moment } == [nil, nil])
    #expect(try shown(settings).hasSuffix("\"><Rule>\(rule)</Rule></LifecycleConfiguration>"))
  }

  @Test func rulesAboutVersionsComeBackAndMarkersGoOnceTheBucketHasVersioning() throws {
    let rule =
      "<ID>m</ID><Filter></Filter><Status>Enabled</Status><Expiration><ExpiredObjectDeleteMarker>true"
      + "</ExpiredObjectDeleteMarker></Expiration><NoncurrentVersionExpiration><NoncurrentDays>2</NoncurrentDays>"
      + "<NewerNoncurrentVersions>3</NewerNoncurrentVersions></NoncurrentVersionExpiration>\(Self.abort)"
    var settings = SharedSettings()
    try bucket.setLifecycle(lifecycle(rule), in: &settings)
    #expect(settings.rules.map { $0.expiry?.removesLoneMarkers } == [nil, nil])
    try bucket.change(.status(isEnabled: true), name: "n", in: &settings)
    let expiries = settings.rules.compactMap(\.expiry)
    #expect(expiries.map(\.removesLoneMarkers) == [true, nil] && expiries.map(\.oldVersionSeconds) == [nil, 172_800])
    #expect(try shown(settings).hasSuffix("\"><Rule>\(rule)</Rule></LifecycleConfiguration>"))
  }

  @Test func aSpanOfKvctlDoesNotPassToOtherObjects() throws {
    var settings = Self.settings([Self.rule("bbb/t/", seconds: 90)])
    try bucket.setLifecycle(read(try shown(settings).replacing("<Prefix>t/", with: "<Prefix>logs/")), in: &settings)
    #expect(settings.rules == [Self.rule("bbb/logs/", seconds: 86_400)])
  }

  @Test func aSpanOfKvctlIsRoundedUpAndKeptUnlessItsDaysChange() throws {
    var settings = Self.settings([Self.rule("bbb/t/", seconds: 5400)])
    let text = try shown(settings)
    #expect(text.contains("<ID>kvctl:90min:t/</ID>") && text.contains("<Days>1</Days>"))
    try bucket.setLifecycle(read(text.replacing("Enabled", with: "Disabled")), in: &settings)
    #expect(settings.rules.map { $0.expiry?.moment } == [.after(seconds: 5400)])
    #expect(settings.rules.map { $0.expiry?.isEnabled } == [false])
    try bucket.setLifecycle(read(text.replacing("<Days>1", with: "<Days>2")), in: &settings)
    #expect(settings.rules == [Self.rule("bbb/t/", seconds: 172_800)])
    // The document is now older than the rule.
    #expect(
      #expect(throws: S3Error.self) { try bucket.setLifecycle(read(text), in: &settings) }?.code == .invalidArgument)
  }

  @Test func underItsOwnIDADayIsADay() throws {
    var settings = Self.settings([Self.rule("bbb/", seconds: 60, name: "x")])
    try bucket.setLifecycle(lifecycle("<ID>x</ID><Prefix/>\(Self.daily)"), in: &settings)
    #expect(settings.rules == [Self.rule("bbb/", seconds: 86_400, name: "x")])
  }

  @Test func onlyTheBucketsOwnRulesAreShownAndRemoved() throws {
    let others = ["bb", "bbb", "bbbb/"].map { Self.rule($0, seconds: 1) }
    var settings = Self.settings(others + [Self.rule("bbb/", seconds: 1)])
    try bucket.setLifecycle(nil, in: &settings)
    #expect(settings.rules == others)
    #expect(#expect(throws: S3Error.self) { try shown(settings) }?.code == .noSuchLifecycleConfiguration)
  }

  @Test(arguments: 0..<200)
  func puttingBackWhatWasShownChangesNothing(round: Int) throws {
    var random = SeededGenerator(round: round, 0x11fe)
    let rules = (0..<Int.random(in: 1...5, using: &random)).map { Self.rule(number: $0, &random) }
    var settings = Self.settings(rules)
    try bucket.setLifecycle(read(shown(settings)), in: &settings)
    #expect(settings.rules == rules)
  }

  /// A rule of kvctl, whose prefix may have any bytes, or one of S3.
  private static func rule(number: Int, _ random: inout SeededGenerator) -> PrefixRule {
    var expiry = Expiry(.after(seconds: .random(in: 1...1_000_000, using: &random)))
    if Bool.random(using: &random) {
      let bytes = (0..<Int.random(in: 0...300, using: &random)).map { _ in UInt8.random(in: 0...255, using: &random) }
      return PrefixRule(prefix: Array("bbb/\(number)".utf8) + bytes, .expiry(expiry))
    }
    let seconds = 86_400 * Int.random(in: 1...36_500, using: &random)
    expiry.moment = Bool.random(using: &random) ? .after(seconds: seconds) : .at(HTTPDate(secondsSince1970: seconds))
    expiry.isEnabled = .random(using: &random)
    if Bool.random(using: &random) {
      (expiry.hasBarePrefix, expiry.uploadSeconds) = (.random(using: &random), .random(using: &random) ? seconds : nil)
    } else {
      expiry.tags = ["z<", "a&"].prefix(.random(in: 0...2, using: &random)).map { Expiry.Tag(name: $0, value: " ä") }
      expiry.largerThanBytes = .random(using: &random) ? 0 : nil
      expiry.smallerThanBytes = .random(using: &random) ? seconds : nil
    }
    let prefix = Bool.random(using: &random) ? "bbb/" : "bbb/ <ü>\n"
    return PrefixRule(prefix: Array(prefix.utf8), name: "<\(number)> ", .expiry(expiry))
  }
}
