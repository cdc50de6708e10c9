import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore
import KVWire
import Testing
import TestSupport

@testable import KVReplica
@testable import KVServer

/// Pins the words that released nodes and a released kvctl match in this node's responses. They read no error codes, so
/// these words must survive every rewording of the messages.
@Suite(.hangLimit) struct ReleasedWordsTests {
  private static let secret = Token.text([UInt8](repeating: 7, count: Token.randomByteCount))
  private static let expired = Token.text([UInt8](repeating: 8, count: Token.randomByteCount))
  private static let guarded = "Tokens=/t\nAnonymous=none"
  private static let tls = "Tokens=/t\n[TLS]\nCertificate=/c\nPrivateKey=/k\n"
  private static let mark = "Kvnode-Relayed-By: node2\r\nKvnode-Peers: 0123abcd\r\n"
  private static let hint = " (Authorization: Bearer, or a line AUTH and the token before the request)"

  /// Returns how a node with these lines in `[Access]` refuses a status request with these headers.
  private static func refusal(settings: String, headers: String) async throws -> Failure? {
    let file = Array("[Node]\nName=node1\n[Access]\n\(settings)".utf8)
    var configuration = try Configuration.parse(files: [("kvnode.conf", file)], hostName: "node1").configuration
    configuration.access.tokens = TokenList([
      Token(name: "reader", digest: SHA256.digest(Array(secret.utf8)), grants: try Grants(parsing: "read")),
      Token(
        name: "old", digest: SHA256.digest(Array(expired.utf8)), grants: .all, until: try Day(parsing: "2020-02-29")),
    ])
    let (cluster, access, pair) = (Cluster(configuration), AccessControl(), try await Loopback.streams())
    let near = pair.near.take()
    try await near.send(Array("GET /?status HTTP/1.1\r\nHost: a\r\n\(headers)\r\n".utf8))
    guard let place = Admission().acquirePermit(Admission.Limits(clientsMax: 1, peersMax: 1)) else { return nil }
    var client = Client(pair.far.take(), place, CurrentCluster(cluster))
    guard case .request(let request) = await client.nextRequest() else { return nil }
    if let mark = request.relayMark { return access.peerRefusal(about: mark, request, at: client, cluster) }
    let caller = access.caller(client, cluster)
    do throws(ExchangeError) { try await access.check(request, from: caller, at: client, cluster) } catch {
      if case .refused(let failure) = error { return failure }
    }
    return nil
  }

  /// Settings, headers, the pinned words and the code. A line feed marks words that must end the message.
  private static let refusals: [(String, String, String, Failure.Code)] = [
    (guarded, "", "a token is needed", .accessKeyRequired),
    (guarded, "", "\(hint)\n", .accessKeyRequired),
    (guarded, "Authorization: Bearer \(secret)0\r\n", "the token ", .accessKeyRejected),
    (guarded, "Authorization: Bearer \(expired)\r\n", "the token ", .accessKeyRejected),
    (guarded, "Authorization: Bearer \(secret)\r\n", " permission", .permissionDenied),
    ("Anonymous=read", "", " permission", .permissionDenied),
    ("\(tls)Required=clients", "", "(Required= in [TLS])\n", .encryptionRequired),
    ("\(tls)Peers=required\nPeerAuthorities=/a", mark, "in [TLS])", .peerDenied),
    ("AllowedPeers=192.0.2.0/24", mark, "(AllowedPeers=", .peerDenied),
    (guarded, mark, "(Secret=", .peerDenied),
  ]

  @Test(arguments: refusals)
  func aRefusalKeepsItsWordsAndHasACode(settings: String, headers: String, words: String, code: Failure.Code)
    async throws
  {
    try await Wire.test {
      let failure = try #require(try await Self.refusal(settings: settings, headers: headers))
      #expect(failure.message.hasPrefix("STATUS: "))
      #expect("\(failure.message)\n".contains(words))
      #expect(failure.code == code)
    }
  }

  /// A line feed marks words that must begin the message.
  @Test(arguments: [
    ("PUT /k", "Content-Digest: md5=:AAAAAAAAAAAAAAAAAAAAAA==:\r\n", "Content-Digest", "wrong-digest"),
    ("PUT /k", "Repr-Digest: unknown=:AA==:\r\n", "no digest of a supported algorithm", "other"),
    ("GET /?versions&unknown", "", "\nVERSIONS", "other"),
    ("DELETE /?tokens&unknown", "", "\nTOKENS", "other"),
    ("DELETE /?rules&unknown", "", "\nRULES", "other"),
  ])
  func aBadRequestKeepsItsWordsAndHasACode(request: String, headers: String, words: String, code: String) async throws {
    try await TestNodes.run { nodes async throws in
      let response = try await nodes.ask("\(request) HTTP/1.1\r\nHost: a\r\n\(headers)Content-Length: 0\r\n\r\n")
      let body = try #require(response.split(separator: "\r\n\r\n").last)
      #expect(response.hasPrefix("HTTP/1.1 400 "))
      #expect(response.contains("\r\nKvnode-Error: \(code)\r\n"))
      #expect("\n\(body)".contains(words))
    }
  }

  @Test func theTextsInAStatusKeepTheirWords() throws {
    let peer = try #require(TestNodes.peers([1]).first)
    #expect(PeerError.stream(.timedOut).failure("STATUS", peer).message.contains("did not answer in time"))
    #expect(StoreError.readOnly(reason: "a sync failed").reason.contains("read-only"))
    for seconds in [1, 600, 60_000] { #expect(MoveEstimate.text(secondsLeft: seconds).hasSuffix(" left")) }
  }
}
