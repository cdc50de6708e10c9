import KVCore
import KVHTTP
import Testing

@testable import KVDialect

@Suite struct SettingsRequestTests {
  private static let prefix: [UInt8] = Array("a b+c&d=/".utf8) + [0xFF, 0]

  @Test(arguments: [
    SettingsRequest.listTokens, .addToken, .revokeToken(name: "a.b"), .listRules,
    .revokeToken(name: "a+b$~@example.org"), .describeClient(host: nil), .describeClient(host: .name("node1")),
    .describeClient(host: .address(.v6(1))),
    .removeRules(prefix: prefix, [.expiry, .origins]), .removeRules(prefix: prefix, [.publicAccess], keepsACL: true),
    .discardUnreadableHistory,
    .setRules(
      prefix: prefix,
      [
        .expiry(Expiry(.after(seconds: 90))), .publicAccess(PublicAccess([.read])),
        .origins(AllowedOrigins(["*", "http://a"])),
      ]),
  ])
  func itReadsBack(request: SettingsRequest) throws {
    #expect(try SettingsRequest(request.head, HTTPQuery(request.head.target.query)) == request)
  }

  @Test(arguments: [
    "PUT rules", "PUT rules&prefix=a", "PUT rules&prefix=&public", "PUT rules&prefix=a&public=no",
    "PUT rules&prefix=a&hold=1", "PUT rules&prefix=a&keep=0", "DELETE rules&prefix=a&kind=versioning",
    "PUT rules&prefix=a&expire=0", "PUT rules&prefix=a&origins=", "PUT rules&prefix=a&origins=http://a%0Ab%01",
    "DELETE rules", "DELETE rules&prefix=a&public", "DELETE tokens", "DELETE tokens&name=a&name=b", "GET tokens&name=a",
    "DELETE tokens&name=a+b", "GET client&host=", "GET client&name=a", "GET client&host=a&host=b",
  ])
  func whatIsNotUnderstoodIsRefused(text: String) throws {
    let words = text.split(separator: " ")
    let head = HTTPRequestHead(method: String(words[0]), target: HTTPTarget(key: [], query: Array(words[1].utf8)))
    let query = try HTTPQuery(head.target.query)
    #expect(throws: Failure.self) { try SettingsRequest(head, query) }
  }

  /// The characters have one byte, four, several scalars, or need escaping.
  @Test(arguments: ["x", "😀", "e\u{301}\u{302}\u{303}", "\u{1}"], [0, 1, 50, 5000])
  func theLargestReportOfAFollowerFitsItsValueAndARequestHead(character: String, remarkLength: Int) throws {
    let long = String(repeating: character, count: 5000)
    var (report, details) = (FollowerReport(sinceMilliseconds: 1), FollowerDetails(host: long))
    details.acceptedSite = SiteIdentity(cluster: long, seenAtMilliseconds: 2, restoredAtMilliseconds: 1)
    let remark = String(repeating: character, count: remarkLength)
    details.setRemarks(Array(repeating: remark, count: remarkLength > 50 ? 20 : 1000))
    (report.completeUpToMilliseconds, report.details) = (1, details)
    report.setFailure(long)
    #expect(report.bytes.count <= FollowerReport.bytesMax)
    #expect(try FollowerReport(report.bytes).details == details)
    var target: [UInt8] = []
    SettingsRequest.report(prefix: Array(repeating: 0xFF, count: Key.bytesMax), report).head.target.encode(
      into: &target)
    // The rest is for the request line's other words, the host's name and the access key.
    #expect(target.count + 2048 <= HTTPHeadLimits.headBytesMax)
  }
}
