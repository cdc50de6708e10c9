/// Builds the text of a JSON object (RFC 8259). Members appear in the order in which they are added.
package struct JSONObject: Sendable, CustomStringConvertible {
  private var text = "{"

  package init() {}

  /// Adds a string.
  package mutating func add(_ name: String, _ value: String) { member(name, JSONText.quoted(value)) }

  /// Adds an integer.
  package mutating func add(_ name: String, _ value: Int) { member(name, "\(value)") }

  /// Adds a Boolean.
  package mutating func add(_ name: String, _ value: Bool) { member(name, "\(value)") }

  /// Adds an object, which need not be flat.
  package mutating func add(_ name: String, _ value: JSONObject) { member(name, value.description) }

  /// Adds an array of objects.
  package mutating func add(_ name: String, _ values: [JSONObject]) {
    member(name, "[\(values.map(\.description).joined(separator: ","))]")
  }

  /// Adds an array of integers, with `null` for those that are not known.
  package mutating func add(_ name: String, _ values: [Int?]) {
    member(name, "[\(values.map { $0.map { "\($0)" } ?? "null" }.joined(separator: ","))]")
  }

  /// Adds an array of strings.
  package mutating func add(_ name: String, _ values: [String]) {
    member(name, "[\(values.map(JSONText.quoted).joined(separator: ","))]")
  }

  /// The object as text.
  package var description: String { "\(text)}" }

  /// The object in UTF-8.
  package var bytes: [UInt8] { Array(description.utf8) }

  private mutating func member(_ name: String, _ value: String) {
    if text != "{" { text += "," }
    text += "\(JSONText.quoted(name)):\(value)"
  }
}

/// The encoding of JSON strings (RFC 8259 section 7).
package enum JSONText {
  /// Returns `text` as a quoted JSON string. Only quotes, backslashes and control characters are escaped.
  package static func quoted(_ text: String) -> String {
    var quoted = "\""
    for scalar in text.unicodeScalars {
      switch scalar {
      case "\"": quoted += "\\\""
      case "\\": quoted += "\\\\"
      case "\n": quoted += "\\n"
      // JSON allows the second range unescaped, but terminals interpret those control characters.
      case "\0"..<" ", "\u{7F}"..."\u{9F}":
        let digits = String(scalar.value, radix: 16)
        quoted += "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
      default: quoted.unicodeScalars.append(scalar)
      }
    }
    return quoted + "\""
  }
}

/// A JSON object (RFC 8259) whose members are strings and whole numbers and nothing else, such as a node's status.
package struct FlatJSONObject: Equatable, Sendable {
  /// The value of a member.
  package enum Value: Equatable, Sendable {
    case string(String)
    case integer(Int)
  }

  /// The maximum number of members, which bounds the memory that a sender can consume.
  package static let membersMax = 256

  private(set) var members: [String: Value] = [:]

  /// Parses a text that consists of one flat object and optional white space.
  ///
  /// Nested values, fractions, exponents, `true`, `false` and `null` are rejected. Duplicate names are rejected too,
  /// because parsers disagree about which one applies.
  package init(parsing text: [UInt8]) throws(JSONError) {
    var reader = JSONReader(text)
    try reader.consume(UInt8(ascii: "{"))
    if reader.consumeIfNext(UInt8(ascii: "}")) {
      try reader.finish()
      return
    }
    repeat {
      let start = reader.offset
      let name = try reader.readString()
      try reader.consume(UInt8(ascii: ":"))
      let value = try reader.readValue()
      guard members.updateValue(value, forKey: name) == nil else {
        throw JSONError(offset: start, expected: "a name that has not come before")
      }
      guard members.count <= Self.membersMax else {
        throw JSONError(offset: start, expected: "at most \(Self.membersMax) members")
      }
    } while reader.consumeIfNext(UInt8(ascii: ","))
    try reader.consume(UInt8(ascii: "}"))
    try reader.finish()
  }

  /// The member of that name, or nil.
  package subscript(name: String) -> Value? { members[name] }

  /// The member of that name if it is a string.
  package func string(_ name: String) -> String? {
    if case .string(let text) = members[name] { text } else { nil }
  }

  /// The member of that name if it is a number.
  package func integer(_ name: String) -> Int? {
    if case .integer(let number) = members[name] { number } else { nil }
  }
}

/// A JSON syntax error: its position and what was expected there.
package struct JSONError: Error, Equatable, Sendable, CustomStringConvertible {
  /// The offset of the byte that is wrong.
  package let offset: Int
  /// A description of the expected input.
  package let expected: String

  package var description: String { "byte \(offset): expected \(expected)" }
}
