import KVCore
import KVDialect
import KVHTTP
import Testing

/// The code of an error response: stated by a current node, and guessed for a released one.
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
      "wrong-digest", "unsupported-digest", "key-too-long",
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

  private static let releasedErrors: [(Int, String, Failure.Code?)] = [
    (400, "PUT a: Content-Digest: the md5 of what came is AA==, not AQ==", .wrongDigest),
    (400, "Repr-Digest: no digest of a supported algorithm (sha-256, md5)", .unsupportedDigest),
    (401, "STATUS: a token is needed", .accessKeyRequired),
    (401, "STATUS: the token is not known here", .accessKeyRejected),
    (403, "STATUS: the token backup lacks status permission", .permissionDenied),
    (403, "STATUS: the connection must be encrypted (Required= in [TLS])", .encryptionRequired),
    (403, "MESSAGE: node1 shows no certificate of its own (Peers= in [TLS])", .peerDenied),
    (403, "STATUS: 192.0.2.1 is not allowed (AllowedClients=)", nil),
    (404, "GET Content-Digest: no such key", nil),
  ]

  @Test(arguments: releasedErrors)
  func onlyAResponseWithoutACodeIsJudgedByItsWords(status: Int, line: String, code: Failure.Code?) {
    #expect(response(status, line).code == code)
    #expect(response(status, line, code: "other").code == nil)
    #expect(response(status, line, code: "of-a-later-release").code == nil)
  }

  @Test func onlyAReleasedNodeIsTakenToLackARequest() {
    #expect(response(400, "the query means nothing").showsLack(ofRequest: "VERSIONS"))
    #expect(!response(400, "the query means nothing", code: "other").showsLack(ofRequest: "VERSIONS"))
    #expect(!response(400, "VERSIONS: limit= is no number").showsLack(ofRequest: "VERSIONS"))
    #expect(!response(503, "too many connections").showsLack(ofRequest: "VERSIONS"))
  }

  @Test func aRelayPassesOnOnlyTheCodesThatConcernTheClient() {
    let digest = PeerProtocol.failure(status: 400, ["Kvnode-Error": "unsupported-digest"], text: [], from: owner)
    #expect(digest.code == .unsupportedDigest)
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
