import KVCore
import KVLinux

/// A host's configuration, read so that an upgrade neither stops the node nor separates it from its values.
///
/// Earlier releases ignored names in another case, such as `replicas=` and `[access]`. These count now. But if that makes the
/// configuration of an upgraded host unusable, they stay ignored, in as few sections as possible.
///
/// The data directory records these sections, and no other is ever added. Otherwise a later mistake, such as a missing tokens'
/// file, would switch off a section that was in force, and open the host.
package struct HostConfiguration {
  /// The names of the sections, separated by spaces. It is kept with the file `id`, which is never replaced and is in every backup.
  /// Earlier releases neither write nor read it.
  static let attribute = "user.kvnode.case-sensitive"
  static let attributeBytesMax = 256

  package private(set) var configuration: Configuration
  package private(set) var warnings: [ConfigurationProblem]
  /// The sections in which names in another case are still ignored.
  private let caseSensitive: [String]

  /// Reads the files. `isNode` is false for kvctl; `check` makes further checks of a candidate.
  package init(
    _ files: ConfigurationFiles, isNode: Bool, check: (Configuration) throws(ConfigurationError) -> Void = { _ in }
  ) throws(ConfigurationError) {
    let earlier = Configuration.caseSensitiveReading(of: try files.read(), hostName: Process.hostName)
    let recorded = earlier.sections.isEmpty ? [] : Self.sections(among: earlier.sections, earlier.dataDirectory)
    // A client's machine has no store, and nothing to protect.
    let ignorable = recorded ?? (isNode ? [] : earlier.sections)
    var cause: ConfigurationError?
    // Reported beside any other cause: the user must not just correct the spelling.
    var conflict: ConfigurationProblem?
    // kvctl cannot make all of the node's checks, and must come to the same result.
    for sections in !isNode && recorded != nil ? [ignorable] : Self.subsets(of: ignorable) {
      do throws(ConfigurationError) {
        var (configuration, warnings) = try files.load(
          isNode: isNode, caseSensitive: Set(sections), isMember: LayoutFile.allowsAbsence)
        if recorded?.contains("Node") == true,
          let found = Self.conflict(configuration, earlier.nodeName, earlier.dataDirectory)
        {
          conflict = found
          throw ConfigurationError(problems: [found])
        }
        if !ignorable.isEmpty { try check(configuration) }
        let others = (cause?.problems ?? []).filter { $0 != conflict }
        // The other causes may quote a secret that stands in the place of its file, and clients can read the status.
        if let conflict { configuration.ignoredLines.insert(IgnoredLine(conflict), at: 0) }
        warnings.insert(contentsOf: [conflict].compactMap(\.self) + others, at: 0)
        (self.configuration, self.warnings, caseSensitive) = (configuration, warnings, sections)
        return
      } catch {
        cause = cause ?? error
      }
    }
    guard let cause else { preconditionFailure("the empty set is a subset of any set") }
    throw cause
  }

  /// Fails if the configuration is not to replace one that is in force. A start is not refused for this: it would take the
  /// host's copies away.
  package func checkForReload() throws(ConfigurationError) {
    let lines = configuration.ignoredLines.filter(\.isAboutSecurity).map(\.problem)
    guard !lines.isEmpty else { return }
    let problems = lines.map {
      ConfigurationProblem(
        file: $0.file, line: $0.line, message: "\($0.message) (a security setting must not be ignored)")
    }
    throw ConfigurationError(problems: problems, warnings: warnings.filter { !lines.contains($0) })
  }

  /// Records in the node's data directory that this configuration is in force.
  package func record(inDataDirectory path: String) throws(SystemError) {
    let file = try File(path: "\(path)/\(StoreName.identifier)")
    let value = Array(caseSensitive.joined(separator: " ").utf8)
    guard try file.attribute(Self.attribute, bytesMax: Self.attributeBytesMax) != value else { return }
    try file.setAttribute(Self.attribute, value)
  }

  /// Those of the sections that have not been in force in any case with the store; nil if there is no store.
  private static func sections(among sections: [String], _ dataDirectory: String) -> [String]? {
    guard (try? File.status(ofPath: "\(dataDirectory)/\(StoreName.format)")) != nil else { return nil }
    do throws(SystemError) {
      let file = try File(path: "\(dataDirectory)/\(StoreName.identifier)")
      guard let value = try file.attribute(attribute, bytesMax: attributeBytesMax) else { return sections }
      return String(decoding: value, as: UTF8.self).split(separator: " ").map(String.init).filter(sections.contains)
    } catch {
      // The first release has no such file.
      return error.isAbsent ? sections : []
    }
  }

  /// A line that never had an effect must not move the node away from its values, nor give it another host's place.
  private static func conflict(_ configuration: Configuration, _ name: String, _ dataDirectory: String)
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

  /// All subsets, the smallest first. There are 8 sections.
  private static func subsets(of sections: [String]) -> [[String]] {
    sections.reduce([[String]()]) { subsets, section in subsets + subsets.map { $0 + [section] } }
      .sorted { $0.count < $1.count }
  }
}
