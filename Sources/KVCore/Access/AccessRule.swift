/// A one-word summary of what a host requires of clients on other machines, so that hosts can compare their policies.
/// The word reveals no access key, hash, secret or prefix.
package enum AccessRule: String, Sendable {
  /// No access key is required.
  case open
  /// An access key is required, except for what `Anonymous=` allows.
  case tokens
  /// There are no access keys, and `Anonymous=` limits all clients alike.
  case anonymous
}

extension Access {
  package var rule: AccessRule { hasTokens ? .tokens : anonymous != nil ? .anonymous : .open }
}
