import KVCore
import KVDialect
import KVHTTP
import Testing

/// The code of an error response, which only its header states.
@Suite struct ErrorResponseTests {
  private let owner = Peer(name: "node2", address: PeerAddress(host: .name("node2")))

  private func response(_ status: Int, _ line: String, code: String? = nil) -> ErrorResponse {
    ErrorResponse(status: status, code.map { ["Kvnode-Error": $0] } ?? [:], text: Array("\(line)\n".utf8)[...])
  }

  private func head(of failure: Failure) throws -> HTTPResponseHead? {
    let now = HTTPDate(secondsSince1970: 0)
    let bytes = HTTPDialect.encode(.failure(failure), keepAlive: true, headOnly: true, now: now)
    guard case .head(let head, _) = try HTTPResponseHead.parse(bytes.span) else { return nil }
    return head
  }

  @Test func theNamesOfTheCodesDoNotChange() {
    let names = [
      "access-key-required", "access-key-rejected", "permission-denied", "encryption-required", "peer-denied",
      "wrong-digest", "key-too-long",
    ]
    #expect(Failure.Code.allCases.map(\.rawValue) == names)
  }

  @Test(arguments: Failure.Code.allCases)
  func aCodeArrivesWhateverTheMessageSays(code: Failure.Code) throws {
    let head = try #require(try self.head(of: Failure(.forbidden, "GET a: reworded", code: code)))
    #expect(ErrorResponse(status: head.status, head.fields, text: []).code == code)
  }

  @Test func aRefusalWithoutACodeSaysSo() throws {
    #expect(try head(of: Failure(.badRequest, "GET a: no"))?.fields["Kvnode-Error"] == "other")
    #expect(try head(of: Failure(.notFound, "GET a: no"))?.fields.contains("Kvnode-Error") == false)
  }

  @Test(arguments: [nil, "other", "of-a-later-release"])
  func noCodeIsDerivedFromTheMessage(stated: String?) {
    #expect(response(401, "STATUS: a token is needed", code: stated).code == nil)
  }

  @Test func aRelayPassesOnOnlyTheCodesThatConcernTheClient() {
    let digest = PeerProtocol.failure(status: 400, ["Kvnode-Error": "wrong-digest"], text: [], from: owner)
    #expect(digest.code == .wrongDigest)
    let denial = PeerProtocol.failure(status: 403, ["Kvnode-Error": "peer-denied"], text: [], from: owner)
    #expect(denial.kind == .unavailable && denial.code == nil && denial.peerCause == .accessDenied)
  }

  @Test func aLineIsSeparatedOnlyAfterTheExpectedSubject() {
    let text = "GET a: b: no such key"
    #expect(ErrorLine(parsing: text, about: "GET a: b") == ErrorLine(subject: "GET a: b", reason: "no such key"))
    #expect(ErrorLine(parsing: text, about: "GET c") == ErrorLine(subject: nil, reason: text))
    for subject in ["GET a: b", "GET c"] { #expect(ErrorLine(parsing: text, about: subject).description == text) }
  }
}
