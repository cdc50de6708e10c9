/// What a host demands of clients on other machines, in a word that hosts compare. It gives away no token, no hash, no secret and
/// no prefix.
package enum AccessRule: String, Sendable {
  /// No token.
  case open
  /// A token, except for what `Anonymous=` allows.
  case tokens
  /// `Anonymous=` limits all clients alike: there are no tokens.
  case anonymous
}

extension Access {
  package var rule: AccessRule { hasTokens ? .tokens : anonymous != nil ? .anonymous : .open }
}
