import KVHTTP

/// A header value followed by parameters, such as `form-data; name="key"` (RFC 9110 section 5.6.6).
struct HeaderParameters {
  private static let quote = UInt8(ascii: "\"")
  private static let backslash = UInt8(ascii: "\\")

  /// The text before the parameters, in lower case.
  let value: String
  private var parameters: [String: [UInt8]] = [:]

  /// Parses a header value. Returns nil if it is malformed or repeats a parameter.
  init?(_ text: [UInt8]) {
    var rest = text[...]
    value = String(decoding: Self.readUnquoted(&rest), as: UTF8.self).lowercased()
    while !rest.isEmpty {
      rest = rest.dropFirst().drop(while: HTTPByte.isBlank)
      // Some clients write a trailing semicolon.
      if rest.isEmpty { return }
      let name = rest.prefix(while: HTTPByte.isToken)
      rest = rest.dropFirst(name.count)
      guard !name.isEmpty, rest.popFirst() == UInt8(ascii: "="),
        let value = rest.first == Self.quote ? Self.readQuoted(&rest) : Self.readUnquoted(&rest),
        parameters.updateValue(value, forKey: String(decoding: name, as: UTF8.self).lowercased()) == nil
      else { return nil }
    }
  }

  /// Returns the value of a parameter. `name` must be in lower case.
  subscript(_ name: String) -> [UInt8]? { parameters[name] }

  /// Consumes the text up to the next semicolon, and returns it without surrounding blanks.
  private static func readUnquoted(_ rest: inout ArraySlice<UInt8>) -> [UInt8] {
    let word = Array(rest.prefix { $0 != HTTPByte.semicolon })
    rest = rest.dropFirst(word.count)
    return Array(word[HTTPByte.trim(word.span, 0..<word.count)])
  }

  /// Consumes a quoted string, which only a semicolon may follow. Some browsers do not escape the backslashes in a
  /// path, so a backslash is treated as an escape only before a quote or another backslash.
  private static func readQuoted(_ rest: inout ArraySlice<UInt8>) -> [UInt8]? {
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
