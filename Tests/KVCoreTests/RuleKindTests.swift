import KVHTTP
import Testing

@testable import KVCore

@Suite struct RuleKindTests {
  private static let prefix = Array("b/".utf8)

  /// One effect for each stored form, in the order of the codes, which begin at 1.
  private static var effects: [PrefixRule.Effect] {
    var (ofVersions, access) = (Expiry(nil), PublicAccess([.read]))
    (ofVersions.oldVersionSeconds, access.appliesToOldVersions) = (60, true)
    return [
      .expiry(Expiry(.after(seconds: 90))), .publicAccess(PublicAccess([.read])), .origins(AllowedOrigins(["*"])),
      .keep(seconds: 7), .versioning(BucketVersioning(isEnabled: true)), .expiry(ofVersions), .publicAccess(access),
      .denial(PublicAccess([.read])), .following(Following(source: "http://a")),
      .following(Following(source: "http://a").asSecondSite), .quota(bytes: 4096),
      .temporaryKeep(TemporaryKeep(seconds: 7, closedAtMilliseconds: 9)),
    ]
  }

  @Test func eachStoredFormHasItsOwnCodeAndReadsBack() throws {
    let codes = PrefixRule.Kind.allCases.flatMap { $0.definition.codes }
    #expect(codes.sorted() == Array(1...UInt8(Self.effects.count)))
    for (index, effect) in Self.effects.enumerated() {
      let rule = PrefixRule(prefix: Self.prefix, effect)
      #expect(Int(effect.definition.code) == index + 1)
      #expect(rule.kind.definition.codes.contains(effect.definition.code))
      var writer = ByteWriter()
      rule.write(to: &writer)
      var reader = ByteReader(writer.bytes)
      let decoded = try PrefixRule(reading: &reader)
      try reader.end()
      #expect(decoded == rule)
    }
  }

  @Test func onlyS3SetsDenialsAndVersioning() {
    #expect(PrefixRule.Kind.removable == [.expiry, .publicAccess, .origins, .keep, .following, .quota, .temporaryKeep])
  }

  @Test(arguments: [
    "expire=90", "keep=7", "size=4096", "public", "origins=*", "follow=a", "second-site=a", "temporary-keep=7",
  ])
  func queryParametersKeepTheirNames(text: String) throws {
    let parts = text.split(separator: "=").map(String.init)
    let value = parts.dropFirst().first
    let effect = try #require(try PrefixRule.Effect(parameter: parts[0], value: value ?? ""))
    #expect(effect.parameter.name == parts[0])
    #expect(effect.parameter.value == value)
  }

  @Test func aQuotaKeepsItsReleasedNameInJSONAndInTheHistory() {
    let rule = PrefixRule(prefix: Self.prefix, .quota(bytes: 8192))
    #expect(rule.text == "quota 8.0 KiB")
    let use = rule.quota.map { QuotaUsage($0, usedBytes: 4096, isComplete: false) }
    #expect(
      rule.json(with: use).description == """
        {"prefix":"b/","kind":"size","text":"size 8.0 KiB, at least 4.0 KiB used","bytes":8192,"used":4096,\
        "incomplete":1}
        """)
    var settings = SharedSettings()
    settings.set(rule.effect, for: Self.prefix)
    let change = AdministrativeChange("size rule of b/", before: "none", after: "size 8.0 KiB")
    #expect(settings.changes(since: SharedSettings()) == [change])
  }
}
