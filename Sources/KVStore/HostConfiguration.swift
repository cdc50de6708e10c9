import KVCore
import KVLinux

/// A host's configuration, read in such a way that an upgrade neither stops the node nor separates it from its values.
///
/// Earlier releases ignored names in the wrong letter case, such as `replicas=` and `[access]`. Such names now take
/// effect. If that would make an upgraded host's configuration unusable, they stay ignored, in as few sections as
/// possible.
///
/// The data directory records these sections, and none is ever added later. Otherwise a later mistake, such as a
/// missing file of access keys, could disable a section that was in force and leave the host unprotected.
package struct HostConfiguration {
  /// The extended attribute that lists the case-sensitive sections, separated by spaces. It is set on the file `id`,
  /// which is never replaced and is in every backup. Earlier releases neither write nor read it.
  static let attribute = "user.kvnode.case-sensitive"
  static let attributeBytesMax = 256

  package private(set) var configuration: Configuration
  package private(set) var warnings: [ConfigurationProblem]
  /// The sections in which names in the wrong letter case are still ignored.
  private let caseSensitiveSections: [String]

  /// Reads the configuration files. `isNode` is false for kvctl. `check` applies further validation to a candidate
  /// configuration.
  package init(
    _ files: ConfigurationFiles, isNode: Bool, check: (Configuration) throws(ConfigurationError) -> Void = { _ in }
  ) throws(ConfigurationError) {
    let earlier = Configuration.caseSensitiveReading(of: try files.read(), hostName: Process.hostName)
    let recorded =
      earlier.sections.isEmpty ? [] : Self.allowedCaseSensitiveSections(among: earlier.sections, earlier.dataDirectory)
    // A client's machine has no store, and nothing to protect.
    let ignorable = recorded ?? (isNode ? [] : earlier.sections)
    var cause: ConfigurationError?
    // A conflict is reported in addition to any other error, because simply correcting the spelling would do harm.
    var conflict: ConfigurationProblem?
    // kvctl cannot run all of the node's checks, so it uses the recorded sections to reach the same result.
    for sections in !isNode && recorded != nil ? [ignorable] : Self.subsets(of: ignorable) {
      do throws(ConfigurationError) {
        var (configuration, warnings) = try files.load(
          isNode: isNode, caseSensitive: Set(sections), isMember: LayoutFile.allowsAbsence)
        if recorded?.contains("Node") == true,
          let found = Self.identityChangeProblem(configuration, earlier.nodeName, earlier.dataDirectory)
        {
          conflict = found
          throw ConfigurationError(problems: [found])
        }
        if !ignorable.isEmpty { try check(configuration) }
        let others = (cause?.problems ?? []).filter { $0 != conflict }
        // Only the conflict goes into the status, which clients can read. The other errors may quote a secret that was
        // written in place of its file's name.
        if let conflict { configuration.ignoredLines.insert(IgnoredLine(conflict), at: 0) }
        warnings.insert(contentsOf: [conflict].compactMap(\.self) + others, at: 0)
        (self.configuration, self.warnings, caseSensitiveSections) = (configuration, warnings, sections)
        return
      } catch {
        cause = cause ?? error
      }
    }
    guard let cause else { preconditionFailure("the empty set is a subset of any set") }
    throw cause
  }

  /// Throws if a line about security is ignored, in which case this configuration must not replace the one in force. A
  /// start is not refused for this reason, because that would make the host's copies unavailable.
  package func checkForReload() throws(ConfigurationError) {
    let lines = configuration.ignoredLines.filter(\.isAboutSecurity).map(\.problem)
    guard !lines.isEmpty else { return }
    let problems = lines.map {
      ConfigurationProblem(
        file: $0.file, line: $0.line, message: "\($0.message) (a security setting must not be ignored)")
    }
    throw ConfigurationError(problems: problems, warnings: warnings.filter { !lines.contains($0) })
  }

  /// Records the case-sensitive sections of this configuration in the data directory, once the configuration is in
  /// force.
  package func record(inDataDirectory path: String) throws(SystemError) {
    let file = try File(path: "\(path)/\(StoreName.identifier)")
    let value = Array(caseSensitiveSections.joined(separator: " ").utf8)
    guard try file.attribute(Self.attribute, bytesMax: Self.attributeBytesMax) != value else { return }
    try file.setAttribute(Self.attribute, value)
  }

  /// Returns those of `sections` that may still be read case-sensitively, according to the store's
  /// record. Returns nil if there is no store.
  private static func allowedCaseSensitiveSections(among sections: [String], _ dataDirectory: String) -> [String]? {
    guard (try? File.status(ofPath: "\(dataDirectory)/\(StoreName.format)")) != nil else { return nil }
    do throws(SystemError) {
      let file = try File(path: "\(dataDirectory)/\(StoreName.identifier)")
      guard let value = try file.attribute(attribute, bytesMax: attributeBytesMax) else { return sections }
      return String(decoding: value, as: UTF8.self).split(separator: " ").map(String.init).filter(sections.contains)
    } catch {
      // The first release wrote no `id` file.
      return error.isAbsent ? sections : []
    }
  }

  /// Returns a problem if a previously ignored line would change the node's data directory, or rename a node that is
  /// listed in `[Peers]`. Such a line must not separate the node from its values or give it another host's place.
  private static func identityChangeProblem(_ configuration: Configuration, _ name: String, _ dataDirectory: String)
    -> ConfigurationProblem?
  {
    let message: String
    if configuration.dataDirectory != dataDirectory {
      message =
        "the values are in \(dataDirectory), not in \(configuration.dataDirectory): remove that line, or move them"
    } else if configuration.nodeName != name, configuration.peers.contains(where: { $0.name == name }) {
      message = "this host is \(name) in [Peers], not \(configuration.nodeName): remove that line"
    } else {
      return nil
    }
    return ConfigurationProblem(file: nil, line: nil, message: message)
  }

  /// Returns all subsets, smallest first. There are at most 8 sections, so this is cheap.
  private static func subsets(of sections: [String]) -> [[String]] {
    sections.reduce([[String]()]) { subsets, section in subsets + subsets.map { $0 + [section] } }
      .sorted { $0.count < $1.count }
  }
}
