import ArgumentParser
import KVCore
import KVDialect
import KVHTTP
import KVLinux

/// `kvctl versions`.
struct Versions: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "List the versions of a key, newest first.",
    usage: """
      kvctl versions [<options>] <key>
      kvctl versions -r [<options>] [<prefix>]
      """,
    discussion: """
      Keys have old versions below a prefix with kvctl rule set --keep, and in a bucket with S3's versioning. Each line \
      has the id, the time, the size, the state, the access key that wrote it, and the key.
      """,
    helpNames: .long)

  @Argument(help: "The key; with -r, the prefix.", completion: .keys)
  var key = ""

  @Flag(name: [.customShort("e"), .customLong("encoded")], help: "Read and print keys percent-encoded, as in a URL.")
  var isEncoded = false

  @Flag(name: [.customShort("r"), .customLong("recursive")], help: "List the versions of all keys with a prefix.")
  var isRecursive = false

  @Flag(name: .shortAndLong, help: "Show sizes with units, such as 1.5 MiB.")
  var humanReadable = false

  @Flag(help: "Show the session of a temporary access key that wrote a version. This costs a request per version.")
  var sessions = false

  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup(visibility: .private) var progress: ProgressOption
  @OptionGroup var json: JSONOption

  func validate() throws {
    guard isRecursive || !key.isEmpty else { throw ValidationError("name a key, or add -r for all keys") }
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let request =
        isRecursive
        ? VersionListRequest(prefix: try KeyText.bytes(key, isEncoded: isEncoded, what: "the prefix"))
        : VersionListRequest(of: try KeyText.key(key, isEncoded: isEncoded))
      let nodes = try nodeOptions.load()
      let text = VersionsText(isJSON: json.isOn, isEncoded: isEncoded, isHumanReadable: humanReadable)
      try Runtime.run { [sessions] () async throws(CommandError) in
        try await Self.list(request, nodes, text, showsSessions: sessions)
      }
    }
  }

  private static func list(_ request: VersionListRequest, _ nodes: Nodes, _ text: VersionsText, showsSessions: Bool)
    async throws(CommandError)
  {
    let output = try StandardOutput()
    let sessions = VersionSessions(nodes: nodes, connections: ConnectionCache(nodes))
    let listing = VersionListing([request], nodes, connections: sessions.connections)
    let isForPeople = Terminal.isStandardOutput && !text.isJSON
    var (text, hasNames) = (text, false)
    while var versions = try await listing.next() {
      for index in versions.indices where showsSessions {
        versions[index].session = try await sessions.session(of: versions[index])
      }
      if !hasNames, versions.contains(where: { $0.writer != nil }) {
        (text.writers, hasNames) = (await writers(nodes), true)
      }
      if isForPeople, text.count == 0, !versions.isEmpty { try output.write(text.header) }
      try output.write(versions.map { text.entry($0) }.joined())
    }
    if text.count == 0, request.listsExactKeyOnly { throw .absent("VERSIONS \(PrintableText.escape(request.prefix))") }
    if text.count == 0, isForPeople, !request.prefix.isEmpty { throw .noKeys("VERSIONS", below: request.prefix) }
    try output.write(text.closing)
  }

  /// Returns the names of the access keys by their `VersionWriter`. The result is empty unless this client may list the
  /// access keys.
  private static func writers(_ nodes: Nodes) async -> [String: String] {
    let names = (try? await SettingsClient(nodes).sendRequest(.listTokens))?.rows.compactMap { $0["name"] } ?? []
    return Dictionary(names.map { (VersionWriter(tokenName: $0).description, $0) }) { first, _ in first }
  }
}

/// The option that selects one version of a key.
struct VersionOption: ParsableArguments {
  /// The alternative name to which `Invocation` rewrites `--version`.
  static let otherName = "version-id"

  @Option(
    name: [.customLong("version"), .customLong(otherName)],
    help: ArgumentHelp("This version of the key, as kvctl versions lists it.", valueName: "id"))
  var id: String?

  func parse() throws(CommandError) -> VersionName? {
    guard let id else { return nil }
    guard let name = VersionName(id.utf8) else {
      let shown = PrintableText.escape(Array(id.utf8))
      throw CommandError(.usage, "--version '\(shown)': expected the id of a version, as kvctl versions lists it")
    }
    return name
  }
}

extension HTTPRequestHead {
  /// Returns a GET or HEAD request for a version, or for the key's current value if `version` is nil.
  static func readRequest(_ operation: Operation, _ key: Key, _ version: VersionName?) -> HTTPRequestHead {
    version.map { VersionRequest.read(ValueRequest(operation, key), $0).head }
      ?? HTTPRequestHead(method: operation == .head ? "HEAD" : "GET", target: HTTPTarget(key: key.bytes))
  }
}
