/// Edits a configuration file while preserving all other lines.
package enum SettingsEdit {
  /// Returns the values that the file assigns to `key`.
  package static func values(of key: String, in section: String, _ contents: [UInt8]) -> [String] {
    assignments(of: key, in: section, contents).map(\.value)
  }

  /// Returns the file with the assignments of `key` turned into comments that begin with `mark`. If `key` is nil, all
  /// assignments of the section are commented out.
  package static func commentingOut(_ key: String?, in section: String, _ contents: [UInt8], mark: String) -> [UInt8] {
    let starts = Set(assignments(of: key, in: section, contents).map(\.line))
    guard !starts.isEmpty else { return contents }
    var isContinued = false
    let lines = TextFile.lines(of: contents).enumerated().map { index, line -> [UInt8] in
      guard starts.contains(index + 1) || isContinued && !SettingsFile.isComment(line) else { return Array(line) }
      isContinued = SettingsFile.endsInContinuation(Array(line))
      return Array("# \(mark)".utf8) + line
    }
    return Array(lines.joined(separator: "\n".utf8))
  }

  /// Returns the file with the assignments appended, after a section header if one is needed.
  package static func appending(_ assignments: [String], in section: String, to contents: [UInt8]) -> [UInt8] {
    let sections = SettingsFile(name: "", contents: contents).items.compactMap {
      if case .section(let name, _) = $0 { name } else { nil }
    }
    // The empty line also terminates a line that ends in a continuation.
    let head = sections.last == section && !contents.contains(UInt8(ascii: "\\")) ? [] : ["", "[\(section)]"]
    let ending = contents.isEmpty || contents.last == UInt8(ascii: "\n") ? "" : "\n"
    return contents + (ending + (head + assignments).map { "\($0)\n" }.joined()).utf8
  }

  private static func assignments(of key: String?, in section: String, _ contents: [UInt8]) -> [SettingsFile.Assignment]
  {
    var isInside = false
    return SettingsFile(name: "", contents: contents).items.compactMap { item in
      if case .section(let name, _) = item { isInside = SettingNames.match(name.filter { !$0.isWhitespace }, section) }
      guard isInside, case .assignment(let assignment) = item else { return nil }
      return key.map { SettingNames.match(assignment.key, $0) } ?? true ? assignment : nil
    }
  }
}
