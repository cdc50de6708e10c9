/// A word as it is typed in a shell.
package struct ShellWord: CustomStringConvertible {
  private static let plainCharacters = Set("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789@%_+=:,./-")

  package let description: String

  package init(_ text: String) {
    let isPlain = !text.isEmpty && text.allSatisfy(Self.plainCharacters.contains)
    let parts = text.split(separator: "'", omittingEmptySubsequences: false)
    description = isPlain ? text : "'\(parts.joined(separator: "'\\''"))'"
  }
}
