import KVCore

/// The set of keys that a policy's resource or condition matches.
struct PolicyKeys: Hashable {
  /// The bucket and the literal text before the first wildcard.
  let prefix: [UInt8]
  /// The pattern for the rest of the key; nil if anything may follow the prefix.
  let pattern: KeyPattern?

  /// Creates the set of all keys that start with `prefix`.
  init(prefix: [UInt8]) { (self.prefix, pattern) = (prefix, nil) }

  /// Parses the text after the bucket name and its slash. If `hasVariables` is true, `${*}` is a literal asterisk.
  init(_ text: ArraySlice<UInt8>, in bucket: S3BucketRules, hasVariables: Bool, hasWildcards: Bool = true)
    throws(S3Error)
  {
    var (rest, elements, literal) = (text, [KeyPattern.Element](), [UInt8]())
    var quoted: String { String(decoding: text, as: UTF8.self).quoted }
    while let byte = rest.popFirst() {
      var element = KeyPattern.Element.byte(byte)
      if hasVariables, byte == UInt8(ascii: "$"), rest.first == UInt8(ascii: "{") {
        guard let escaped = "*?$".utf8.first(where: { rest.dropFirst().starts(with: [$0, UInt8(ascii: "}")]) }) else {
          throw .unsupportedPolicy("\(quoted) has a variable")
        }
        (element, rest) = (.byte(escaped), rest.dropFirst(3))
      } else if hasWildcards, "*?".utf8.contains(byte) {
        element = byte == UInt8(ascii: "*") ? .anyText : .anyCharacter
      }
      if elements.isEmpty, case .byte(let byte) = element {
        literal.append(byte)
      } else if element != .anyText || elements.last != .anyText {
        elements.append(element)
      }
    }
    guard let pattern = KeyPattern(elements) else {
      throw .unsupportedPolicy("\(quoted) has more than \(KeyPattern.lengthMax) bytes after its first wildcard")
    }
    (prefix, self.pattern) = (
      try bucket.prefix(String(decoding: literal, as: UTF8.self)), elements == [.anyText] ? nil : pattern
    )
  }

  /// Returns true if this set certainly contains all keys of `other`.
  func contains(_ other: PolicyKeys) -> Bool { self == other || pattern == nil && other.prefix.starts(with: prefix) }

  /// Returns true if the two sets may have a key in common.
  func overlaps(_ other: PolicyKeys) -> Bool { prefix.overlaps(prefix: other.prefix) }
}
