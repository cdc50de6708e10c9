import KVCore

/// A text with the wildcards `*` and `?`, as policies write resources, actions and the values of conditions.
struct PolicyPattern: Sendable {
  /// The text before the first wildcard.
  private(set) var literal: [UInt8] = []
  /// The pattern for what follows `literal`; nil if anything may follow.
  let rest: KeyPattern?

  /// Parses a pattern. If `hasVariables` is true, `${*}` is a literal asterisk, and other variables are unsupported.
  init(_ text: ArraySlice<UInt8>, hasVariables: Bool, hasWildcards: Bool = true) throws(UnsupportedPolicy) {
    var (unread, elements) = (text, [KeyPattern.Element]())
    var quoted: String { String(decoding: text, as: UTF8.self).quoted }
    while let byte = unread.popFirst() {
      var element = KeyPattern.Element.byte(byte)
      if hasVariables, byte == UInt8(ascii: "$"), unread.first == UInt8(ascii: "{") {
        let escaped = "*?$".utf8.first { unread.dropFirst().starts(with: [$0, UInt8(ascii: "}")]) }
        guard let escaped else { throw UnsupportedPolicy("\(quoted) has a variable") }
        (element, unread) = (.byte(escaped), unread.dropFirst(3))
      } else if hasWildcards, byte == UInt8(ascii: "*") || byte == UInt8(ascii: "?") {
        element = byte == UInt8(ascii: "*") ? .anyText : .anyCharacter
      }
      if elements.isEmpty, case .byte(let byte) = element {
        literal.append(byte)
      } else if element != .anyText || elements.last != .anyText {
        elements.append(element)
      }
    }
    if elements.isEmpty || elements == [.anyText] {
      rest = elements.isEmpty ? .emptySuffix : nil
      return
    }
    guard let pattern = KeyPattern(elements) else {
      throw UnsupportedPolicy("\(quoted) has more than \(KeyPattern.lengthMax) bytes after its first wildcard")
    }
    rest = pattern
  }

  func matches(_ text: [UInt8]) -> Bool {
    text.starts(with: literal) && rest?.matches(text.dropFirst(literal.count)) != false
  }
}
