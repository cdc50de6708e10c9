/// A string quoted, if necessary, so that a shell reads it as one word.
package struct ShellWord: CustomStringConvertible {
  private static let plainCharacters = Set("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789@%_+=:,./-")

  package let description: String

  package init(_ text: String) {
    let isPlain = !text.isEmpty && text.allSatisfy(Self.plainCharacters.contains)
    let parts = text.split(separator: "'", omittingEmptySubsequences: false)
    description = isPlain ? text : "'\(parts.joined(separator: "'\\''"))'"
  }
}

extension [String] {
  /// The words as a command line that a shell splits into the same words.
  package var commandLine: String { map { "\(ShellWord($0))" }.joined(separator: " ") }
}
