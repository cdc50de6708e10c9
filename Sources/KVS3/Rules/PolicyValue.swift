import KVCore
import KVHTTP

/// A value in the JSON of a bucket's policy. Numbers and truth values are kept as text, as AWS compares them.
enum PolicyValue {
  case text(String)
  case list([PolicyValue])
  /// No name comes twice: readers differ in which of the two they take.
  case object([String: PolicyValue])

  /// A list of values in a condition of a statement is the deepest.
  private static let depthMax = 8

  init(parsing text: [UInt8]) throws(JSONError) {
    var reader = JSONReader(text)
    self = try Self.take(&reader, depth: 1)
    try reader.finish()
  }

  private static func take(_ reader: inout JSONReader, depth: Int) throws(JSONError) -> PolicyValue {
    guard depth <= depthMax else { throw reader.expected("values that are nested less deeply") }
    if reader.takeIfNext(UInt8(ascii: "{")) {
      var members: [String: PolicyValue] = [:]
      try takeEach(&reader, until: UInt8(ascii: "}")) { reader throws(JSONError) in
        let name = try reader.takeString()
        guard members[name] == nil else { throw reader.expected("a name that has not come before") }
        try reader.take(HTTPByte.colon)
        members[name] = try take(&reader, depth: depth + 1)
      }
      return .object(members)
    }
    if reader.takeIfNext(UInt8(ascii: "[")) {
      var values: [PolicyValue] = []
      try takeEach(&reader, until: UInt8(ascii: "]")) { reader throws(JSONError) in
        values.append(try take(&reader, depth: depth + 1))
      }
      return .list(values)
    }
    for (word, value) in [("true", PolicyValue.text("true")), ("false", .text("false")), ("null", .list([]))] {
      var ahead = reader
      guard ahead.takeIfNext(Array(word.utf8)[0]) else { continue }
      try reader.skipValue()
      return value
    }
    return .text(try reader.takeText())
  }

  private static func takeEach(
    _ reader: inout JSONReader, until end: UInt8, _ takeOne: (inout JSONReader) throws(JSONError) -> Void
  ) throws(JSONError) {
    if reader.takeIfNext(end) { return }
    repeat { try takeOne(&reader) } while reader.takeIfNext(HTTPByte.comma)
    try reader.take(end)
  }

  var text: String? { if case .text(let text) = self { text } else { nil } }

  var members: [String: PolicyValue]? { if case .object(let members) = self { members } else { nil } }

  /// Without the empty ones, which libraries write for all that is not set.
  var statedMembers: [String: PolicyValue]? { members?.filter { !$1.isEmpty } }

  private var isEmpty: Bool {
    switch self {
    case .text(let text): text.isEmpty
    case .list(let values): values.isEmpty
    case .object(let members): members.isEmpty
    }
  }

  /// A policy may have one value in the place of a list.
  var values: [PolicyValue] { if case .list(let values) = self { values } else { [self] } }

  /// Nil unless it is a text, or a list of at least one.
  var texts: [String]? {
    let texts = values.compactMap(\.text)
    return texts.isEmpty || texts.count < values.count ? nil : texts
  }
}
