import KVCore
import KVHTTP
import KVLinux
import KVWire
import Testing
import TestSupport

@testable import KVReplica
@testable import KVServer

/// Who may ask what, from the bytes of a request on.
@Suite(.hangLimit) struct AccessControlTests {
  private static let text = Token.text([UInt8](repeating: 7, count: Token.randomByteCount))
  private static let ended = Token.text([UInt8](repeating: 8, count: Token.randomByteCount))

  private static func configuration(_ lines: String, peers: String = "") throws -> Configuration {
    let file = "[Node]\nName=node1\n\(peers)\n[Access]\n\(lines)"
    var configuration = try Configuration.parse(files: [("kvnode.conf", Array(file.utf8))], hostName: "node1")
      .configuration
    configuration.access.tokens = TokenList([
      Token(name: "backup", digest: SHA256.digest(Array(text.utf8)), grants: try Grants(parsing: "read,write:backup/")),
      Token(
        name: "ended", digest: SHA256.digest(Array(ended.utf8)), grants: .all, until: try Day(parsing: "2020-02-29")),
    ])
    return configuration
  }

  /// The refusal that a client gets for this request; empty if the request is served.
  private static func refusal(
    of request: String, over pair: (near: Handoff<KVWire.Stream>, far: Handoff<KVWire.Stream>),
    _ configuration: Configuration, by access: AccessControl = AccessControl()
  ) async throws -> String {
    let near = pair.near.take()
    try await near.send(Array(request.utf8))
    let cluster = Cluster(configuration)
    guard let place = Admission().acquirePermit(Admission.Limits(clientsMax: 1, peersMax: 1)) else { return "no place" }
    var client = Client(pair.far.take(), place, CurrentCluster(cluster))
    guard case .request(let asked) = await client.nextRequest() else { return "no request" }
    if let mark = asked.relayMark { return told(access.peerRefusal(about: mark, asked, at: client, cluster)) }
    let caller = access.caller(client, Cluster(configuration))
    do throws(ExchangeError) { try await access.check(asked, from: caller, at: client, Cluster(configuration)) } catch {
      guard case .refused(let failure) = error else { return "\(error)" }
      return told(failure)
    }
    return ""
  }

  private static func told(_ failure: Failure?) -> String {
    failure.map { "\($0.kind.rawValue) \($0.message)" } ?? ""
  }

  @Test(arguments: [
    ("Tokens=/t", "GET backup/a\n", ""),
    ("Tokens=/t\nAnonymous=none", "GET backup/a\n", "401 GET backup/a: a token is needed"),
    ("Tokens=/t\nAnonymous=none", "AUTH \(text)\nGET backup/a\n", ""),
    (
      "Tokens=/t\nAnonymous=none", "AUTH \(text)\nGET backup\n",
      "403 GET backup: the token backup lacks read permission"
    ),
    ("Tokens=/t\nAnonymous=none", "AUTH \(text)\nDEL backup/a\n", "403 DEL backup/a: the token backup lacks delete"),
    ("Tokens=/t\nAnonymous=delete", "AUTH \(text)\nDEL backup/a\n", ""),
    ("Tokens=/t\nAnonymous=none", "AUTH \(ended)\nGET a\n", "401 GET a: the token ended was good until 2020-02-29"),
    // A client that shows a wrong token is not treated as anonymous.
    ("Tokens=/t\nAnonymous=all", "AUTH \(text)0\nGET a\n", "401 GET a: the token is not known here"),
    ("Anonymous=read", "AUTH wrong\nGET a\n", ""),
    ("Anonymous=read", "DEL a\n", "403 DEL a: nobody has delete permission"),
    ("AllowedClients=192.0.2.0/24", "GET a\n", "403 GET a: 127.0.0.1 is not allowed (AllowedClients=)"),
    (
      "Tokens=/t\n[TLS]\nCertificate=/c\nPrivateKey=/k\nRequired=clients", "GET a\n",
      "403 GET a: the connection must be"
    ),
  ])
  func aClientMayAskWhatItsTokenAllows(lines: String, request: String, start: String) async throws {
    try await Wire.test {
      let told = try await Self.refusal(
        of: request, over: try await Loopback.streams(), try Self.configuration(lines))
      #expect(start.isEmpty ? told.isEmpty : told.hasPrefix(start), "\(told)")
    }
  }

  @Test(arguments: [
    (["Bearer \(text)"], ""), (["bearer \(text)"], ""), (["Basic \(basic("backup"))"], ""),
    (["Basic \(basic(""))"], ""),
    (["Basic \(basic("other"))"], "the token has another name"),
    (["Basic \(text)"], "Authorization: Basic is not followed"),
    (["Digest a"], "Authorization is neither Bearer"),
    (["Bearer \(text)", "Bearer \(text)"], "Authorization came more than"),
    (["Bearer"], "Authorization is neither Bearer"),
  ])
  func authorizationIsOneTokenAndItsOwnName(values: [String], reason: String) async throws {
    let fields = values.map { "Authorization: \($0)\r\n" }.joined()
    try await Wire.test {
      let told = try await Self.refusal(
        of: "GET /backup/a HTTP/1.1\r\nHost: a\r\n\(fields)\r\n", over: try await Loopback.streams(),
        try Self.configuration("Tokens=/t\nAnonymous=none"))
      #expect(reason.isEmpty ? told.isEmpty : told.hasPrefix("401 GET backup/a: \(reason)"), "\(told)")
    }
  }

  private static func basic(_ name: String) -> String { Base64.encode(Array("\(name):\(text)".utf8)) }

  private static func text(_ answer: Response) -> String {
    if case .json(let text) = answer { String(decoding: text, as: UTF8.self) } else { "" }
  }

  /// A pass is good for one value, and only as long as the token in whose name it is.
  @Test(arguments: [
    ("GET /backup/a?pass=PASS", ""), ("HEAD /backup/a?pass=PASS", ""),
    ("GET /backup/b?pass=PASS", "401 GET backup/b: the pass is for another key"),
    ("GET /backup/a?pass=1PASS", "401 GET backup/a: the pass is for another key"),
    ("GET /backup/a?pass=PASSx", "401 GET backup/a: the pass is for another key"),
    ("GET /backup/a?pass=other", "401 GET backup/a: the query has no pass"),
    ("GET /backup/a?pass=PASS&v", "401 GET backup/a: the query has no pass, or something besides"),
    ("GET /backup/a?pass=PASS&list", "no request"), ("GET /backup/a?list&pass=PASS", "no request"),
    ("DELETE /backup/a?pass=PASS", "no request"),
  ])
  func aPassIsForOneValue(line: String, start: String) async throws {
    let access = AccessControl()
    let configuration = try Self.configuration("Tokens=/t\nAnonymous=none")
    let token = try #require(configuration.access.tokens.token(named: "backup"))
    let answer = access.issueReadPass(to: try Key(text: "backup/a"), for: .holder(of: token), Cluster(configuration))
    let pass = try #require(Self.text(answer).split(separator: "\"").dropFirst(3).first)
    let request = line.replacing("PASS", with: pass) + " HTTP/1.1\r\nHost: a\r\n\r\n"
    try await Wire.test {
      let told = try await Self.refusal(of: request, over: try await Loopback.streams(), configuration, by: access)
      #expect(start.isEmpty ? told.isEmpty : told.hasPrefix(start), "\(told)")
      var later = configuration
      later.access.tokens = TokenList([])
      let toldLater = try await Self.refusal(of: request, over: try await Loopback.streams(), later, by: access)
      #expect(!toldLater.isEmpty)
    }
  }

  /// Users who can read the tokens file must not be able to make passes.
  @Test(arguments: [false, true])
  func aPassHoldsAtOtherHostsAndEndsWithItsSecret(isFilePublic: Bool) async throws {
    var configuration = try Self.configuration("Tokens=/t\nAnonymous=none")
    configuration.access.isTokensFilePublic = isFilePublic
    let (access, token) = (AccessControl(), try #require(configuration.access.tokens.token(named: "backup")))
    let answer = access.issueReadPass(to: try Key(text: "backup/a"), for: .holder(of: token), Cluster(configuration))
    let pass = try #require(Self.text(answer).split(separator: "\"").dropFirst(3).first)
    let request = "GET /backup/a?pass=\(pass) HTTP/1.1\r\nHost: a\r\n\r\n"
    try await Wire.test { [configuration] in
      let elsewhere = try await Self.refusal(
        of: request, over: try await Loopback.streams(), configuration, by: AccessControl())
      #expect(elsewhere.isEmpty == !isFilePublic)
      var later = configuration
      later.access.tokens = TokenList([Token(name: token.name, digest: token.digest.map { ~$0 }, grants: token.grants)])
      #expect(
        try await Self.refusal(of: request, over: try await Loopback.streams(), later, by: access).hasPrefix("401"))
    }
  }

  @Test(arguments: [
    ("", ""), ("Tokens=/t\nAllowedPeers=127.0.0.0/8", ""),
    ("AllowedPeers=192.0.2.0/24", "127.0.0.1 is not allowed (AllowedPeers=)"),
    ("Tokens=/t\n[Cluster]\nSecret=/s", "nothing says that node2 is a node"),
    (
      "[TLS]\nCertificate=/c\nPrivateKey=/k\nPeerAuthorities=/a\nPeers=required",
      "node2 shows no certificate of its own"
    ),
    (
      "[TLS]\nCertificate=/c\nPrivateKey=/k\nPeerAuthorities=/a\nPeers=accepted\nRequired=all", "the connection must be"
    ),
  ])
  func aNodeIsWhoShowsIt(lines: String, reason: String) async throws {
    let peers = "[Peers]\nnode1=127.0.0.1:1\nnode2=127.0.0.1:2\n"
    try await Wire.test {
      let told = try await Self.refusal(
        of: "GET /a HTTP/1.1\r\nHost: a\r\nKvnode-Relayed-By: node2\r\nKvnode-Peers: x\r\n\r\n",
        over: try await Loopback.streams(), try Self.configuration(lines, peers: peers))
      #expect(reason.isEmpty ? told.isEmpty : told.hasPrefix("403 GET a: \(reason)"), "\(told)")
    }
  }

  /// One that is in no list any more may still ask what has become of it.
  @Test(arguments: [
    ("node2", "GET /a", "192.0.2.1", "node2 shows no"), ("node2", "GET /a", "127.0.0.1", ""),
    ("gone", "GET /a", "127.0.0.1", "gone is not a node of this cluster"), ("gone", "POST /?message", "127.0.0.1", ""),
    ("gone", "POST /?message", "192.0.2.1", "gone shows no certificate of its own"),
  ])
  func aCertificateMakesANodeOfWhoIsListed(name: String, line: String, address: String, reason: String) async throws {
    let host = PeerAddress.Host.address(.v4(0x7F00_0001))
    let certificates = try Certificates()
    try certificates.make(
      "hosts", [("server", [host]), ("asker", [.address(try #require(IPAddress(address[...])))])])
    let server = try TLSContext(
      accepting: certificates.certificate("server"), minimumVersion: .tls13,
      peerAuthoritiesFile: certificates.path("hosts.pem"), clientAuthoritiesFile: nil)
    let client = try TLSContext(
      connectingTo: certificates.path("hosts.pem"), showing: certificates.certificate("asker"))
    try await Wire.test {
      let told = try await Self.refusal(
        of: "\(line) HTTP/1.1\r\nHost: a\r\nKvnode-Relayed-By: \(name)\r\nKvnode-Peers: x\r\nContent-Length: 0\r\n\r\n",
        over: try await Loopback.encryptedStreams(client, server, to: host),
        try Self.configuration(
          "[TLS]\nCertificate=/c\nPrivateKey=/k\nPeerAuthorities=/a\nPeers=required",
          peers: "[Peers]\nnode1=127.0.0.1:1\nnode2=127.0.0.1:2\n"))
      #expect(reason.isEmpty ? told.isEmpty : told.contains(": \(reason)"), "\(told)")
    }
  }

  /// Only what leaves the host must be encrypted.
  @Test(arguments: [false, true]) func theAdminPortWantsEncryptionOfOtherHosts(isOwnHost: Bool) async throws {
    let configuration = try Self.configuration("[TLS]\nCertificate=/c\nPrivateKey=/k\nRequired=all")
    try await Wire.test {
      let streams = try await Loopback.streams()
      let failure = await AccessControl().refusal(
        ofAdmin: RequiredPermission(.status), "GET /status", .none, over: streams.near.take(), isOwnHost: isOwnHost,
        Cluster(configuration))
      #expect(failure?.kind == (isOwnHost ? nil : .forbidden))
    }
  }

  /// The certificate of a client is worth the token of its name, and nothing beside one that is shown.
  @Test(arguments: [
    ("backup", "", ""), ("backup", "AUTH wrong\n", "401 GET backup/a: the token is not known here"),
    ("ended", "", "401 GET backup/a: the token ended was good until"),
    ("other", "", "401 GET backup/a: a token is needed"),
  ])
  func aCertificateStandsForATokenOfItsName(name: String, line: String, start: String) async throws {
    let host = PeerAddress.Host.address(.v4(0x7F00_0001))
    let certificates = try Certificates()
    try certificates.make("hosts", [("server", [host])])
    try certificates.make("people", [(name, [])])
    let server = try TLSContext(
      accepting: certificates.certificate("server"), minimumVersion: .tls12, peerAuthoritiesFile: nil,
      clientAuthoritiesFile: certificates.path("people.pem"))
    let client = try TLSContext(
      connectingTo: certificates.path("hosts.pem"), showing: certificates.certificate(name))
    try await Wire.test {
      let told = try await Self.refusal(
        of: "\(line)GET backup/a\n", over: try await Loopback.encryptedStreams(client, server, to: host),
        try Self.configuration("Tokens=/t\nAnonymous=none"))
      #expect(start.isEmpty ? told.isEmpty : told.hasPrefix(start), "\(told)")
    }
  }
}
