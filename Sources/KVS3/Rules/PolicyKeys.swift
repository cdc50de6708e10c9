import KVCore

/// The keys that a resource or a condition of a policy names.
struct PolicyKeys: Hashable {
  /// What stands before the first wildcard, with the bucket.
  let prefix: [UInt8]
  /// Nil if anything may follow.
  let pattern: KeyPattern?

  /// All that begin so.
  init(prefix: [UInt8]) { (self.prefix, pattern) = (prefix, nil) }

  /// Reads what follows the bucket's name and its slash. With `hasVariables`, `${*}` is an asterisk.
  init(_ text: ArraySlice<UInt8>, in bucket: S3BucketRules, hasVariables: Bool, hasWildcards: Bool = true)
    throws(S3Error)
  {
    var (rest, elements, literal) = (text, [KeyPattern.Element](), [UInt8]())
    var quoted: String { String(decoding: text, as: UTF8.self).quoted }
    while let byte = rest.popFirst() {
      var element = KeyPattern.Element.byte(byte)
      if hasVariables, byte == UInt8(ascii: "$"), rest.first == UInt8(ascii: "{") {
        guard let escaped = "*?$".utf8.first(where: { rest.dropFirst().starts(with: [$0, UInt8(ascii: "}")]) }) else {
          throw .impossiblePolicy("\(quoted) has a variable")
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
      throw .impossiblePolicy("\(quoted) has more than \(KeyPattern.lengthMax) bytes after its first wildcard")
    }
    (prefix, self.pattern) = (
      try bucket.prefix(String(decoding: literal, as: UTF8.self)), elements == [.anyText] ? nil : pattern
    )
  }

  /// Whether all of the other's keys are certainly among these.
  func contains(_ other: PolicyKeys) -> Bool { self == other || pattern == nil && other.prefix.starts(with: prefix) }

  /// Whether some key may be among both.
  func overlaps(_ other: PolicyKeys) -> Bool { prefix.overlaps(prefix: other.prefix) }
}
