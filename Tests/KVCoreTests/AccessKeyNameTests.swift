import Testing

@testable import KVCore

@Suite struct AccessKeyNameTests {
  private static func settings(withKeyNamed name: String) throws -> SharedSettings {
    var settings = SharedSettings()
    try settings.add(Token(name: name, digest: Array(repeating: 1, count: 32), grants: .all, signingSecret: "12345678"))
    return settings
  }

  @Test(arguments: ["user@example.org", "a+b", "tenant$user", "~", "@" + String(repeating: "a", count: 63)])
  func aKeyIDFromAnotherStoreIsStored(name: String) throws {
    #expect(try AccessKeyName.parse(name) == name)
    let settings = try Self.settings(withKeyNamed: name)
    var writer = ByteWriter()
    settings.write(to: &writer)
    var reader = ByteReader(writer.bytes)
    #expect(try SharedSettings(reading: &reader) == settings)
  }

  @Test(arguments: [
    "", "a/b", "a:b", "a b", "a\tb", "a\nb", "a=b", "a,b", "#a", ";a", "[a]", "a%40", "a&b", "a\\", "ä",
    String(repeating: "a", count: 65),
  ])
  func separatorsAreRefused(name: String) {
    #expect(throws: SettingError.self) { try AccessKeyName.parse(name) }
  }

  @Test(arguments: [Token.randomByteCount, 32]) func newAndEarlierSecretsAreMasked(byteCount: Int) {
    #expect(Token.masked("a \(Token.text(Array(repeating: 0xAB, count: byteCount))) z") == "a kvnode_… z")
  }

  @Test func aNewSecretIsNoLongerThanThoseOfAWS() {
    #expect(Token.text(Array(repeating: 0, count: Token.randomByteCount)).count == 39)
  }
}
