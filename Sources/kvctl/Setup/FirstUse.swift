import KVCore
import KVDialect
import KVHTTP
import KVLinux

/// The last phase of `kvctl init`: tests the cluster, creates the administrator's access key, and prints usage
/// examples.
struct FirstUse: Sendable {
  private static let keyName = "admin"
  private static let settlingTimeout = Duration.seconds(90)
  /// Not indented, because users paste the indented lines of the output into a client's shell unchanged.
  private static let undoAdvice = [
    "",
    "What is deleted or overwritten is gone. To be able to undo that for a week, run kvctl rule set PREFIX/ --keep 7d.",
  ]

  private static let keyAdvice = [
    "The secret of the access key admin is on the host where kvctl init first ran.",
    "If that is lost, run kvctl access-key revoke admin, and kvctl access-key new admin --allow all --s3.",
  ]

  let member: Membership
  /// False if the cluster was already serving clients before this command.
  var isNew = true
  /// Whether existing values must be moved or get more copies, which may take hours.
  var movesValues = false

  private var requiresAccessKeys: Bool { member.configuration.access.usesClusterTokens }

  func run() throws(CommandError) {
    try member.awaitRebalancing(patience: movesValues ? HostChange.settlingTimeout : Self.settlingTimeout)
    let nodes = try member.nodes()
    try Runtime.run { () async throws(CommandError) in try await Self.storeAndFetch(nodes) }
    let output = try StandardOutput()
    try output.write("The cluster serves: a value was stored, fetched and deleted.\n")
    let hasKey = requiresAccessKeys ? try createAdminAccessKey(nodes) : true
    guard isNew || hasKey && requiresAccessKeys else { return }
    try output.write(lines: (hasKey ? usage : Self.keyAdvice) + Self.undoAdvice)
  }

  /// Stores a test value through the first host, then fetches and deletes it through the last.
  private static func storeAndFetch(_ nodes: Nodes) async throws(CommandError) {
    let name = "kvctl-init-\(Hexadecimal.digits(.random(count: 8)))"
    let (target, value, limits) = (
      HTTPTarget(key: Array(name.utf8)), [UInt8].random(count: 1024), nodes.configuration.limits
    )
    let entrance = try await NodeConnection.open(Array(nodes.all.prefix(1)), limits, subject: "PUT \(name)")
    let head = HTTPRequestHead(method: "PUT", target: target, fields: ["Content-Length": "\(value.count)"])
    let answer = try await entrance.sendRequest(head, value)
    guard (200..<300).contains(answer.status) else { throw try await entrance.failure(answer, method: "PUT") }
    let exit = try await NodeConnection.open(Array(nodes.all.suffix(1)), limits, subject: "GET \(name)")
    let fetched = try await exit.fetchBody(HTTPRequestHead(method: "GET", target: target), bytesMax: value.count)
    exit.subject = "DEL \(name)"
    let end = try await exit.sendRequest(HTTPRequestHead(method: "DELETE", target: target))
    guard end.status == 204 else { throw try await exit.failure(end, method: "DELETE") }
    guard fetched == value else { throw CommandError(.checksumMismatch, "GET \(name): other bytes than were stored") }
  }

  /// Creates the administrator's access key if it is pending, and returns whether this host has its secret.
  ///
  /// The secret is written to disk before the cluster learns it, so an interrupted run cannot lose it. The access key
  /// is created only once, so a later run cannot restore it after it has been revoked.
  private func createAdminAccessKey(_ nodes: Nodes) throws(CommandError) -> Bool {
    guard member.files[.adminToken] == nil else { return true }
    guard let text = member.files[.pendingAdminToken]?.settingLines.first else { return false }
    let token = Token(name: Self.keyName, digest: SHA256.digest(Array(text.utf8)), grants: .all, signingSecret: text)
    let isMade = try Runtime.value { () async throws(CommandError) in
      do throws(CommandError) { try await SettingsClient(nodes).add(token) } catch {
        // A cluster restored with `--take-back` already has its access keys.
        guard error.isConflict,
          try await SettingsClient(nodes).sendRequest(.listTokens).rows.contains(where: { $0["name"] == Self.keyName })
        else { throw error }
        return false
      }
      return true
    }
    if isMade { try member.directory.write(.adminToken, [UInt8](lines: [text])) }
    try member.directory.remove(.pendingAdminToken)
    return isMade
  }

  private var usage: [String] {
    let (directory, configuration) = (member.directory, member.configuration)
    let address = (member.peer(named: configuration.nodeName) ?? configuration.peers[0]).address
    guard requiresAccessKeys else {
      return [
        "Every machine that reaches the hosts can read and change all values:", "",
        "  aws --endpoint-url \(ShellWord("http://\(address)")) --no-sign-request s3 ls",
        "  curl -f \(ShellWord("http://\(address)/?list"))",
      ] + netcatExamples(address, opening: "")
    }
    let (secret, authority) = (ShellWord(directory.path(of: .adminToken)), ShellWord(directory.path(of: .authority)))
    return [
      "The access key is \(Self.keyName), and its secret is in \(secret). Clients need that and \(authority):", "",
      "  export AWS_ACCESS_KEY_ID=\(Self.keyName) AWS_SECRET_ACCESS_KEY=$(cat \(secret)) "
        + "AWS_DEFAULT_REGION=\(configuration.s3.reportedRegion)",
      "  aws --endpoint-url \(ShellWord("https://\(address)")) --ca-bundle \(authority) s3 ls",
      "  curl -f --cacert \(authority) -u \"\(Self.keyName):$(cat \(secret))\" \(ShellWord("https://\(address)/?list"))",
    ] + (configuration.tls.required == .no ? netcatExamples(address, opening: "echo \"AUTH $(cat \(secret))\"; ") : [])
      + (configuration.http.servesPage ? ["", "The page is at https://\(address)/ and takes the same secret."] : [])
  }

  private func netcatExamples(_ address: PeerAddress, opening: String) -> [String] {
    ["echo PUT hello; echo world", "echo GET hello", "echo DEL hello"].map {
      "  (\(opening)\($0)) | nc -N \(ShellWord("\(address.host)")) \(address.port)"
    }
  }
}
