/// An entity tag (RFC 9110 section 8.8.3).
package struct EntityTag: Equatable, Sendable {
  /// The text between the quotes.
  package let opaque: Substring
  /// Whether the tag is weak, so that it promises equivalent content but not identical bytes.
  package let isWeak: Bool
}

/// The value of If-Match or If-None-Match (RFC 9110 section 13.1): `*`, or entity tags separated by commas.
///
/// Parsing is strict, because a misspelt condition that is read leniently could allow a request that it was meant to
/// stop.
package struct EntityTagList: Equatable, Sendable {
  /// Whether the list is `*`, which matches any value.
  package let isAny: Bool
  /// The tags. Empty if the list is `*`.
  package let tags: [EntityTag]

  /// The list `*`.
  package static let any = EntityTagList(isAny: true, tags: [])

  /// Parses the values of all fields with the same name as one list.
  package static func parse(_ values: [String]) throws(HTTPSyntaxError) -> EntityTagList {
    let text = values.joined(separator: ",")
    if trimmed(text[...]) == "*" { return .any }
    var tags: [EntityTag] = []
    var rest = skippingSeparators(text[...])
    while !rest.isEmpty {
      let (tag, end) = try leadingTag(of: rest)
      tags.append(tag)
      rest = trimmed(rest[end...])
      guard rest.isEmpty || rest.first == "," else { throw malformed(rest) }
      rest = skippingSeparators(rest)
    }
    guard !tags.isEmpty else { throw .bad("a list without an entity tag") }
    return EntityTagList(isAny: false, tags: tags)
  }

  /// Parses a single tag, as used in If-Range.
  package static func parseTag(_ text: String) throws(HTTPSyntaxError) -> EntityTag {
    let (tag, end) = try leadingTag(of: text[...])
    guard end == text.endIndex else { throw malformed(text[end...]) }
    return tag
  }

  /// Empty elements are allowed between the others (RFC 9110 section 5.6.1.2).
  private static func skippingSeparators(_ text: Substring) -> Substring {
    text.drop { $0 == "," || $0 == " " || $0 == "\t" }
  }

  private static func trimmed(_ text: Substring) -> Substring {
    var text = text.drop { $0 == " " || $0 == "\t" }
    while text.last == " " || text.last == "\t" { text.removeLast() }
    return text
  }

  private static func leadingTag(of text: Substring) throws(HTTPSyntaxError) -> (EntityTag, end: Substring.Index) {
    // Parse bytes, because `Character` operations are slow and every response from another node has a tag.
    let bytes = text.utf8
    let isWeak = bytes.starts(with: "W/".utf8)
    let quoted = isWeak ? bytes.dropFirst(2) : bytes
    let quote = UInt8(ascii: "\"")
    guard quoted.first == quote else { throw malformed(text) }
    let opaque = quoted.dropFirst()
    guard let end = opaque.firstIndex(of: quote) else { throw malformed(text) }
    guard opaque[..<end].allSatisfy({ $0 > 0x20 && $0 != 0x7F }) else { throw malformed(text) }
    return (EntityTag(opaque: Substring(opaque[..<end]), isWeak: isWeak), opaque.index(after: end))
  }

  private static func malformed(_ text: Substring) -> HTTPSyntaxError {
    .bad("\(HTTPSyntaxError.quote(Array(text.utf8).span)) is not an entity tag")
  }
}

extension EntityTagList {
  /// Creates a list of one strong tag, given without its quotes.
  package init(strong opaque: String) { self.init(isAny: false, tags: [EntityTag(opaque: opaque[...], isWeak: false)]) }
}
