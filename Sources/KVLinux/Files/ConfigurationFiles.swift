import KVCore

/// Finds and reads the configuration's files: the main one, then the drop-ins beside it in name order.
package struct ConfigurationFiles: Sendable {
  /// The main file where no argument names another.
  package static let standardPath = "/etc/kvnode.conf"
  package static let offerName = "offer.sealed"
  /// The drop-in in which kvctl keeps the list of hosts, and the comment that numbers its versions.
  package static let (listName, revisionOpening) = ("cluster.conf", "# Revision ")
  private static let bytesMax = 1 << 20

  /// The main file; its drop-ins are `*.conf` in the directory of that name with `.d` added.
  package let path: String
  /// Whether it is an error that the main file is missing: it is where the user named it.
  let isRequired: Bool

  /// The files that go with a main file; nil stands for the standard one, which may be missing.
  package init(named path: String?) {
    self.path = path ?? Self.standardPath
    isRequired = path != nil
  }

  /// The checked configuration and what is odd about it.
  ///
  /// `isNode` is false for a reader that is no node of the cluster itself: it need not be one of the peers. The others are
  /// as `Configuration` has them.
  package func load(
    isNode: Bool = true, caseSensitive: Set<String> = [],
    isMember: (_ name: String, _ dataDirectory: String) -> Bool = { _, _ in false }
  ) throws(ConfigurationError) -> (configuration: Configuration, warnings: [ConfigurationProblem]) {
    let files = try read()
    var (configuration, warnings) = try Configuration.parse(
      files: files, hostName: Process.hostName, isNode: isNode, caseSensitive: caseSensitive, isMember: isMember)
    configuration.isManaged = files.contains {
      $0.name == "\(path).d/\(Self.listName)" && $0.contents.contains(Self.revisionOpening.utf8)
    }
    for name in try dropInDirectory() where Self.isMisnamed(name) {
      let problem = ConfigurationProblem(
        file: name, line: nil, message: "ignored, because its name does not end in .conf")
      configuration.ignoredLines.append(IgnoredLine(problem))
      warnings.append(problem)
    }
    if path.hasSuffix(".conf") { configuration.offerFile = "\(path.dropLast(".conf".count))/\(Self.offerName)" }
    if isNode { try Self.readBesides(&configuration, &warnings) }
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

  /// The status of each file that a reload would read, by its path. It changes whenever one of them does.
  package func statuses(for configuration: Configuration) -> [String: File.Status] {
    let named = [configuration.access.tokensFile, configuration.cluster.secretFile].compactMap(\.self)
    var statuses: [String: File.Status] = [:]
    for name in [path] + ((try? dropInDirectory()) ?? []) + named.filter({ $0.hasPrefix("/") }) {
      statuses[name] = try? File.status(ofPath: name)
    }
    return statuses
  }

  /// Whether a file is probably meant as a drop-in, unlike a backup or one that was renamed to switch it off.
  private static func isMisnamed(_ name: String) -> Bool {
    !name.hasSuffix(".conf") && [".conf", ".conf.txt"].contains(where: name.lowercased().hasSuffix)
  }

  /// Reads the files that the configuration names.
  private static func readBesides(
    _ configuration: inout Configuration, _ warnings: inout [ConfigurationProblem]
  ) throws(ConfigurationError) {
    do throws(ConfigurationError) {
      if let name = configuration.access.tokensFile {
        let path = try credentialPath(name, "Tokens")
        // No other user may be able to add one. Their hashes may be read by all.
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
        try checkUnsigned(configuration, path, &warnings)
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

  /// Nodes need no token: where those pass that sign nothing, and any host can be one, no client needs one.
  private static func checkUnsigned(
    _ configuration: Configuration, _ path: String, _ warnings: inout [ConfigurationProblem]
  ) throws(ConfigurationError) {
    guard configuration.cluster.secret?.acceptsUnsigned == true else { return }
    let access = configuration.access
    if access.usesClusterTokens, configuration.tls.betweenNodes != .required {
      let message = "unsigned: expected no such line beside ClusterTokens=yes: hosts send each other the keys"
      throw ConfigurationError(problems: [ConfigurationProblem(file: path, line: nil, message: message)])
    }
    guard access.isGuarded, access.allowedPeers.isEmpty, configuration.tls.betweenNodes != .required else {
      let message = "nodes that sign nothing are accepted too (unsigned)"
      return warnings.append(ConfigurationProblem(file: path, line: nil, message: message))
    }
    let message = "unsigned: expected AllowedPeers= beside it, where Tokens= or Anonymous= is set"
    throw ConfigurationError(problems: [ConfigurationProblem(file: path, line: nil, message: message)])
  }

  /// Where a credential lies; a path is its own.
  private static func credentialPath(_ name: String, _ key: String) throws(ConfigurationError) -> String {
    if name.hasPrefix("/") { return name }
    guard let directory = Process.environment("CREDENTIALS_DIRECTORY") else {
      let message = "\(key)=\(name): no credential is passed here (LoadCredential= of systemd): expected one, or a path"
      throw ConfigurationError(problems: [ConfigurationProblem(file: nil, line: nil, message: message)])
    }
    return "\(directory)/\(name)"
  }

  /// What is in a file that not every user may read.
  private static func secretContents(of path: String) throws(ConfigurationError) -> [UInt8] {
    try contents(of: path, "read or write", "g-w,o-rwx") { $0.isWritableByOthers || $0.isReadableByAll }
  }

  /// A file's contents, unless other users have the forbidden `access` to it. `remedy` is the mode for chmod(1).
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
      // One byte more than allowed, so that a larger file is refused rather than cut.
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
