import KVCore
import KVHTTP
import KVLinux
import KVS3
import TestSupport
import Testing

struct SessionTokenTests {
  private let hashes = S3Hashes(
    sha256: SHA256.digest, hmac: { HMACSHA256.code($0, key: $1) }, hmacSHA1: { HMACSHA1.code($0, key: $1) })
  private let secret = "the parent's secret"

  private func token(parent: String = "app", name: String = "job", policy: String? = nil) throws -> SessionToken {
    let session = Session(
      accessKeyID: Session.accessKeyID([1, 2, 3, 4, 5, 6, 7, 0xAB]), parent: parent, parentRevision: 7, name: name,
      expiration: HTTPDate(secondsSince1970: 1_800_000_000),
      policy: try policy.map { try SessionPolicy(Array($0.utf8)) })
    return SessionToken(session, parentSecret: secret, hashes)
  }

  @Test func theLargestSessionFitsAndIsReadBack() throws {
    let (parent, name) = (String(repeating: "p", count: 128), String(repeating: "n", count: 64))
    let policy = #"{"Id":"\#(String(repeating: "😀", count: 1018))","Statement":[]}"#
    try #require(policy.utf8.count == SessionPolicy.bytesMax)
    let issued = try token(parent: parent, name: name, policy: policy)
    let parsed = try #require(try SessionToken(parsing: issued.text))
    let session = try #require(try parsed.session(parentSecret: secret, hashes))
    #expect((session.parent, session.name, session.accessKeyID) == (parent, name, "ASIA01020304050607AB"))
    #expect((session.parentRevision, session.expiration.secondsSince1970) == (7, 1_800_000_000))
    #expect(session.policy?.text == Array(policy.utf8))
    #expect(parsed.secret(parentSecret: secret, hashes) == issued.secret(parentSecret: secret, hashes))
  }

  @Test func anotherParentSecretNeitherVerifiesNorSigns() throws {
    let token = try token()
    #expect(try token.session(parentSecret: "another secret", hashes) == nil)
    #expect(token.secret(parentSecret: "another secret", hashes) != token.secret(parentSecret: secret, hashes))
  }

  @Test func theSecretIsMaskedInLogsAndIsNotInTheToken() throws {
    let token = try token()
    let (derived, bytes) = (token.secret(parentSecret: secret, hashes), Base64.decode(String(token.text.dropFirst(15))))
    #expect(derived.count == 39 && Token.masked(derived) == "kvnode_…")
    #expect(!Hexadecimal.digits(try #require(bytes)).contains(derived.dropFirst(7)))
  }

  @Test func noChangedTokenIsAccepted() throws {
    let text = Array(try token(policy: #"{"Statement":[]}"#).text.utf8)
    var generator = SeededGenerator(seed: 1)
    for _ in 0..<2000 {
      var changed = text
      generator.spoil(&changed)
      let session = try? SessionToken(parsing: changed[...].text)?.session(parentSecret: secret, hashes)
      #expect((session != nil) == (changed == text))
    }
  }

  @Test func aNameThatTheParentHasForgedIsRefused() throws {
    let forged = try token(name: "a\nb")
    #expect(#expect(throws: S3Error.self) { try SessionToken(parsing: forged.text) }?.code == .invalidToken)
  }

  @Test func aTruncatedTokenIsReportedAsIncomplete() throws {
    let text = try token(policy: #"{"Statement":[]}"#).text
    for count in "kvnode.session.".count..<text.count {
      let error = #expect(throws: S3Error.self) { try SessionToken(parsing: String(text.prefix(count))) }
      #expect(error?.code == .invalidToken)
    }
  }

  @Test func theTokenOfAnotherStoreIsNotParsedAndALongOneIsRefused() throws {
    #expect(try SessionToken(parsing: "IQoJb3JpZ2luX2Vj") == nil)
    let long = try token().text.dropLast(4) + String(repeating: "A", count: SessionToken.bytesMax)
    #expect(throws: S3Error.self) { try SessionToken(parsing: String(long)) }
  }
}
