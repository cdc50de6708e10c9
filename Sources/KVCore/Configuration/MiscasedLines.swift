/// The lines of a configuration whose section or setting is not written in its documented case, such as `replicas=3`.
package struct MiscasedLines {
  /// The data directory that the configuration names if these lines are ignored.
  package private(set) var dataDirectory = Self.defaultDataDirectory
  private var lines: [(section: String, problem: ConfigurationProblem)] = []

  private static let defaultDataDirectory = Configuration(nodeName: "").dataDirectory

  package init(_ files: [(name: String, contents: [UInt8])]) {
    for (name, contents) in files { read(SettingsFile(name: name, contents: contents)) }
  }

  /// Returns a problem for each line in the given sections, or in any section if `sections` is nil. No problem quotes a
  /// value, which may be a secret.
  package func problems(in sections: [String]?) -> [ConfigurationProblem] {
    lines.filter { sections?.contains($0.section) ?? true }.map(\.problem)
  }

  private mutating func read(_ file: SettingsFile) {
    // Nil below a header that is unknown or miscased.
    var section: String?
    for item in file.items {
      switch item {
      case .section(let written, let line):
        let name = SettingNames.section(named: written)
        section = written == name ? name : nil
        if let name, section == nil { add("[\(name)]", in: name, file: file.name, line: line) }
      case .assignment(let assignment): if let section { read(assignment, in: section) }
      case .malformed: break
      }
    }
  }

  private mutating func read(_ assignment: SettingsFile.Assignment, in section: String) {
    guard let key = ConfigurationReader.keys[section]?.first(where: { SettingNames.match(assignment.key, $0.name) })
    else { return }
    if assignment.key != key.name {
      add("\(key.name)=", in: section, file: assignment.file, line: assignment.line)
    } else if key.name == "DataDirectory" {
      dataDirectory = (try? DirectoryPath.parse(assignment.value)) ?? Self.defaultDataDirectory
    }
  }

  private mutating func add(_ spelling: String, in section: String, file: String, line: Int) {
    guard lines.count < ConfigurationProblemList.countMax else { return }
    let message = "this line was ignored before the upgrade; write \(spelling) to let it take effect, or remove it"
    lines.append((section, ConfigurationProblem(file: file, line: line, message: message)))
  }
}
