import KVCore
import KVHTTP
import KVLinux
import SimulationSupport

extension Story {
  /// A temporary access key lives on all hosts, and ends with its parent or its time.
  static let ofSessions = [
    Story("session-of-revoked-key", with: [.readme]) { try await $0.revokeParentOfSession() },
    Story("expired-session", with: [.readme]) { try await $0.outliveSession() },
  ]
}

/// An access key that signs requests without a body, independently of the node's own code for signatures.
private struct SigningKey {
  let id: String
  let secret: String
  var sessionToken: String?

  /// Returns the headers for a request whose target is already in canonical form.
  func headers(_ method: String, _ path: String, query: String = "", service: String) -> [String] {
    let time = HTTPDate.now.timestamp.filter { $0 != "-" && $0 != ":" }
    let scope = [String(time.prefix(8)), "region", service, "aws4_request"]
    let fields = ["host:localhost", "x-amz-date:\(time)"] + (sessionToken.map { ["x-amz-security-token:\($0)"] } ?? [])
    let names = fields.map { $0.prefix { $0 != ":" } }.joined(separator: ";")
    let hash = { (lines: [String]) in Hexadecimal.digits(SHA256.digest(Array(lines.joined(separator: "\n").utf8))) }
    let request = hash([method, "/\(path)", query] + fields + ["", names, hash([])])
    let text = ["AWS4-HMAC-SHA256", time, scope.joined(separator: "/"), request].joined(separator: "\n")
    let signature = (scope + [text]).reduce(Array("AWS4\(secret)".utf8)) { HMACSHA256.code(Array($1.utf8), key: $0) }
    return fields.dropFirst() + [
      "Authorization: AWS4-HMAC-SHA256 Credential=\(id)/\(scope.joined(separator: "/")), SignedHeaders=\(names), "
        + "Signature=\(Hexadecimal.digits(signature))"
    ]
  }
}

extension NodeWorld {
  private static let parent = SigningKey(id: "catalog", secret: "the-secret-of-the-catalog")
  private static let sessionSeconds = 900

  /// A host misses the revocation of the parent, which is then created again with the same name and secret.
  fileprivate func revokeParentOfSession() async throws {
    try await createParent()
    let session = try await assumeRole()
    for host in hosts { host.losePower() }
    try await startAll()
    try await awaitAcceptance(of: session)
    network.isolate(2, true)
    try await reach("the parent is revoked") {
      await [200, 404].contains(client.send("DELETE", "?tokens&name=\(Self.parent.id)", to: 0).status)
    }
    try await checkRefusal(of: session, "of a revoked key")
    network.isolate(2, false)
    try await createParent()
    try await awaitAcceptance(of: try await assumeRole())
    try await checkRefusal(of: session, "of a revoked key")
  }

  fileprivate func outliveSession() async throws {
    try await createParent()
    let session = try await assumeRole()
    try await awaitAcceptance(of: session)
    await pause(Double(Self.sessionSeconds) + 60)
    try await awaitAcceptance(of: Self.parent)
    try await checkRefusal(of: session, "that has expired")
  }

  private func createParent() async throws {
    let (name, secret) = (Self.parent.id, Self.parent.secret)
    let token = Token(name: name, digest: SHA256.digest(Array(secret.utf8)), grants: .all, signingSecret: secret)
    try await reach("the parent is on all hosts") {
      await client.asRoot.send("PUT", "?tokens", [], Array(token.line.utf8), to: 0).text == "{\"unreached\":[]}"
    }
  }

  private func assumeRole() async throws -> SigningKey {
    let query = "Action=AssumeRole&DurationSeconds=\(Self.sessionSeconds)"
    var reply = Reply()
    try await reach("a temporary key is issued") {
      let headers = Self.parent.headers("POST", "", query: query, service: "sts")
      reply = await signingClient.send("POST", "?\(query)", headers, to: 1)
      return reply.status == 200
    }
    return SigningKey(
      id: try required(reply.element("AccessKeyId")), secret: try required(reply.element("SecretAccessKey")),
      sessionToken: reply.element("SessionToken"))
  }

  private var signingClient: SimulatedClient { SimulatedClient(network: network, driver: driver, accessKey: nil) }

  private func isAccepted(_ key: SigningKey, at host: SimulatedHost) async -> Bool {
    let path = "absent/key"
    return await signingClient.send("GET", path, key.headers("GET", path, service: "s3"), to: host.index).status == 404
  }

  private func awaitAcceptance(of key: SigningKey) async throws {
    for host in hosts { try await reach("\(host.name) accepts the key") { await isAccepted(key, at: host) } }
  }

  private func checkRefusal(of session: SigningKey, _ kind: String) async throws {
    for host in hosts where await isAccepted(session, at: host) {
      throw Violation("\(host.name) has served a session \(kind)")
    }
  }
}
