/// Reads `Disks=` and `DiskGrace=`.
package enum DiskSettings {
  /// The punctuation allowed in patterns. They are also written to a systemd drop-in, where other characters are
  /// special.
  private static let punctuation = Set("/._-+@*?[]!".utf8)

  package static func hasOnlyAllowedCharacters(_ path: String) -> Bool {
    path.utf8.allSatisfy { $0.isASCIILetter || $0.isASCIIDigit || punctuation.contains($0) }
  }

  static func parsePatterns(_ text: String) throws(SettingError) -> [String] {
    try WordList.words(of: text).map { word throws(SettingError) in
      guard hasOnlyAllowedCharacters(String(word)),
        let path = try? DirectoryPath.parse(String(word))
      else {
        throw SettingError(
          expected: "mount points such as /mnt/disk1 or /mnt/disk*, of letters, digits and / . _ - + @ * ? [ ] !")
      }
      return path
    }
  }

  static func parseGrace(_ text: String) throws(SettingError) -> Duration? {
    if text.lowercased() == "infinity" { return nil }
    guard let duration = try? TimeSpan(parsing: text).duration, duration >= .seconds(1) else {
      throw SettingError(expected: "a time span of a second or more, such as 30min, or infinity")
    }
    return duration
  }
}
