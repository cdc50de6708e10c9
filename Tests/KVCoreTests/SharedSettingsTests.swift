import KVHTTP
import Testing

@testable import KVCore

@Suite struct SharedSettingsTests {
  private let prefix = Array("b/".utf8)

  private func token(_ name: String, _ digest: UInt8) -> Token {
    Token(name: name, digest: .init(repeating: digest, count: 32), grants: .all)
  }

  @Test func aTokenCanBeAddedAgainButNeitherItsNameNorItsSecret() throws {
    var settings = SharedSettings()
    for _ in 0..<2 { try settings.add(token("a", 1)) }
    #expect(throws: Failure.self) { try settings.add(token("a", 2)) }
    #expect(throws: Failure.self) { try settings.add(token("b", 1)) }
    let revocations = [settings.revoke("a"), settings.revoke("a")]
    #expect(revocations == [true, false] && settings.isEmpty)
  }

  @Test func aLongerExpiryReplacesThatOfS3AndKeepsWhatIsAboutUploadsOrTags() {
    var (settings, plain, tagged) = (SharedSettings(), Expiry(.after(seconds: 86_400)), Expiry(.after(seconds: 60)))
    (plain.uploadSeconds, tagged.tags) = (3600, [Expiry.Tag(name: "a", value: "b")])
    let rules = [plain, tagged].map { PrefixRule(prefix: prefix, name: "id", .expiry($0)) }
    settings.replaceRules(where: { _ in true }, by: rules)
    settings.set(.expiry(Expiry(.after(seconds: 90_000))), for: prefix)
    #expect(
      settings.rules.map(\.text) == [
        "expires after 1min if tagged a=b", "expires after 1d 1h; uploads are aborted after 1h",
      ])
  }

  @Test func onlyARevocationOrTheEndOfPublicAccessTakesSomethingBack() throws {
    var (earlier, later) = (SharedSettings(), SharedSettings())
    try earlier.add(token("a", 1))
    earlier.set(.expiry(Expiry(.after(seconds: 1))), for: prefix)
    #expect(!later.allowsAll(of: earlier))
    try later.add(token("a", 1))
    #expect(later.allowsAll(of: earlier))
    earlier.set(.publicAccess(PublicAccess([.write])), for: prefix)
    #expect(!later.allowsAll(of: earlier))
  }

  @Test func aPolicysTextGoesWithItsRules() {
    var settings = SharedSettings()
    settings.setPolicy(of: "b", text: [1], rules: [PrefixRule(prefix: prefix, .publicAccess(PublicAccess([.read])))])
    settings.set(.expiry(Expiry(.after(seconds: 1))), for: prefix)
    #expect(settings.policyTexts == ["b": [1]])
    settings.set(.publicAccess(PublicAccess([.read])), for: prefix + [0x61])
    #expect(settings.policyTexts.isEmpty)
  }

  @Test func theClustersTokensCountOnlyIfConfiguredAndGiveWayToTheFiles() throws {
    var (settings, access) = (SharedSettings(), Access())
    for each in [token("a", 1), token("b", 2)] { try settings.add(each) }
    (access.tokensFile, access.tokens) = ("/tokens", TokenList([token("a", 3)]))
    #expect(access.adding(settings).tokens.tokens == [token("a", 3)])
    access.usesClusterTokens = true
    #expect(access.adding(settings).tokens.tokens == [token("a", 3), token("b", 2)])
  }

  @Test(arguments: [1, 59, 60, 3661, 86_400, 604_801, Expiry.secondsMax])
  func aTimeSpanReadsBack(seconds: Int) throws {
    #expect(try Expiry(parsingSpan: Quantity.span(seconds: seconds)).moment == .after(seconds: seconds))
  }
}
