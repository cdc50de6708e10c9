import KVCore

/// Helpers for parsing the JSON responses of a node.
extension JSONReader {
  /// Consumes a non-empty object. `take` is called with each member's name and must consume that member's value.
  mutating func readMembers(_ take: (String, inout JSONReader) throws(JSONError) -> Void) throws(JSONError) {
    try self.consume(UInt8(ascii: "{"))
    repeat {
      let name = try readString()
      try self.consume(UInt8(ascii: ":"))
      try take(name, &self)
    } while consumeIfNext(UInt8(ascii: ","))
    try self.consume(UInt8(ascii: "}"))
  }

  mutating func readElements<Element>(_ take: (inout JSONReader) throws(JSONError) -> Element) throws(JSONError)
    -> [Element]
  {
    try self.consume(UInt8(ascii: "["))
    if consumeIfNext(UInt8(ascii: "]")) { return [] }
    var elements: [Element] = []
    repeat { elements.append(try take(&self)) } while consumeIfNext(UInt8(ascii: ","))
    try self.consume(UInt8(ascii: "]"))
    return elements
  }

  /// Consumes a value of any type, and returns whether it is `true`.
  mutating func readFlag() throws(JSONError) -> Bool {
    var ahead = self
    try skipValue()
    return ahead.consumeIfNext(UInt8(ascii: "t"))
  }

  /// Consumes a string and converts it with `parse`. `what` describes the expected string in the error.
  mutating func readString<Value>(_ what: String, _ parse: ([UInt8]) -> Value?) throws(JSONError) -> Value {
    guard let value = parse(Array(try readString().utf8)) else { throw expected(what) }
    return value
  }
}
