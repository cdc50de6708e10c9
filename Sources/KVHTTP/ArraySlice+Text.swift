/// Helpers for handling protocol text as bytes. `String` operations work on characters, and are tens of times slower.
extension ArraySlice<UInt8> {
  /// Removes and returns the bytes before the first separator, and removes the separator too. If there is no separator,
  /// returns nil and changes nothing.
  package mutating func popPrefix(upTo separator: UInt8) -> ArraySlice<UInt8>? {
    guard let count = span.firstIndex(of: separator) else { return nil }
    defer { self = self[(startIndex + count + 1)...] }
    return self[..<(startIndex + count)]
  }

  /// Splits the bytes at each separator, keeping empty parts.
  package func components(separatedBy separator: UInt8) -> [ArraySlice<UInt8>] {
    var (rest, words) = (self, [ArraySlice<UInt8>]())
    words.reserveCapacity(8)
    while let word = rest.popPrefix(upTo: separator) { words.append(word) }
    words.append(rest)
    return words
  }

  /// Returns whether the bytes equal the UTF-8 of `text`.
  package func equals(_ text: String) -> Bool { span.compared(to: text.utf8.span) == 0 }

  /// Returns whether the bytes equal the UTF-8 of `text`, ignoring ASCII case.
  package func equalsIgnoringCase(_ text: String) -> Bool { HTTPByte.isEqualIgnoringCase(span, text.utf8.span) }

  /// The bytes read as UTF-8.
  package var text: String { String(decoding: self, as: UTF8.self) }
}

extension Span<UInt8> {
  package func firstIndex(of byte: UInt8) -> Int? {
    for index in indices where self[index] == byte { return index }
    return nil
  }

  /// Returns whether the bytes start with `text`, ignoring ASCII case.
  package func startsIgnoringCase(with text: String) -> Bool {
    HTTPByte.isEqualIgnoringCase(extracting(first: text.utf8.count), text.utf8.span)
  }

  /// Compares in byte order. The result is negative if these bytes sort first, positive if `other` does, and 0 if they
  /// are equal.
  package func compared(to other: Span<UInt8>) -> Int {
    for index in 0..<Swift.min(count, other.count) where self[index] != other[index] {
      return Int(self[index]) - Int(other[index])
    }
    return count - other.count
  }
}

extension OutputSpan<UInt8> {
  /// Appends the UTF-8 of `text`.
  package mutating func append(text: String) {
    let bytes = text.utf8.span
    for index in bytes.indices { append(bytes[index]) }
  }
}
