import KVCore
import KVDialect
import KVHTTP
import KVLinux

/// A client that reads and changes the cluster's access keys and rules through any host.
struct SettingsClient: Sendable {
  private static let responseBytesMax = 16 << 20
  /// A long timeout, because a change waits for unresponsive hosts.
  private static let responseTimeoutMin = Duration.seconds(60)

  private let nodes: Nodes

  init(_ nodes: Nodes) { self.nodes = nodes }

  /// Stores an access key in the cluster. Adding the same key again is allowed.
  func add(_ token: Token) async throws(CommandError) {
    do throws(CommandError) { try await change(.addToken, Array("\(token.line)\n".utf8)) } catch {
      guard error.status == .unreachable, !error.isUnsent else { throw error }
      throw CommandError(
        .unreachable, "\(error.message); if kvctl access-key list shows \(token.name), revoke it and create it again")
    }
  }

  /// Makes a change, and warns about the hosts that have not confirmed it yet.
  func change(_ request: SettingsRequest, _ body: [UInt8] = []) async throws(CommandError) {
    let absent = try await sendRequest(request, body).unreached
    guard !absent.isEmpty else { return }
    let (subject, verb) = absent.count == 1 ? ("it", "serves") : ("they", "serve")
    Process.writeError(
      "kvctl: warning: not confirmed by \(absent.listed); "
        + "\(subject) will get the change before \(subject) \(verb) with the others again\n")
  }

  /// Prints a listing as a table, or as the host's JSON.
  func show(_ request: SettingsRequest, isJSON: Bool, table: (SettingsResponse) -> String) throws(CommandError)
    -> SettingsResponse
  {
    let answer = try Runtime.value { () async throws(CommandError) in try await sendRequest(request) }
    try StandardOutput().write(isJSON ? "\(answer.text)\n" : table(answer))
    return answer
  }

  /// Prints a note for each rule of the given kinds on a shorter prefix, because those rules also apply to these keys.
  func reportWiderRules(than prefix: [UInt8], _ kinds: Set<PrefixRule.Kind>) async throws(CommandError) {
    guard !kinds.isEmpty, let answer = try? await sendRequest(.listRules) else { return }
    for row in answer.rows where kinds.contains(where: { $0.rawValue == row["kind"] }) {
      let encoded = Array((row["prefix"] ?? "").utf8)
      guard let wider = try? PercentCoding.decode(encoded.span), wider != prefix, prefix.starts(with: wider) else {
        continue
      }
      let text = PrefixRules.text(of: row) ?? ""
      Process.writeError("kvctl: note: the rule of \(PrintableText.escape(wider)) holds too: \(text)\n")
    }
  }

  func sendRequest(_ request: SettingsRequest, _ body: [UInt8] = []) async throws(CommandError) -> SettingsResponse {
    var (head, limits) = (request.head, nodes.configuration.limits)
    limits.idleTimeout = max(limits.idleTimeout, Self.responseTimeoutMin)
    if head.method == "PUT" { head.fields.append("Content-Length", "\(body.count)") }
    let connection = try await NodeConnection.open(nodes.candidates, limits, subject: request.name)
    let answer = try await connection.sendRequest(head, body)
    guard answer.status == 200 else { throw try await connection.failure(answer, method: head.method) }
    let text = try await connection.receiveText(answer, method: head.method, bytesMax: Self.responseBytesMax)
    let date = answer.fields["Date"].flatMap { HTTPDate.parse($0, now: .now) }
    do throws(JSONError) { return try SettingsResponse(parsing: text, date: date) } catch {
      throw CommandError(.failure, "\(request.name): the answer of \(connection.endpoint) cannot be read: \(error)")
    }
  }
}

/// A response about access keys or rules. The parsed strings are escaped, so that they are safe to print to a terminal.
struct SettingsResponse {
  /// The JSON as it was received.
  let text: String
  /// The cluster's time.
  private(set) var date: HTTPDate?
  /// The access keys, rules or changes, each as a dictionary of its JSON members.
  private(set) var rows: [[String: String]] = []
  private(set) var unreached: [String] = []
  private(set) var isExpiryPaused = false
  private(set) var hasUnreadableHistory = false
  /// The region for S3 clients, which only the response to `describeClient` has.
  private(set) var region: String?
  /// The members that only the response to a `SiteRequest` has.
  private(set) var siteFields: [String: String] = [:]
  private(set) var siteLists: [String: [String]] = [:]

  init(parsing bytes: [UInt8], date: HTTPDate? = nil) throws(JSONError) {
    self.date = date
    text = String(decoding: bytes, as: UTF8.self)
    var reader = JSONReader(bytes)
    try reader.readMembers { name, reader throws(JSONError) in
      switch name {
      case "tokens", "rules", "changes": rows = try reader.readElements(Self.row)
      case "unreached": unreached = try reader.readElements(Self.printableValue)
      case "region": region = try Self.printableValue(&reader)
      case "unreadable": hasUnreadableHistory = try !reader.readElements(Self.printableValue).isEmpty
      case "expiry": isExpiryPaused = try reader.readString() == "paused"
      case "time": self.date = try reader.readString("a time") { HTTPDate(timestamp: $0) }
      case "cluster", "store", "now", "restored": siteFields[name] = try Self.printableValue(&reader)
      case "access_keys", "top_level": siteLists[name] = try reader.readElements(Self.printableValue)
      default: try reader.skipValue()
      }
    }
    try reader.finish()
  }

  private static func row(_ reader: inout JSONReader) throws(JSONError) -> [String: String] {
    var row: [String: String] = [:]
    try reader.readMembers { name, reader throws(JSONError) in
      // The node has escaped these members already, so their backslashes must stay.
      let isEscaped = ["before", "after", "text", "failure"].contains(name) || name.hasPrefix("remark.")
      row[name] = try printableValue(&reader, isEscaped: isEscaped)
    }
    return row
  }

  private static func printableValue(_ reader: inout JSONReader) throws(JSONError) -> String {
    try printableValue(&reader, isEscaped: false)
  }

  private static func printableValue(_ reader: inout JSONReader, isEscaped: Bool) throws(JSONError) -> String {
    switch try reader.readValue() {
    case .string(let text): isEscaped ? PrintableText.sanitize(text.utf8) : PrintableText.escape(Array(text.utf8))
    case .integer(let number): "\(number)"
    }
  }
}
