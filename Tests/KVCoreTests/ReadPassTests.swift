import KVHTTP
import Testing

@testable import KVCore

/// What lets a browser read one value without a token.
@Suite struct ReadPassTests {
  private static let start = HTTPDate(secondsSince1970: 1_800_000_000)

  /// A code that tells whether the text is the same, which is all that is needed here.
  private static func code(_ text: [UInt8]) -> [UInt8] { text.reversed() }

  @Test(arguments: [
    (0, nil), (ReadPass.lifetimeSeconds - 1, nil),
    (ReadPass.lifetimeSeconds, "the pass was good until 2027-01-15T12:00:00Z"),
  ])
  func itEnds(afterSeconds: Int, flaw: String?) throws {
    let given = ReadPass(to: try Key(text: "a b"), for: "some-body", now: Self.start, authenticationCode: Self.code)
    let head = HTTPRequestHead(
      method: "GET", target: HTTPTarget(key: Array("a b".utf8), query: Array("pass=\(given.text)".utf8)))
    let shown = try #require(ReadPass(head))
    #expect(shown == given)
    let now = HTTPDate(secondsSince1970: Self.start.secondsSince1970 + afterSeconds)
    #expect(shown.rejectionReason(at: now) { code, text in code == Self.code(text) } == flaw)
  }

  @Test func aKeyIDFromAnotherStoreSurvivesTheQuery() throws {
    let given = ReadPass(to: try Key(text: "a"), for: "a+b$@c-d.org", now: Self.start, authenticationCode: Self.code)
    let target = HTTPTarget(key: Array("a".utf8), query: Array("pass=\(given.text)".utf8))
    #expect(ReadPass(HTTPRequestHead(method: "GET", target: target)) == given)
  }
}
