import KVCore
import KVDialect
import KVHTTP
import Testing

struct OriginRulesTests {
  private let crossOrigin: CrossOrigin

  init() {
    let narrow = AllowedOrigins(
      ["https://*.a"], methods: ["GET"], headers: ["x-*"], exposedHeaders: [], maxAgeSeconds: 1)
    var settings = SharedSettings()
    settings.replaceRules(
      where: { _ in false },
      by: [("bbb/", narrow), ("bbb/", AllowedOrigins(["https://w.a"])), ("ccc/in/", AllowedOrigins(["https://in"]))].map
      {
        PrefixRule(prefix: Array($0.utf8), .origins($1))
      })
    var configuration = Configuration(nodeName: "node1")
    configuration.s3.domain = "s3.test"
    configuration.http.allowedOrigins = ["https://listed"]
    crossOrigin = CrossOrigin(configuration, settings)
  }

  private func head(_ line: String, _ fields: String..., host: String = "node1") throws -> HTTPRequestHead {
    let bytes = Array((["\(line) HTTP/1.1", "Host: \(host)"] + fields + ["", ""]).joined(separator: "\r\n").utf8)
    guard case .head(let head, _) = try HTTPRequestHead.parse(bytes.span) else {
      throw Failure(.badRequest, "the test's head is not whole")
    }
    return head
  }

  private func preflight(_ request: String, from origin: String, sending headers: String = "") throws -> HTTPRequestHead
  {
    let words = request.split(separator: " ")
    return try head(
      "OPTIONS \(words[1])", "Origin: \(origin)", "Access-Control-Request-Method: \(words[0])",
      "Access-Control-Request-Headers: \(headers)")
  }

  @Test func theFirstRuleThatFitsDecides() throws {
    for (request, headers, age) in [("GET", "X-A, x-b", "1"), ("GET", "x-a,range", "600"), ("PATCH", "", "600")] {
      let head = try preflight("\(request) /bbb/k", from: "https://W.a", sending: headers)
      #expect(try crossOrigin.checkPreflight(head))
      let fields = crossOrigin.fields(for: head)
      #expect(fields["Access-Control-Max-Age"] == age && fields["Access-Control-Allow-Origin"] == "https://W.a")
      #expect(fields["Access-Control-Allow-Methods"]?.contains(request) == true)
    }
  }

  @Test(arguments: [
    ("PUT", "https://x.a", ""), ("GET", "https://x.a.evil", ""), ("GET", "https://a", ""),
    ("GET", "https://x.a", "range"),
    ("PUT", "https://w.a", PeerProtocol.nodeField),
    ("PUT", "https://w.a", (0...HTTPHeadLimits.fieldsMax).map { "x-\($0)" }.joined(separator: ",")),
  ])
  func aPreflightThatNoRuleAllowsIsRefused(method: String, origin: String, headers: String) throws {
    let head = try preflight("\(method) /bbb/k", from: origin, sending: headers)
    #expect(throws: Failure.self) { try crossOrigin.checkPreflight(head) }
    #expect(crossOrigin.fields(for: head).map(\.name) == ["Vary"])
  }

  @Test func otherKeysAndListedOriginsAreAnsweredAsWithoutRules() throws {
    #expect(try !crossOrigin.checkPreflight(preflight("PUT /ccc/out", from: "https://in")))
    let listed = try preflight("DELETE /bbb/k", from: "https://listed")
    #expect(try !crossOrigin.checkPreflight(listed))
    #expect(crossOrigin.fields(for: listed)["Access-Control-Allow-Origin"] == "https://listed")
  }

  @Test(arguments: [
    ("/ccc/%69n/k", "node1", false, true), ("/in/k", "CCC.s3.test:7776", true, true),
    ("/ccc/in/k", "ddd.s3.test", true, false),
    ("/ccc?list-type=2&prefix=in/", "node1", true, true), ("/ccc?list-type=2", "node1", true, false),
    ("/ccc/?list&prefix=in/", "node1", false, false), ("/?cluster", "node1", false, false),
  ])
  func theKeyOfTheRequestChoosesTheRules(target: String, host: String, isS3: Bool, isAllowed: Bool) throws {
    let fields = crossOrigin.fields(for: try head("GET \(target)", "Origin: https://in", host: host), isS3: isS3)
    #expect(fields.contains("Access-Control-Allow-Origin") == isAllowed)
  }

  @Test func inPlainHTTPTheNameOfABucketIsAnotherKey() throws {
    let listing = try head("GET /bbb?list", "Origin: https://w.a")
    #expect(!crossOrigin.fields(for: listing).contains("Access-Control-Allow-Origin"))
    #expect(throws: Failure.self) { try crossOrigin.checkPlainOrigin(head("DELETE /bbb", "Origin: https://w.a")) }
    try crossOrigin.checkPlainOrigin(head("DELETE /bbb/k", "Origin: https://w.a"))
  }

  @Test func aFormIsCheckedAgainWithItsKey() throws {
    let form = try head("POST /ccc", "Origin: https://in")
    try crossOrigin.checkOrigin(form)
    try crossOrigin.checkOrigin(form, formKey: Key(Array("ccc/in/k".utf8)))
    #expect(throws: Failure.self) { try crossOrigin.checkOrigin(form, formKey: Key(Array("ccc/out".utf8))) }
    #expect(throws: Failure.self) { try crossOrigin.checkOrigin(head("POST /ccc?delete", "Origin: https://in")) }
  }
}
