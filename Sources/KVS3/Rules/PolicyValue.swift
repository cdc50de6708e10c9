import KVCore
import KVHTTP

/// A JSON value in a bucket policy. Numbers and Booleans are stored as text, which is how AWS compares them.
enum PolicyValue {
  case text(String)
  case list([PolicyValue])
  /// Duplicate names are rejected, because parsers disagree about which value applies.
  case object([String: PolicyValue])

  /// The nesting limit. The deepest valid value is a list in the condition of a statement.
  private static let depthMax = 8

  init(parsing text: [UInt8]) throws(JSONError) {
    var reader = JSONReader(text)
    self = try Self.read(&reader, depth: 1)
    try reader.finish()
  }

  private static func read(_ reader: inout JSONReader, depth: Int) throws(JSONError) -> PolicyValue {
    guard depth <= depthMax else { throw reader.expected("values that are nested less deeply") }
    if reader.consumeIfNext(UInt8(ascii: "{")) {
      var members: [String: PolicyValue] = [:]
      try readEach(&reader, until: UInt8(ascii: "}")) { reader throws(JSONError) in
        let name = try reader.readString()
        guard members[name] == nil else { throw reader.expected("a name that has not come before") }
        try reader.consume(HTTPByte.colon)
        members[name] = try read(&reader, depth: depth + 1)
      }
      return .object(members)
    }
    if reader.consumeIfNext(UInt8(ascii: "[")) {
      var values: [PolicyValue] = []
      try readEach(&reader, until: UInt8(ascii: "]")) { reader throws(JSONError) in
        values.append(try read(&reader, depth: depth + 1))
      }
      return .list(values)
    }
    for (word, value) in [("true", PolicyValue.text("true")), ("false", .text("false")), ("null", .list([]))] {
      var ahead = reader
      guard ahead.consumeIfNext(Array(word.utf8)[0]) else { continue }
      try reader.skipValue()
      return value
    }
    return .text(try reader.readText())
  }

  private static func readEach(
    _ reader: inout JSONReader, until end: UInt8, _ takeOne: (inout JSONReader) throws(JSONError) -> Void
  ) throws(JSONError) {
    if reader.consumeIfNext(end) { return }
    repeat { try takeOne(&reader) } while reader.consumeIfNext(HTTPByte.comma)
    try reader.consume(end)
  }

  var text: String? { if case .text(let text) = self { text } else { nil } }

  var members: [String: PolicyValue]? { if case .object(let members) = self { members } else { nil } }

  /// The object's non-empty members. Libraries write empty members for everything that is not set.
  var nonEmptyMembers: [String: PolicyValue]? { members?.filter { !$1.isEmpty } }

  private var isEmpty: Bool {
    switch self {
    case .text(let text): text.isEmpty
    case .list(let values): values.isEmpty
    case .object(let members): members.isEmpty
    }
  }

  /// The list's elements, or the value itself: a policy may have a single value in place of a list.
  var values: [PolicyValue] { if case .list(let values) = self { values } else { [self] } }

  /// The strings of a single text or a non-empty list of texts; otherwise nil.
  var texts: [String]? {
    let texts = values.compactMap(\.text)
    return texts.isEmpty || texts.count < values.count ? nil : texts
  }
}
