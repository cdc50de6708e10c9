import KVCore
import KVLinux

/// The one-time check that an upgrade does not silently put ignored lines of the configuration into effect.
///
/// Earlier releases ignored names in another case, such as `[access]` or `datadirectory=`. Such a line could close the
/// host or separate it from its values, so the administrator must decide about it before the node starts.
package enum LetterCaseCheck {
  /// The attribute of the file `id` that lists the sections in which such lines were ignored, separated by spaces. If
  /// it is missing, they were ignored in all sections.
  static let attribute = "user.kvnode.case-sensitive"
  static let attributeBytesMax = 256

  /// Throws if the configuration has lines that were ignored when its store was last served.
  package static func run(on files: ConfigurationFiles) throws(ConfigurationError) {
    let lines = MiscasedLines(try files.read())
    let problems = lines.problems(in: ignoredSections(of: lines.dataDirectory))
    guard problems.isEmpty else { throw ConfigurationError(problems: problems) }
  }

  /// Records that the store is served with all lines in effect, so that the check passes from now on.
  package static func recordPassed(inDataDirectory path: String) throws(SystemError) {
    try recordPassed(in: Directory(path: path))
  }

  static func recordPassed(in root: borrowing Directory) throws(SystemError) {
    guard let file = try root.openFile(StoreName.identifier) else { throw .absent(call: "openat") }
    if try file.attribute(attribute, bytesMax: attributeBytesMax) != [] { try file.setAttribute(attribute, []) }
  }

  /// Returns nil for all sections.
  private static func ignoredSections(of dataDirectory: String) -> [String]? {
    guard (try? File.status(ofPath: "\(dataDirectory)/\(StoreName.format)")) != nil else { return [] }
    do throws(SystemError) {
      let file = try File(path: "\(dataDirectory)/\(StoreName.identifier)")
      return try file.attribute(attribute, bytesMax: attributeBytesMax).map {
        String(decoding: $0, as: UTF8.self).split(separator: " ").map(String.init)
      }
    } catch {
      // The first release wrote no file `id`. Any other error is reported when the store is opened.
      return error.isAbsent ? nil : []
    }
  }
}
