/// One field of a head: its name as written and its value without the blanks around it.
package struct HTTPField: Equatable, Sendable {
  /// A token (RFC 9110 section 5.6.2), in the case it was written in.
  package let name: String
  /// The value; each byte of it is one scalar, U+0000 to U+00FF.
  package let value: String
}

/// The fields of a head, in order, with repeated names kept apart (RFC 9110 section 5).
///
/// They stay bytes as they go over the wire, and become strings only when one is asked for: most fields of a request are
/// never looked at.
/// Bytes outside ASCII are opaque to HTTP (RFC 9110 section 5.5). They are kept, and a string shows each as the
/// scalar of the same number, which is ISO 8859-1 and loses nothing: appended to other fields, it gives the same bytes.
package struct HTTPFields: Sendable {
  package struct Entry: Sendable {
    package let name: Range<Int>
    package let value: Range<Int>
  }

  /// Each field with its colon and its CRLF.
  private(set) var bytes: [UInt8]
  private(set) var entries: [Entry]

  /// Most answers need no more.
  private static let usualBytes = 384
  private static let usualCount = 12

  /// No fields.
  package init() {
    bytes = []
    entries = []
  }

  /// Lines of fields that have been checked, and where their names and values lie.
  init(bytes: [UInt8], entries: [Entry]) {
    self.bytes = bytes
    self.entries = entries
  }

  /// Adds a field of our own at the end.
  ///
  /// Traps if the name is no token, or if the value holds a control character, a scalar past U+00FF or a blank at
  /// either end: what comes from outside has been checked before it gets here.
  package mutating func append(_ name: String, _ value: String) {
    let name = appendName(name)
    let start = bytes.count
    bytes.append(contentsOf: value.utf8)
    if !HTTPByte.isPlain(bytes.span.extracting(start..<bytes.count)) { replaceValue(from: start, by: value) }
    endLine(name, start)
  }

  /// The same with a value that `write` puts down, in at most so many bytes of ASCII without control characters.
  package mutating func append(_ name: String, bytesMax: Int, by write: (inout OutputSpan<UInt8>) -> Void) {
    let name = appendName(name)
    let start = bytes.count
    bytes.append(addingCapacity: bytesMax, initializingWith: write)
    precondition(HTTPByte.isPlain(bytes.span.extracting(start...)), "the value of a field is not plain text")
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

  /// Bytes outside ASCII are kept as they are, and a string shows each as a scalar.
  private mutating func replaceValue(from start: Int, by value: String) {
    bytes.removeSubrange(start...)
    for scalar in value.unicodeScalars {
      guard let byte = UInt8(exactly: scalar.value), HTTPByte.isFieldValue(byte) else {
        preconditionFailure("the value of a field has a scalar that cannot be sent")
      }
      bytes.append(byte)
    }
  }

  /// Adds other fields at the end, which have been checked already.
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

  /// Puts one field in the place of all fields of that name, in whatever case.
  package mutating func replace(_ name: String, by value: String) {
    var replaced: HTTPFields = [name: value]
    replaced.append(contentsOf: selected { other, _ in !HTTPByte.isEqualIgnoringCase(other, name.utf8.span) })
    self = replaced
  }

  /// Those of the fields that are wanted by their name and value, in their order.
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

  /// The value of the first field of this name, in whatever case, or nil.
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

  /// Whether there is a field whose name begins so, in whatever case.
  package func contains(prefix: String) -> Bool {
    let prefix = prefix.utf8.span
    let all = bytes.span
    return entries.contains { entry in
      entry.name.count >= prefix.count
        && HTTPByte.isEqualIgnoringCase(all.extracting(entry.name).extracting(first: prefix.count), prefix)
    }
  }

  /// Whether a comma-separated list, which may go on over several fields, holds a token in whatever case
  /// (RFC 9110 section 5.6.1), as `Connection: keep-alive, TE` does.
  package func contains(token: String, in name: String) -> Bool {
    var start = 0
    while let index = firstIndex(named: name, from: start) {
      if listContains(token, in: entries[index].value) { return true }
      start = index + 1
    }
    return false
  }

  /// The index of the next field of this name, or nil.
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

  /// The bytes of a value as this type shows them.
  package static func text(_ bytes: ArraySlice<UInt8>) -> String {
    if HTTPByte.isPlain(bytes.span) { return String(decoding: bytes, as: UTF8.self) }
    var text = ""
    for byte in bytes { text.unicodeScalars.append(Unicode.Scalar(byte)) }
    return text
  }

  /// The bytes of a value that this type has shown.
  package static func bytes(_ text: String) -> [UInt8] {
    HTTPByte.isPlain(text.utf8.span)
      ? Array(text.utf8) : text.unicodeScalars.map { UInt8(truncatingIfNeeded: $0.value) }
  }
}

extension HTTPFields: RandomAccessCollection {
  /// The position of the first field.
  package var startIndex: Int { 0 }
  /// The position after the last field.
  package var endIndex: Int { entries.count }
  /// The field at a position.
  package subscript(position: Int) -> HTTPField {
    HTTPField(name: text(entries[position].name), value: text(entries[position].value))
  }
}

extension HTTPFields: ExpressibleByDictionaryLiteral {
  /// Fields of our own in the order written; traps as `append` does.
  package init(dictionaryLiteral elements: (String, String)...) {
    self.init()
    for (name, value) in elements { append(name, value) }
  }
}

extension HTTPFields: Equatable {
  /// The same names, in whatever case, with the same values in the same order.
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
