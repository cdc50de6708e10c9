import KVHTTP

/// The value of a field that has parameters behind it, such as `form-data; name="key"` (RFC 9110 section 5.6.6).
struct HeaderParameters {
  private static let quote = UInt8(ascii: "\"")
  private static let backslash = UInt8(ascii: "\\")

  /// What stands before the parameters, in lower case.
  let value: String
  private var parameters: [String: [UInt8]] = [:]

  /// Reads a value; nil for one that is not made so, or has a parameter twice.
  init?(_ text: [UInt8]) {
    var rest = text[...]
    value = String(decoding: Self.takeWord(&rest), as: UTF8.self).lowercased()
    while !rest.isEmpty {
      rest = rest.dropFirst().drop(while: HTTPByte.isBlank)
      // Some write a semicolon behind the last one too.
      if rest.isEmpty { return }
      let name = rest.prefix(while: HTTPByte.isToken)
      rest = rest.dropFirst(name.count)
      guard !name.isEmpty, rest.popFirst() == UInt8(ascii: "="),
        let value = rest.first == Self.quote ? Self.takeQuoted(&rest) : Self.takeWord(&rest),
        parameters.updateValue(value, forKey: String(decoding: name, as: UTF8.self).lowercased()) == nil
      else { return nil }
    }
  }

  /// The value of a parameter, whose name is in lower case.
  subscript(_ name: String) -> [UInt8]? { parameters[name] }

  /// Takes all before the next semicolon, less the blanks around it.
  private static func takeWord(_ rest: inout ArraySlice<UInt8>) -> [UInt8] {
    let word = Array(rest.prefix { $0 != HTTPByte.semicolon })
    rest = rest.dropFirst(word.count)
    return Array(word[HTTPByte.trim(word.span, 0..<word.count)])
  }

  /// Takes a quoted text, behind which nothing may stand but a semicolon. Some browsers write the backslashes of a path as they
  /// are, so only those count that must.
  private static func takeQuoted(_ rest: inout ArraySlice<UInt8>) -> [UInt8]? {
    var text: [UInt8] = []
    rest = rest.dropFirst()
    while let byte = rest.popFirst() {
      if byte == quote {
        rest = rest.drop(while: HTTPByte.isBlank)
        return rest.first ?? HTTPByte.semicolon == HTTPByte.semicolon ? text : nil
      }
      if byte == backslash, let next = rest.first, next == quote || next == backslash {
        text.append(next)
        rest = rest.dropFirst()
      } else {
        text.append(byte)
      }
    }
    return nil
  }
}
