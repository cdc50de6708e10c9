import KVHTTP

/// The syntax of an access key's name, which is also its key ID for S3.
///
/// A name may contain the characters of a `NodeName`, and those found in the key IDs of other stores, such as
/// `user@example.org`. It cannot contain the separators of the tokens file (`=` and whitespace), of Basic
/// authentication (`:`) or of S3's credentials (`/` and `,`).
package enum AccessKeyName {
  /// The syntax, for messages and help texts.
  package static let syntax = "1 to \(NodeName.bytesMax) letters, digits and signs of . _ - @ + $ ~"

  private static let foreignSigns = Array("@+$~".utf8)

  /// Returns `text` if it is a valid name. Names are case-sensitive.
  package static func parse(_ text: String) throws(SettingError) -> String {
    guard (1...NodeName.bytesMax).contains(text.utf8.count),
      text.utf8.allSatisfy({ NodeName.isAllowed($0) || foreignSigns.contains($0) })
    else { throw SettingError(expected: "a name of \(syntax)") }
    return text
  }
}
