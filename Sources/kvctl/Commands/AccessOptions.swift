import ArgumentParser
import KVCore
import KVHTTP
import KVLinux

/// The option and environment variables that supply the caller's access key.
struct TokenOption: ParsableArguments {
  static let variable = "KVNODE_TOKEN"
  static let fileVariable = "KVNODE_TOKEN_FILE"
  private static let bytesMax = 2048
  private static let fileBytesMax = 2 * bytesMax

  @Option(
    name: .customLong("token-file"),
    help: ArgumentHelp(
      """
      Read the secret of the access key from FILE, which must be private to its owner (default: KVNODE_TOKEN_FILE, \
      else the secret in KVNODE_TOKEN, else /etc/kvnode/root.token for root on a host of the cluster).
      """,
      valueName: "file"),
    completion: .file())
  var file: String?

  /// Returns the secret of the access key, or nil if none is specified.
  func load() throws(CommandError) -> String? {
    if let file = file ?? Process.environment(Self.fileVariable) { return try Self.token(in: file) }
    guard let text = Process.environment(Self.variable) else { return nil }
    return try Self.validatedAccessKey(Array(text.utf8), Self.variable)
  }

  /// Whether an access key is specified, by option or in the environment.
  var isSet: Bool { (file ?? Process.environment(Self.fileVariable) ?? Process.environment(Self.variable)) != nil }

  static func token(in path: String) throws(CommandError) -> String { try validatedAccessKey(read(path), path) }

  private static func read(_ path: String) throws(CommandError) -> [UInt8] {
    let file = try SecretFile.open(path, with: "access key")
    return try CommandError.wrappingFileError(path) { () throws(SystemError) in
      try file.contents(bytesMax: fileBytesMax + 1)
    }
  }

  private static func validatedAccessKey(_ contents: [UInt8], _ source: String) throws(CommandError) -> String {
    if let problem = TextFile.encodingProblem(of: contents) {
      throw CommandError(.configuration, "\(source): \(problem)")
    }
    let lines = TextFile.lines(of: contents).map(TextFile.trimmed).filter { !$0.isEmpty }
    guard contents.count <= fileBytesMax, lines.count == 1, let token = lines.first, token.count <= bytesMax,
      token.allSatisfy(HTTPByte.isVisible)
    else {
      throw CommandError(
        .configuration, "\(source): expected the secret of an access key, in one line of at most \(bytesMax) characters"
      )
    }
    return String(decoding: token, as: UTF8.self)
  }
}

/// A file that only its owner may read.
enum SecretFile {
  /// Opens the file, and throws if other users can read or write it. `secret` describes the contents in that error.
  static func open(_ path: String, with secret: String) throws(CommandError) -> File {
    let file = try CommandError.wrappingFileError(path) { () throws(SystemError) in try File(path: path) }
    let status = try CommandError.wrappingFileError(path) { () throws(SystemError) in try file.status() }
    guard !status.isOpenToOthers else {
      throw CommandError(
        .configuration, "others can read or write the \(secret) in \(path); run chmod 600 \(ShellWord(path))")
    }
    return file
  }
}

/// The options for authentication and TLS on connections to nodes.
struct TransportOptions: ParsableArguments {
  static let authoritiesVariable = "KVNODE_CA"
  static let certificateVariable = "KVNODE_CERT"
  static let keyVariable = "KVNODE_KEY"

  @OptionGroup var tokenOption: TokenOption

  @Option(
    name: .customLong("ca"),
    help: ArgumentHelp(
      """
      Use TLS, and trust the certificate authorities in this PEM file (default: KVNODE_CA, else the system's \
      authorities and PeerAuthorities= of the configuration).
      """,
      valueName: "file"),
    completion: .file())
  var authorities: String?

  @Option(
    name: .customLong("cert"),
    help: ArgumentHelp(
      """
      Use TLS, and authenticate with the client certificate in this PEM file instead of an access key (default: \
      KVNODE_CERT).
      """,
      valueName: "file"),
    completion: .file())
  var certificate: String?

  @Option(
    name: .customLong("key"),
    help: ArgumentHelp(
      "The private key of --cert, in a PEM file that is private to its owner (default: KVNODE_KEY).",
      valueName: "file"),
    completion: .file())
  var key: String?

  /// The file of authorities that the user has named, by option or in the environment.
  var authoritiesFile: String? { authorities ?? Process.environment(Self.authoritiesVariable) }

  /// Returns the connection options. TLS is also used if the configuration says that nodes require it.
  func load(_ configuration: Configuration, _ nodes: [NodeAddress] = []) throws(CommandError)
    -> Endpoint.ConnectionOptions
  {
    let file = authoritiesFile
    let rootToken = try rootToken(configuration, nodes)
    var connectionOptions = Endpoint.ConnectionOptions(token: rootToken == nil ? try tokenOption.load() : rootToken)
    connectionOptions.isTokenFound = rootToken != nil
    connectionOptions.needsRoot = !hasCredentials && RootToken.isUnreadable(configuration)
    // A user who names one node with https:// does not want the access key sent to the others in clear text.
    let isAsked =
      nodes.contains { $0.isEncrypted == true } || connectionOptions.isTokenFound && RootToken.needsTLS(configuration)
    let shown = try clientCertificate()
    guard file != nil || shown != nil || configuration.tls.required != .no || isAsked else { return connectionOptions }
    // A self-signed certificate is its own authority.
    let configured = configuration.tls.peerAuthoritiesFile ?? configuration.tls.certificateFile
    if let file {
      connectionOptions.authorityAdvice = "its authority is not in \(file): name another file with --ca"
    } else if let configured {
      do throws(SystemError) { _ = try File(path: configured) } catch {
        connectionOptions.authorityAdvice =
          "\(configured) cannot be read (\(error.reason)): \(connectionOptions.authorityAdvice)"
      }
    }
    do throws(TLSError) {
      connectionOptions.tls = try TLSContext(
        connectingTo: file, furtherAuthoritiesFile: configured, showing: shown,
        asksForHosts: connectionOptions.isTokenFound || nodes.isEmpty)
    } catch {
      throw CommandError(.configuration, "\(error)")
    }
    return connectionOptions
  }

  /// Whether the user has specified an access key or a client certificate.
  var hasCredentials: Bool {
    tokenOption.isSet || (certificate ?? Process.environment(Self.certificateVariable)) != nil
  }

  /// Returns root's access key if it may be sent to these nodes and the user has specified no other credential.
  func rootToken(_ configuration: Configuration, _ nodes: [NodeAddress]) throws(CommandError) -> String? {
    guard !hasCredentials, RootToken.configuredAddresses(nodes, in: configuration) == nodes else { return nil }
    return try RootToken.load(configuration)
  }

  private func clientCertificate() throws(CommandError) -> TLSContext.Certificate? {
    let certificate = certificate ?? Process.environment(Self.certificateVariable)
    let key = key ?? Process.environment(Self.keyVariable)
    guard let certificate, let key else {
      guard certificate == nil, key == nil else { throw CommandError(.usage, "--cert and --key need each other") }
      return nil
    }
    _ = try SecretFile.open(key, with: "key")
    return TLSContext.Certificate(file: certificate, privateKeyFile: key)
  }
}
