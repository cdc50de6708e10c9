import KVCore

/// Finds and reads the configuration files: first the main file, then its drop-ins in name order.
package struct ConfigurationFiles: Sendable {
  /// The default path of the main file.
  package static let standardPath = "/etc/kvnode.conf"
  package static let sealedOfferFileName = "offer.sealed"
  /// The name of the drop-in in which kvctl keeps the list of hosts, and the start of the comment that holds its
  /// revision number.
  package static let (listName, revisionOpening) = ("cluster.conf", "# Revision ")
  private static let bytesMax = 1 << 20

  /// The path of the main file. Its drop-ins are the files `<path>.d/*.conf`.
  package let path: String
  /// Whether a missing main file is an error. True if the user gave the path explicitly.
  let isRequired: Bool

  /// Uses the main file at `path`. Nil selects the default path, and that file may be missing.
  package init(named path: String?) {
    self.path = path ?? Self.standardPath
    isRequired = path != nil
  }

  /// Reads and validates the configuration, and returns it with any warnings.
  ///
  /// Pass false for `isNode` if the caller is not a node of the cluster and therefore need not be listed among the
  /// peers. The other parameters are passed to `Configuration.parse`.
  package func load(
    isNode: Bool = true, isMember: (_ name: String, _ dataDirectory: String) -> Bool = { _, _ in false }
  ) throws(ConfigurationError) -> (configuration: Configuration, warnings: [ConfigurationProblem]) {
    let files = try read()
    var (configuration, warnings) = try Configuration.parse(
      files: files, hostName: Process.hostName, isNode: isNode, isMember: isMember)
    configuration.isManaged = files.contains {
      $0.name == "\(path).d/\(Self.listName)" && $0.contents.contains(Self.revisionOpening.utf8)
    }
    for name in try dropInDirectory() where Self.isMisnamed(name) {
      let problem = ConfigurationProblem(
        file: name, line: nil, message: "ignored, because its name does not end in .conf")
      configuration.ignoredLines.append(IgnoredLine(problem))
      warnings.append(problem)
    }
    if path.hasSuffix(".conf") {
      configuration.offerFile = "\(path.dropLast(".conf".count))/\(Self.sealedOfferFileName)"
    }
    if isNode { try Self.readReferencedFiles(&configuration, &warnings) }
    return (configuration, warnings)
  }

  /// The names and contents of the files, in the order in which they apply.
  package func read() throws(ConfigurationError) -> [(name: String, contents: [UInt8])] {
    var files: [(name: String, contents: [UInt8])] = []
    if let main = try contents(of: path, isRequired: isRequired) { files.append((path, main)) }
    for name in try dropInDirectory() where name.hasSuffix(".conf") {
      if let dropIn = try contents(of: name, isRequired: true) { files.append((name, dropIn)) }
    }
    return files
  }

  /// Returns the status of each file that a reload would read, keyed by path. The result changes whenever one of the
  /// files does.
  package func statuses(for configuration: Configuration) -> [String: File.Status] {
    let named = [configuration.access.tokensFile, configuration.cluster.secretFile].compactMap(\.self)
    var statuses: [String: File.Status] = [:]
    for name in [path] + ((try? dropInDirectory()) ?? []) + named.filter({ $0.hasPrefix("/") }) {
      statuses[name] = try? File.status(ofPath: name)
    }
    return statuses
  }

  /// Returns whether a file was probably meant as a drop-in but has a wrong extension. Backups and files that were
  /// renamed to disable them do not count.
  private static func isMisnamed(_ name: String) -> Bool {
    !name.hasSuffix(".conf") && [".conf", ".conf.txt"].contains(where: name.lowercased().hasSuffix)
  }

  /// Reads the other files that the configuration refers to (tokens, cluster secret, TLS keys), and checks their
  /// permissions.
  private static func readReferencedFiles(
    _ configuration: inout Configuration, _ warnings: inout [ConfigurationProblem]
  ) throws(ConfigurationError) {
    do throws(ConfigurationError) {
      if let name = configuration.access.tokensFile {
        let path = try credentialPath(name, "Tokens")
        // No other user may be able to add an access key. A file that holds only hashes may be world-readable.
        let contents = try contents(of: path, "write", "go-w") { status in
          configuration.access.isTokensFilePublic = status.isReadableByAll
          return status.isWritableByOthers
        }
        configuration.access.tokens = try TokenList(parsing: contents, named: path)
        if configuration.access.tokens.hasSecrets { _ = try secretContents(of: path) }
      }
      if let name = configuration.cluster.secretFile {
        let path = try credentialPath(name, "Secret")
        let contents = try secretContents(of: path)
        configuration.cluster.secret = try ClusterSecret(parsing: contents, named: path)
        try checkUnsignedPeersAreSafe(configuration, path, &warnings)
      }
      if let name = configuration.tls.privateKeyFile {
        let path = try credentialPath(name, "PrivateKey")
        _ = try secretContents(of: path)
        configuration.tls.privateKeyFile = path
      }
      if let path = configuration.tls.sitesFile { _ = try secretContents(of: path) }
    } catch {
      throw ConfigurationError(problems: error.problems, warnings: warnings)
    }
  }

  /// Rejects a secret file that accepts unsigned peers if that would defeat access control, and otherwise warns about
  /// it. Peers need no access key, so if any host could act as an unsigned peer, any client could bypass the access
  /// keys.
  private static func checkUnsignedPeersAreSafe(
    _ configuration: Configuration, _ path: String, _ warnings: inout [ConfigurationProblem]
  ) throws(ConfigurationError) {
    guard configuration.cluster.secret?.acceptsUnsigned == true else { return }
    let access = configuration.access
    if access.usesClusterTokens, configuration.tls.betweenNodes != .required {
      let message = "unsigned: expected no such line beside ClusterTokens=yes: hosts send each other the keys"
      throw ConfigurationError(problems: [ConfigurationProblem(file: path, line: nil, message: message)])
    }
    guard access.checksPermissions, access.allowedPeers.isEmpty, configuration.tls.betweenNodes != .required else {
      let message = "nodes that sign nothing are accepted too (unsigned)"
      return warnings.append(ConfigurationProblem(file: path, line: nil, message: message))
    }
    let message = "unsigned: expected AllowedPeers= beside it, where Tokens= or Anonymous= is set"
    throw ConfigurationError(problems: [ConfigurationProblem(file: path, line: nil, message: message)])
  }

  /// Returns the path of a systemd credential. An absolute path is returned unchanged.
  private static func credentialPath(_ name: String, _ key: String) throws(ConfigurationError) -> String {
    if name.hasPrefix("/") { return name }
    guard let directory = Process.environment("CREDENTIALS_DIRECTORY") else {
      let message = "\(key)=\(name): no credential is passed here (LoadCredential= of systemd): expected one, or a path"
      throw ConfigurationError(problems: [ConfigurationProblem(file: nil, line: nil, message: message)])
    }
    return "\(directory)/\(name)"
  }

  /// Returns the contents of a secret file. Fails if the file is world-readable, or writable by anyone but its owner.
  private static func secretContents(of path: String) throws(ConfigurationError) -> [UInt8] {
    try contents(of: path, "read or write", "g-w,o-rwx") { $0.isWritableByOthers || $0.isReadableByAll }
  }

  /// Returns a file's contents, or fails if `isOpen` finds its permissions too wide. The error message names the
  /// forbidden `access` and suggests `remedy` as the mode for chmod(1).
  private static func contents(
    of path: String, _ access: String, _ remedy: String, unless isOpen: (File.Status) -> Bool
  ) throws(ConfigurationError) -> [UInt8] {
    let contents: [UInt8]?
    do throws(SystemError) {
      let file = try File(path: path)
      contents = isOpen(try file.status()) ? nil : try file.contents(bytesMax: bytesMax + 1)
    } catch {
      throw unreadable(path, error)
    }
    if let contents { return contents }
    let message = "others can \(access) this file; run chmod \(remedy) \(path)"
    throw ConfigurationError(problems: [ConfigurationProblem(file: path, line: nil, message: message)])
  }

  private func dropInDirectory() throws(ConfigurationError) -> [String] {
    let directoryPath = path + ".d"
    do throws(SystemError) {
      let names = try Directory(path: directoryPath).names()
      return names.filter { !$0.hasPrefix(".") }.sorted().map { "\(directoryPath)/\($0)" }
    } catch  where error.isAbsent {
      return []
    } catch {
      throw Self.unreadable(directoryPath, error)
    }
  }

  private func contents(of path: String, isRequired: Bool) throws(ConfigurationError) -> [UInt8]? {
    do throws(SystemError) {
      // Read one byte more than is allowed, so that a larger file is refused instead of being truncated.
      return try File(path: path).contents(bytesMax: Self.bytesMax + 1)
    } catch  where error.isAbsent && !isRequired {
      return nil
    } catch {
      throw Self.unreadable(path, error)
    }
  }

  private static func unreadable(_ path: String, _ error: SystemError) -> ConfigurationError {
    ConfigurationError(
      problems: [ConfigurationProblem(file: path, line: nil, message: "cannot be read: \(error.reason)")])
  }
}
