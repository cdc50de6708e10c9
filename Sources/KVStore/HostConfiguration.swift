import KVCore
import KVLinux

/// A host's configuration, as the node and kvctl read it.
package struct HostConfiguration {
  package let configuration: Configuration
  package let warnings: [ConfigurationProblem]

  /// Reads the configuration files. `isNode` is false for kvctl.
  package init(_ files: ConfigurationFiles, isNode: Bool) throws(ConfigurationError) {
    (configuration, warnings) = try files.load(isNode: isNode, isMember: LayoutFile.allowsAbsence)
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
}
