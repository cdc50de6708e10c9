import ArgumentParser
import KVCore
import KVHTTP
import KVLinux

/// `kvctl access-key new`.
struct NewToken: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "new", abstract: "Create an access key, and print its secret once.",
    discussion: """
      With ClusterTokens=yes in [Access], as kvctl init sets it, the access key is stored in the cluster and works on \
      all hosts at once. Otherwise it is added to this host's tokens file: copy the new line to every host and reload \
      kvnode there.

      The endpoint, key ID, region and authority go to standard error. On a terminal, so do settings to paste for the \
      shell, the AWS CLI and rclone.
      """)

  private static let usualPermissions = "read,write,delete,list"

  @Argument(help: "The access key's name, which is also its key ID for S3: \(AccessKeyName.syntax)")
  var name: String

  @Option(
    help: ArgumentHelp(
      """
      Permissions, separated by commas: read, create, write, delete, list, status, manage, purge or all (default with \
      --bucket or --prefix: \(usualPermissions)).
      """, valueName: "list"))
  var allow: String?

  @Option(
    name: .customLong("bucket"),
    help: ArgumentHelp(
      "Limit the access key to this bucket, and enable it for S3. May be repeated.", valueName: "name"))
  var buckets: [String] = []

  @Option(
    name: .customLong("prefix"),
    help: ArgumentHelp(
      "Limit the access key to keys with this prefix, percent-encoded as in a URL. May be repeated.",
      valueName: "prefix"))
  var prefixes: [String] = []

  @Option(
    help: ArgumentHelp("The last day (UTC) on which the access key is valid, such as 2027-06-30.", valueName: "day"))
  var until: String?

  @Option(
    help: ArgumentHelp("Add the access key to this tokens file instead of the cluster or Tokens=.", valueName: "file"))
  var file: String?

  @Flag(
    name: .customLong("s3"),
    help:
      """
      Enable the access key for S3, with its name as the access key ID. The hosts then store the secret itself, and \
      not only its hash.
      """)
  var signsS3 = false

  @Option(
    help: ArgumentHelp(
      "Import an S3 access key from another store: read its secret from FILE, or from standard input with -.",
      valueName: "file"),
    completion: .file())
  var secretFile: String?

  @OptionGroup var clientFiles: ClientFileOptions
  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup(visibility: .private) var progress: ProgressOption

  func validate() throws {
    guard allow == nil, buckets.isEmpty, prefixes.isEmpty else { return }
    throw ValidationError("say what the key may do, with --allow, --bucket or --prefix")
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let path = try self.path()
      let text = try secretFile.map(Self.secret) ?? Token.newText
      let token = try token(text)
      guard token.signingSecret != nil || clientFiles.files.allSatisfy({ $0.format == .environment }) else {
        throw CommandError(.usage, "--save-aws and --save-rclone need an access key for S3: add --s3")
      }
      ArgumentWarnings.warn(token.grants.prefixes.map { ArgumentWarnings.of(prefix: $0) })
      if let path {
        try add(token, secret: text, toFile: path)
      } else {
        try addToCluster(token, secret: text)
      }
    }
  }

  private func add(_ token: Token, secret: String, toFile path: String) throws(CommandError) {
    var setup: ClientSetup?
    if clientFiles.files.isEmpty {
      try TokensFile(path: path).add(token)
      // The file may be meant for other hosts, so this host need not have a usable configuration.
      if Terminal.isStandardError, let nodes = try? nodeOptions.load() { setup = clientSetup(token, secret, nodes) }
    } else {
      let saved = clientSetup(token, secret, try nodeOptions.load())
      try clientFiles.write(saved) { () throws(CommandError) in try TokensFile(path: path).add(token) }
      setup = saved
    }
    try report(
      "\(path) has \(name) now; let every host have this line, then run there: systemctl reload kvnode",
      secret: secret, setup)
  }

  private func addToCluster(_ token: Token, secret: String) throws(CommandError) {
    let nodes = try nodeOptions.load()
    let named = buckets.compactMap { try? BucketClient.name(parsing: $0) }
    let region = try Runtime.value { () async throws(CommandError) -> String? in
      for name in named where await BucketClient(nodes: nodes.withShortTimeout).isKnownAbsent(name) {
        Process.writeError(
          "kvctl: note: S3 clients need the bucket, which does not exist yet: kvctl bucket new \(name)\n")
      }
      for prefix in token.grants.prefixes where !prefix.contains(HTTPByte.slash) {
        await PrefixCoverage(prefix, nodes).report()
      }
      // Named hosts need not have this host's configuration.
      guard nodes.hasExplicitEndpoints, token.signingSecret != nil else { return nil }
      return try? await SettingsClient(nodes).sendRequest(.describeClient(host: nil)).region
    }
    let setup = clientSetup(token, secret, nodes, region: region)
    try clientFiles.write(setup) { () throws(CommandError) in
      try Runtime.run { () async throws(CommandError) in try await SettingsClient(nodes).add(token) }
    }
    let warning = secretFile == nil ? "; its secret is not shown again" : ""
    try report("the access key \(name) allows \(token.grants)\(warning)", secret: secret, setup)
  }

  /// Returns the settings with which a client reaches the cluster: at the first named host as kvctl does, or else at
  /// this host, with TLS if the host offers it.
  private func clientSetup(_ token: Token, _ secret: String, _ nodes: Nodes, region: String? = nil) -> ClientSetup {
    let own = nodes.hasExplicitEndpoints ? nil : nodes.all.first { $0.name == nodes.configuration.nodeName }
    let endpoint = own ?? nodes.candidates[0]
    let mayEncrypt = endpoint.tls != nil || !nodes.hasExplicitEndpoints
    let authority = mayEncrypt ? authorityFile(toReach: endpoint.address.host) : nil
    return ClientSetup(
      name: token.name, secret: secret, signsS3: token.signingSecret != nil,
      endpoint: "\(endpoint.tls == nil && authority == nil ? "http" : "https")://\(endpoint.address)",
      region: region ?? nodes.configuration.s3.reportedRegion,
      authorityFile: authority.map { PrintableText.sanitize($0.utf8) })
  }

  private func authorityFile(toReach host: PeerAddress.Host) -> String? {
    if let named = nodeOptions.transportOptions.authoritiesFile { return Process.resolvedPath(named) }
    guard let configuration = try? nodeOptions.configurationOption.load(),
      let authority = ServerAuthority(configuration.tls)
    else { return nil }
    return authority.isNeeded(toReach: host, peers: configuration.peers) ? authority.file : nil
  }

  /// Prints a new secret, the outcome and the client's settings. The texts to paste contain the secret, so they are
  /// printed only to a terminal that shows the secret anyway, and never end up in a script's log.
  private func report(_ outcome: String, secret: String, _ setup: ClientSetup?) throws(CommandError) {
    if secretFile == nil { try StandardOutput().write("\(secret)\n") }
    Process.writeError("kvctl: \(outcome)\n\(setup?.summary ?? "")")
    guard let setup, secretFile == nil, clientFiles.files.isEmpty, Terminal.isStandardOutput, Terminal.isStandardError
    else { return }
    for format in setup.formats { Process.writeError("\n\(setup.text(format))") }
  }

  /// Returns the path of the tokens file, or nil if the access key is to be stored in the cluster.
  private func path() throws(CommandError) -> String? {
    if let file { return file }
    let access = try nodeOptions.configurationOption.load().access
    if access.usesClusterTokens { return nil }
    guard let file = access.tokensFile else {
      if try nodeOptions.load().hasExplicitEndpoints { return nil }
      throw CommandError(
        .configuration,
        "no file for the access key: set ClusterTokens=yes or Tokens= in [Access], or name one by --file")
    }
    guard file.hasPrefix("/") else {
      throw CommandError(.configuration, "Tokens=\(file) is a credential: name the file that it comes from by --file")
    }
    return file
  }

  private static func secret(in path: String) throws(CommandError) -> String {
    let bytes = Token.secretLengthRange
    let contents = try CommandError.wrappingFileError(path) { () throws(SystemError) in
      try File.input(named: path, bytesMax: 8 * bytes.upperBound)
    }
    let lines = TextFile.lines(of: contents).map(TextFile.trimmed).filter { !$0.isEmpty }
    guard lines.count == 1, bytes.contains(lines[0].count), lines[0].allSatisfy(HTTPByte.isVisible) else {
      let expected = "one line with a secret of \(bytes.lowerBound) to \(bytes.upperBound) letters, digits and signs"
      throw CommandError(.usage, "--secret-file \(PrintableText.escape(Array(path.utf8))): expected \(expected)")
    }
    return String(decoding: lines[0], as: UTF8.self)
  }

  private func token(_ text: String) throws(CommandError) -> Token {
    let token = Token(
      name: try CommandError.parsingArgument("the name", name, AccessKeyName.parse),
      digest: SHA256.digest(Array(text.utf8)),
      grants: try CommandError.parsingArgument("--allow and --prefix", try grantsText(), Grants.init(parsing:)),
      until: try until.map { day throws(CommandError) in
        try CommandError.parsingArgument("--until", day, Day.init(parsing:))
      },
      signingSecret: signsS3 || !buckets.isEmpty || secretFile != nil ? text : nil)
    guard token.grants != .none else {
      throw CommandError(.usage, "--allow: an access key that allows nothing is of no use")
    }
    if let day = token.until, day.isOver(at: .now) { throw CommandError(.usage, "--until: \(day) is over") }
    return token
  }

  /// Returns the grants in the syntax that `Grants` parses. Permissions on keys are granted for each prefix, whereas
  /// `status` takes no prefix.
  private func grantsText() throws(CommandError) -> String {
    let allow = allow ?? Self.usualPermissions
    guard !prefixes.isEmpty || !buckets.isEmpty else { return allow }
    guard !allow.contains(where: { ": \t".contains($0) }) else {
      throw CommandError(.usage, "--allow: expected permissions alone, for their prefixes are named by --prefix")
    }
    // An empty prefix from an unset variable must not grant access to all keys, and a blank must not start another
    // grant.
    guard prefixes.allSatisfy({ !$0.isEmpty && !$0.contains(where: \.isWhitespace) }) else {
      throw CommandError(.usage, "--prefix: expected the beginning of a key, percent-encoded")
    }
    let folders = try buckets.map { bucket throws(CommandError) in
      guard let name = try? NodeName.parse(bucket.hasSuffix("/") ? String(bucket.dropLast()) : bucket) else {
        throw CommandError(.usage, "--bucket: expected a bucket's name such as photos; for a part of one use --prefix")
      }
      return "\(name)/"
    }
    let names = allow.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
    let aboutKeys = names.filter { $0 != Permission.status.rawValue }.joined(separator: ",")
    var words = aboutKeys.isEmpty ? [] : (folders + prefixes).map { "\(aboutKeys):\($0)" }
    if names.contains(Permission.status.rawValue) || names.contains("all") {
      words.append(Permission.status.rawValue)
    }
    return words.joined(separator: " ")
  }
}
