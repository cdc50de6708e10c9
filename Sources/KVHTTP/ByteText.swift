/// Protocol text is handled as bytes. A string's own operations work on characters, and cost tens of times as much.
extension ArraySlice<UInt8> {
  /// Takes off the bytes up to the first separator, and the separator. Nil if there is none: then nothing changes.
  package mutating func take(upTo separator: UInt8) -> ArraySlice<UInt8>? {
    guard let count = span.firstIndex(of: separator) else { return nil }
    defer { self = self[(startIndex + count + 1)...] }
    return self[..<(startIndex + count)]
  }

  /// The bytes between the separators, also if they are none.
  package func words(separatedBy separator: UInt8) -> [ArraySlice<UInt8>] {
    var (rest, words) = (self, [ArraySlice<UInt8>]())
    words.reserveCapacity(8)
    while let word = rest.take(upTo: separator) { words.append(word) }
    words.append(rest)
    return words
  }

  /// Whether these are the bytes of the text.
  package func spells(_ text: String) -> Bool { span.compared(to: text.utf8.span) == 0 }

  /// The same, except for the case of ASCII letters.
  package func spellsIgnoringCase(_ text: String) -> Bool { HTTPByte.isEqualIgnoringCase(span, text.utf8.span) }

  /// The bytes read as UTF-8.
  package var text: String { String(decoding: self, as: UTF8.self) }
}

extension Span<UInt8> {
  package func firstIndex(of byte: UInt8) -> Int? {
    for index in indices where self[index] == byte { return index }
    return nil
  }

  /// Whether the bytes begin with the text, except for the case of ASCII letters.
  package func startsIgnoringCase(with text: String) -> Bool {
    HTTPByte.isEqualIgnoringCase(extracting(first: text.utf8.count), text.utf8.span)
  }

  /// Negative if these bytes come first in byte order, positive if the others do, and else 0.
  package func compared(to other: Span<UInt8>) -> Int {
    for index in 0..<Swift.min(count, other.count) where self[index] != other[index] {
      return Int(self[index]) - Int(other[index])
    }
    return count - other.count
  }
}

extension OutputSpan<UInt8> {
  /// Adds the UTF-8 of a text.
  package mutating func append(text: String) {
    let bytes = text.utf8.span
    for index in bytes.indices { append(bytes[index]) }
  }
}
