/// One header field: its name as written, and its value without surrounding whitespace.
package struct HTTPField: Equatable, Sendable {
  /// A token (RFC 9110 section 5.6.2), in the case it was written in.
  package let name: String
  /// The value, with each byte represented as one scalar from U+0000 to U+00FF.
  package let value: String
}

/// The header fields of a message, in order, with repeated names kept separate (RFC 9110 section 5).
///
/// Fields are stored in wire format and converted to strings only on access, because most fields of a request are never
/// read. Non-ASCII bytes are opaque to HTTP (RFC 9110 section 5.5). A string represents each as the scalar with the
/// same number (ISO 8859-1), so appending that string to other fields reproduces the original bytes.
package struct HTTPFields: Sendable {
  /// The positions of one field's name and value in `bytes`.
  package struct Entry: Sendable {
    package let name: Range<Int>
    package let value: Range<Int>
  }

  /// The field lines in wire format, including their colons and CRLFs.
  private(set) var bytes: [UInt8]
  private(set) var entries: [Entry]

  /// The initial capacity, which is enough for most responses.
  private static let usualBytes = 384
  private static let usualCount = 12

  package init() {
    bytes = []
    entries = []
  }

  /// Wraps field lines that have already been validated.
  init(bytes: [UInt8], entries: [Entry]) {
    self.bytes = bytes
    self.entries = entries
  }

  /// Appends a field.
  ///
  /// Traps if the name is not a token, or if the value contains a control character or a scalar above U+00FF, or starts
  /// or ends with whitespace. The caller must validate untrusted input first.
  package mutating func append(_ name: String, _ value: String) {
    let name = appendName(name)
    let start = bytes.count
    bytes.append(contentsOf: value.utf8)
    if !HTTPByte.isPrintableASCII(bytes.span.extracting(start..<bytes.count)) { replaceValue(from: start, by: value) }
    endLine(name, start)
  }

  /// Appends a field whose value `write` produces: at most `bytesMax` bytes of ASCII without control characters.
  package mutating func append(_ name: String, bytesMax: Int, by write: (inout OutputSpan<UInt8>) -> Void) {
    let name = appendName(name)
    let start = bytes.count
    bytes.append(addingCapacity: bytesMax, initializingWith: write)
    precondition(HTTPByte.isPrintableASCII(bytes.span.extracting(start...)), "the value of a field is not plain text")
    endLine(name, start)
  }

  private mutating func appendName(_ name: String) -> Range<Int> {
    if entries.isEmpty {
      bytes.reserveCapacity(Self.usualBytes)
      entries.reserveCapacity(Self.usualCount)
    }
    let start = bytes.count
    bytes.append(contentsOf: name.utf8)
    let range = start..<bytes.count
    precondition(
      !range.isEmpty && range.allSatisfy { HTTPByte.isToken(bytes[$0]) }, "the name of a field is not a token")
    bytes.append(HTTPByte.colon)
    bytes.append(HTTPByte.space)
    return range
  }

  private mutating func endLine(_ name: Range<Int>, _ valueStart: Int) {
    let value = valueStart..<bytes.count
    precondition(HTTPByte.trim(bytes.span, value) == value, "the value of a field has blanks around it")
    entries.append(Entry(name: name, value: value))
    bytes.append(HTTPByte.carriageReturn)
    bytes.append(HTTPByte.lineFeed)
  }

  /// Rewrites the value at `start` with one byte per scalar (ISO 8859-1) instead of UTF-8.
  private mutating func replaceValue(from start: Int, by value: String) {
    bytes.removeSubrange(start...)
    for scalar in value.unicodeScalars {
      guard let byte = UInt8(exactly: scalar.value), HTTPByte.isFieldValue(byte) else {
        preconditionFailure("the value of a field has a scalar that cannot be sent")
      }
      bytes.append(byte)
    }
  }

  /// Appends all fields of `others`, without validating them again.
  package mutating func append(contentsOf others: HTTPFields) {
    if entries.isEmpty {
      self = others
      return
    }
    let shift = bytes.count
    bytes += others.bytes
    for entry in others.entries {
      entries.append(
        Entry(
          name: (entry.name.lowerBound + shift)..<(entry.name.upperBound + shift),
          value: (entry.value.lowerBound + shift)..<(entry.value.upperBound + shift)))
    }
  }

  /// Replaces all fields with this name, ignoring case, by a single field, which is placed first.
  package mutating func replace(_ name: String, by value: String) {
    var replaced: HTTPFields = [name: value]
    replaced.append(contentsOf: selected { other, _ in !HTTPByte.isEqualIgnoringCase(other, name.utf8.span) })
    self = replaced
  }

  /// Returns the fields for which `isWanted` returns true, in their original order.
  package func selected(_ isWanted: (_ name: Span<UInt8>, _ value: Span<UInt8>) -> Bool) -> HTTPFields {
    var selected = HTTPFields()
    let all = bytes.span
    for entry in entries where isWanted(all.extracting(entry.name), all.extracting(entry.value)) {
      let name = selected.appendName(text(entry.name))
      let start = selected.bytes.count
      selected.bytes += bytes[entry.value]
      selected.endLine(name, start)
    }
    return selected
  }

  /// The value of the first field with this name, ignoring case, or nil if there is none.
  package subscript(_ name: String) -> String? {
    guard let index = firstIndex(named: name) else { return nil }
    return text(entries[index].value)
  }

  /// The bytes of the name at a position.
  package func name(at position: Int) -> ArraySlice<UInt8> { bytes[entries[position].name] }

  /// The bytes of the value at a position.
  package func value(at position: Int) -> ArraySlice<UInt8> { bytes[entries[position].value] }

  /// The values of all fields of this name, in order.
  package func all(_ name: String) -> [String] {
    var values: [String] = []
    var start = 0
    while let index = firstIndex(named: name, from: start) {
      values.append(text(entries[index].value))
      start = index + 1
    }
    return values
  }

  /// Whether there is a field of this name.
  package func contains(_ name: String) -> Bool { firstIndex(named: name) != nil }

  /// Returns whether any field's name starts with `prefix`, ignoring case.
  package func contains(prefix: String) -> Bool {
    let prefix = prefix.utf8.span
    let all = bytes.span
    return entries.contains { entry in
      entry.name.count >= prefix.count
        && HTTPByte.isEqualIgnoringCase(all.extracting(entry.name).extracting(first: prefix.count), prefix)
    }
  }

  /// Returns whether the comma-separated list in the fields called `name` contains `token`, ignoring case (RFC 9110
  /// section 5.6.1). An example of such a list is `Connection: keep-alive, TE`.
  package func contains(token: String, in name: String) -> Bool {
    var start = 0
    while let index = firstIndex(named: name, from: start) {
      if listContains(token, in: entries[index].value) { return true }
      start = index + 1
    }
    return false
  }

  /// Returns the index of the first field with this name at or after `start`, or nil if there is none.
  package func firstIndex(named name: String, from start: Int = 0) -> Int? {
    let count = name.utf8.count
    for index in start..<entries.count
    where entries[index].name.count == count
      && HTTPByte.isEqualIgnoringCase(bytes.span.extracting(entries[index].name), name.utf8.span)
    {
      return index
    }
    return nil
  }

  private func listContains(_ token: String, in list: Range<Int>) -> Bool {
    let wanted = token.utf8.span
    let all = bytes.span
    var start = list.lowerBound
    while start <= list.upperBound {
      var end = start
      while end < list.upperBound, all[end] != HTTPByte.comma { end += 1 }
      let element = HTTPByte.trim(all, start..<end)
      if HTTPByte.isEqualIgnoringCase(all.extracting(element), wanted) { return true }
      start = end + 1
    }
    return false
  }

  private func text(_ range: Range<Int>) -> String { Self.text(bytes[range]) }

  /// Converts a value's bytes to a string, with one scalar per byte (ISO 8859-1).
  package static func text(_ bytes: ArraySlice<UInt8>) -> String {
    if HTTPByte.isPrintableASCII(bytes.span) { return String(decoding: bytes, as: UTF8.self) }
    var text = ""
    for byte in bytes { text.unicodeScalars.append(Unicode.Scalar(byte)) }
    return text
  }

  /// Converts a string that `text` produced back to the value's bytes.
  package static func bytes(_ text: String) -> [UInt8] {
    HTTPByte.isPrintableASCII(text.utf8.span)
      ? Array(text.utf8) : text.unicodeScalars.map { UInt8(truncatingIfNeeded: $0.value) }
  }
}

extension HTTPFields: RandomAccessCollection {
  package var startIndex: Int { 0 }
  package var endIndex: Int { entries.count }
  package subscript(position: Int) -> HTTPField {
    HTTPField(name: text(entries[position].name), value: text(entries[position].value))
  }
}

extension HTTPFields: ExpressibleByDictionaryLiteral {
  /// Creates fields in the order written. Traps on invalid fields, as `append` does.
  package init(dictionaryLiteral elements: (String, String)...) {
    self.init()
    for (name, value) in elements { append(name, value) }
  }
}

extension HTTPFields: Equatable {
  /// Two lists are equal if they have the same names, ignoring case, and the same values in the same order.
  package static func == (left: HTTPFields, right: HTTPFields) -> Bool {
    guard left.count == right.count else { return false }
    return left.entries.indices.allSatisfy { index in
      let (leftEntry, rightEntry) = (left.entries[index], right.entries[index])
      return left.bytes[leftEntry.value] == right.bytes[rightEntry.value]
        && HTTPByte.isEqualIgnoringCase(
          left.bytes.span.extracting(leftEntry.name), right.bytes.span.extracting(rightEntry.name))
    }
  }
}
