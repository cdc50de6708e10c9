import KVCore
import KVHTTP
import TestSupport
import Testing

@testable import KVDialect

@Suite struct VersionRequestTests {
  private static let id = "fff9f5dbe7dfddbffefd"

  private func request(_ line: String, _ field: String = "Accept: */*") throws -> Request {
    let bytes = Array("\(line) HTTP/1.1\r\nHost: node1\r\n\(field)\r\n\r\n".utf8)
    guard case .head(let head, _) = try HTTPRequestHead.parse(bytes.span) else {
      throw Failure(.badRequest, "the test's head is not whole")
    }
    return try HTTPDialect.request(head, now: .fixture)
  }

  @Test func whatAClientSendsReadsBack() throws {
    let (key, name) = (try Key(text: "a b/c"), try #require(VersionName(Self.id.utf8)))
    var list = VersionListRequest(prefix: Array("a b".utf8))
    (list.from, list.limit, list.delimiter) = (.end(of: [0xFF, 0]), 7, Array("+&".utf8))
    let all: [VersionRequest] = [
      .list(list), .list(VersionListRequest(prefix: key.bytes, listsExactKeyOnly: true)),
      .read(ValueRequest(.head, key), name),
      .read(ValueRequest(.get, key), .null), .remove(key, name), .restore(ValueRequest(.put, key), name),
    ]
    for request in all { #expect(try HTTPDialect.request(request.head, now: .fixture) == .versions(request)) }
  }

  @Test(arguments: ["version=3", "version", "versions=2", "restore=\(id)"])
  func aLinkForAnotherProgramStillGetsTheValue(query: String) throws {
    #expect(try request("GET /a?\(query)") == .value(ValueRequest(.get, try Key(text: "a"))))
  }

  @Test(arguments: [
    "DELETE /a?version=3", "DELETE /a?version=", "DELETE /a?version=\(id)&b=c", "DELETE /a?versions",
    "PUT /a?restore=3", "PUT /a?version=\(id)", "GET /?versions=yes", "GET /a?versions&limit=0",
    "GET /a?versions&start=a",
  ])
  func whatIsNotUnderstoodDoesNothing(line: String) {
    #expect(throws: Failure.self) { try request(line, "Content-Length: 0") }
  }

  @Test func aConditionIsNeverIgnored() {
    #expect(throws: Failure.self) { try request("DELETE /a", "Kvnode-If-Current: null") }
    #expect(throws: Failure.self) { try request("DELETE /a?version=\(Self.id)", "If-Match: *") }
  }
}
