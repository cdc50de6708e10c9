/// A line of the configuration that has no effect.
package struct IgnoredLine: Sendable, Equatable {
  /// The line, and why it is ignored.
  package let problem: ConfigurationProblem
  /// Whether the line appears intended to restrict access or enable encryption, so that the host may be more open than
  /// intended.
  package let isAboutSecurity: Bool

  package init(_ problem: ConfigurationProblem, isAboutSecurity: Bool = false) {
    (self.problem, self.isAboutSecurity) = (problem, isAboutSecurity)
  }
}

/// The names of all sections and settings, with suggestions for misspelled names.
enum SettingNames {
  /// A setting and its section.
  struct Setting {
    let section: String
    let key: String

    var isAboutSecurity: Bool { SettingNames.isAboutSecurity(section: section) || key == "Secret" }
  }

  static let sections = ["Node", "Cluster", "Peers", "Limits", "Access", "TLS", "HTTP", "S3"]

  /// Names that other servers use.
  private static let sectionSynonyms = ["ssl": "TLS", "https": "TLS", "auth": "Access", "security": "Access"]

  static func isAboutSecurity(section: String) -> Bool { section == "Access" || section == "TLS" }

  /// Returns whether the names are equal, ignoring ASCII case.
  static func match(_ word: String, _ name: String) -> Bool {
    word.utf8.count == name.utf8.count && word.lowercased() == name.lowercased()
  }

  /// Returns the documented name of the section that a header names, in any case; nil if there is none.
  static func section(named written: String) -> String? {
    let word = String(decoding: TextFile.trimmed(Array(written.utf8)[...]), as: UTF8.self)
    return sections.first { match(word, $0) }
  }

  static func nearestSection(to word: String) -> String? {
    sectionSynonyms[word.lowercased()] ?? nearest(to: word, among: sections)
  }

  /// Returns the setting named `word` in any section, or else the most similar setting, preferring those of `section`.
  static func nearestSetting(to word: String, in section: String?) -> Setting? {
    let all = sections.flatMap { name in
      (ConfigurationReader.keys[name] ?? []).map { Setting(section: name, key: $0.name) }
    }
    let own = all.filter { $0.section == section }.map(\.key)
    let key =
      all.first { match(word, $0.key) }?.key ?? nearest(to: word, among: own)
      ?? nearest(to: word, among: all.map(\.key))
    return all.first { $0.key == key }
  }

  /// Finds `Replicas` for `Replcas`, `MaxValueSize` for `max_value_size` and `Certificate` for `CertificateFile`.
  private static func nearest(to word: String, among names: [String]) -> String? {
    let plain = word.lowercased().filter { $0.isLetter || $0.isNumber }
    let lowered = names.map { $0.lowercased() }
    let stem = plain.hasSuffix("file") || plain.hasSuffix("path") ? String(plain.dropLast(4)) : plain
    let found =
      Spelling.nearest(to: stem, among: lowered) { min(max($0.count / 3, 1), 2) }
      ?? lowered.first { $0.count > 5 && (plain.hasPrefix($0) || plain.hasSuffix($0)) }
    return names.first { $0.lowercased() == found }
  }
}

extension IgnoredLine {
  /// Describes the header of an unknown section. `keys` are the keys of the lines in that section.
  init(unknownSection name: String, keys: [String], file: String, line: Int) {
    let nearest = SettingNames.nearestSection(to: name)
    let settings = keys.lazy.compactMap { SettingNames.nearestSetting(to: $0, in: nearest) }
    let advice =
      (nearest ?? settings.first?.section).map { "did you mean [\($0)]?" }
      ?? "known are \(SettingNames.sections.map { "[\($0)]" }.joined(separator: ", "))"
    let message = "[\(ConfigurationProblem.shortened(name))]: unknown section, ignored; \(advice)"
    // A section meant for another program must not block reloads merely because one of its keys is a common word.
    let hasSecurityKey = keys.contains { key in
      guard let setting = SettingNames.nearestSetting(to: key, in: nearest), setting.isAboutSecurity else {
        return false
      }
      return nearest != nil
        || SettingNames.match(key, setting.key) && !["Open", "Peers", "Required"].contains(setting.key)
    }
    self.init(
      ConfigurationProblem(file: file, line: line, message: message),
      isAboutSecurity: nearest.map(SettingNames.isAboutSecurity) == true || hasSecurityKey)
  }

  /// Describes an assignment whose key is unknown in its section.
  init(unknownKey assignment: SettingsFile.Assignment, in section: String) {
    let nearest = SettingNames.nearestSetting(to: assignment.key, in: section)
    let advice =
      nearest.map { "did you mean \($0.key)=\($0.section == section ? "" : " in [\($0.section)]")?" }
      ?? "known are \((ConfigurationReader.keys[section] ?? []).map(\.name).joined(separator: ", "))"
    self.init(
      assignment, "unknown key in [\(section)], ignored; \(advice)",
      isAboutSecurity: SettingNames.isAboutSecurity(section: section) || nearest?.isAboutSecurity == true)
  }

  /// Longer than any setting's name, but shorter than a 16-byte secret in base64.
  private static let shownKeyBytesMax = 21

  /// Describes an ignored assignment. The value is omitted because it may be a secret, and clients can read the status.
  init(_ assignment: SettingsFile.Assignment, _ reason: String, isAboutSecurity: Bool = false) {
    // A base64 secret ends in `=`, so it is parsed as a key if the `=` before it is missing.
    let key = assignment.key.utf8.count <= Self.shownKeyBytesMax ? Token.masked(assignment.key) : "…"
    self.init(
      ConfigurationProblem(file: assignment.file, line: assignment.line, message: "\(key)=…: \(reason)"),
      isAboutSecurity: isAboutSecurity)
  }
}
