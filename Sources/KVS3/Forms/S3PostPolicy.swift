import KVCore
import KVHTTP

/// The signed JSON policy that accompanies a form and restricts the values that its user may submit.
package struct S3PostPolicy: Equatable, Sendable {
  /// A constraint on the value of one form field.
  private struct Condition: Hashable {
    let `operator`: String
    /// The field's name, in lower case.
    let name: String
    let value: String

    func holds(for form: S3Form) -> Bool {
      let field = form[name] ?? []
      guard `operator` == S3PostPolicy.startsWith else { return field.elementsEqual(value.utf8) }
      // S3 treats Content-Type as a comma-separated list.
      guard name == "content-type" else { return field.starts(with: value.utf8) }
      return field.split(separator: HTTPByte.comma, omittingEmptySubsequences: false).allSatisfy { type in
        type.drop(while: HTTPByte.isBlank).starts(with: value.utf8)
      }
    }

    /// The condition as it is quoted in error messages.
    var description: String {
      HTTPSyntaxError.quote("[\"\(`operator`)\", \"$\(name)\", \"\(value)\"]".utf8.span)
    }
  }

  private static let equals = "eq"
  private static let startsWith = "starts-with"
  private static let lengthRange = "content-length-range"
  /// The fields that need no condition in the policy.
  private static let exemptFields: Set<String> = ["awsaccesskeyid", "policy", "signature", "x-amz-signature"]

  private var expiration: HTTPDate?
  private var conditions: [Condition] = []
  /// The permitted range of file sizes.
  package private(set) var byteCounts = 0...HTTPHeadLimits.bodyBytesMax

  /// Parses a base64-encoded policy document.
  package init(_ text: [UInt8]) throws(S3Error) {
    // Some tools break the lines of base64.
    let digits = String(decoding: text.filter { !HTTPByte.isBlank($0) && $0 > HTTPByte.carriageReturn }, as: UTF8.self)
    guard let document = Base64.decode(digits) else { throw Self.invalid("it is not in base64") }
    do throws(JSONError) { try read(document) } catch { throw Self.invalid("\(error)") }
  }

  private static func invalid(_ reason: String) -> S3Error {
    S3Error(.invalidPolicyDocument, "Invalid Policy: \(reason)")
  }

  /// Throws if the policy has expired, a condition fails, or the form has a field that no condition covers.
  package func check(_ form: S3Form, now: HTTPDate) throws(S3Error) {
    guard let expiration, now <= expiration else { throw Self.denied("Policy expired.") }
    // Each repeat of a condition would read its whole field again.
    var checked: Set<Condition> = []
    for condition in conditions where checked.insert(condition).inserted && !condition.holds(for: form) {
      throw Self.denied("Policy Condition failed: \(condition.description)")
    }
    let covered = Self.exemptFields.union(conditions.map(\.name))
    if let name = form.names.filter({ !covered.contains($0) }).min() {
      throw Self.denied("Extra input fields: \(HTTPSyntaxError.quote(name.utf8.span))")
    }
  }

  private static func denied(_ reason: String) -> S3Error {
    S3Error(.accessDenied, "Invalid according to Policy: \(reason)")
  }
}

/// The document: `{"expiration": "2030-01-01T00:00:00Z", "conditions": […]}`.
extension S3PostPolicy {
  private static let (opening, closing) = (UInt8(ascii: "{"), UInt8(ascii: "}"))
  private static let (listOpening, listClosing) = (UInt8(ascii: "["), UInt8(ascii: "]"))

  /// The escape sequences that S3 documents in addition to those of JSON.
  private static let escapes: [UInt8: Unicode.Scalar] = [UInt8(ascii: "$"): "$", UInt8(ascii: "v"): "\u{0B}"]

  /// Consumes a comma or the closing `end`, and returns whether another member follows. A trailing comma is accepted,
  /// because S3's own examples have one.
  private static func hasMore(_ reader: inout JSONReader, before end: UInt8) throws(JSONError) -> Bool {
    if reader.consumeIfNext(HTTPByte.comma) { return !reader.consumeIfNext(end) }
    try reader.consume(end)
    return false
  }

  /// Consumes the closing bracket of a condition, after an optional comma.
  private static func readEnd(_ reader: inout JSONReader, _ end: UInt8) throws(JSONError) {
    _ = reader.consumeIfNext(HTTPByte.comma)
    try reader.consume(end)
  }

  private mutating func read(_ document: [UInt8]) throws(JSONError) {
    var reader = JSONReader(document, extraEscapes: Self.escapes)
    var hasConditions = false
    try reader.consume(Self.opening)
    repeat {
      let name = try reader.readString()
      try reader.consume(HTTPByte.colon)
      switch name {
      case "expiration" where expiration == nil: expiration = try Self.readDate(&reader)
      case "conditions" where !hasConditions:
        hasConditions = true
        try readConditions(&reader)
      default: throw reader.expected("expiration and conditions, each once, and nothing else")
      }
    } while try Self.hasMore(&reader, before: Self.closing)
    try reader.finish()
    guard hasConditions, expiration != nil else { throw reader.expected("both expiration and conditions") }
  }

  private static func readDate(_ reader: inout JSONReader) throws(JSONError) -> HTTPDate {
    guard let date = HTTPDate(iso8601: try reader.readString()) else {
      throw reader.expected("a date such as 2030-01-01T00:00:00Z before this")
    }
    return date
  }

  private mutating func readConditions(_ reader: inout JSONReader) throws(JSONError) {
    try reader.consume(Self.listOpening)
    if reader.consumeIfNext(Self.listClosing) { return }
    repeat {
      if reader.consumeIfNext(Self.opening) {
        let name = try reader.readString()
        try reader.consume(HTTPByte.colon)
        conditions.append(
          Condition(operator: Self.equals, name: name.lowercased(), value: try reader.readText()))
        try Self.readEnd(&reader, Self.closing)
      } else {
        try readListCondition(&reader)
      }
    } while try Self.hasMore(&reader, before: Self.listClosing)
  }

  /// Parses `["eq", "$key", "a"]`, `["starts-with", "$key", "a"]` or `["content-length-range", 0, 1000]`.
  private mutating func readListCondition(_ reader: inout JSONReader) throws(JSONError) {
    try reader.consume(Self.listOpening)
    let name = try reader.readString().lowercased()
    try reader.consume(HTTPByte.comma)
    switch name {
    case Self.lengthRange:
      let first = try Self.readByteCount(&reader, rounded: .up)
      try reader.consume(HTTPByte.comma)
      let last = try Self.readByteCount(&reader, rounded: .down)
      // If the policy has several ranges, all of them apply.
      let (lower, upper) = (max(first, byteCounts.lowerBound), min(last, byteCounts.upperBound))
      guard lower <= upper else { throw reader.expected("a length that is possible before this") }
      byteCounts = lower...upper
    case Self.equals, Self.startsWith:
      let field = try reader.readString()
      guard field.hasPrefix("$") else { throw reader.expected("a $ and the name of a field before this") }
      try reader.consume(HTTPByte.comma)
      conditions.append(
        Condition(operator: name, name: field.dropFirst().lowercased(), value: try reader.readText()))
    default: throw reader.expected("eq, starts-with or content-length-range before this")
    }
    try Self.readEnd(&reader, Self.listClosing)
  }

  /// Parses a size, which programs may write as a floating-point number such as `1e9`, `1000000000.0` or `104857.6`.
  private static func readByteCount(
    _ reader: inout JSONReader, rounded rule: FloatingPointRoundingRule
  ) throws(JSONError) -> Int {
    let text = try reader.readText()
    if let number = Int(decimalDigits: text) { return number }
    guard text.utf8.first.map(HTTPByte.isDigit) ?? false, let number = Double(text) else {
      throw reader.expected("a number of bytes before this")
    }
    return Int(exactly: number.rounded(rule)) ?? .max
  }
}

extension HTTPDate {
  /// Parses `2030-01-01T00:00:00`, an optional fraction, and `Z` or an offset such as `+02:00`, `+0200` or `+02`.
  init?(iso8601 text: String) {
    let bytes = Array(text.uppercased().utf8)
    guard let local = HTTPDate(timestamp: Array(bytes.prefix(19)) + Array("Z".utf8)) else { return nil }
    var zone = bytes.dropFirst(19)
    if zone.first == UInt8(ascii: "."), zone.dropFirst().first.map(HTTPByte.isDigit) ?? false {
      zone = zone.dropFirst().drop(while: HTTPByte.isDigit)
    }
    guard let offset = Self.offsetSeconds(Array(zone)) else { return nil }
    self.init(secondsSince1970: local.secondsSince1970 - offset)
  }

  /// Parses an ISO 8601 timestamp, including its fraction, into milliseconds since 1970.
  package static func milliseconds(iso8601 text: String) -> Int64? {
    let fraction = text.utf8.drop { $0 != UInt8(ascii: ".") }.dropFirst().prefix(while: HTTPByte.isDigit)
    let milliseconds = (Array(fraction) + "000".utf8).prefix(3).reduce(Int64(0)) {
      $0 * 10 + Int64($1 - UInt8(ascii: "0"))
    }
    return HTTPDate(iso8601: text).map { $0.millisecondsSince1970 + milliseconds }
  }

  private static func offsetSeconds(_ zone: [UInt8]) -> Int? {
    if zone.elementsEqual("Z".utf8) { return 0 }
    guard let sign = zone.first, "+-".utf8.contains(sign) else { return nil }
    var digits = Array(zone.dropFirst())
    if digits.count == 5, digits[2] == HTTPByte.colon { digits.remove(at: 2) }
    if digits.count == 2 { digits += "00".utf8 }
    guard digits.count == 4, let number = Int(decimalDigits: String(decoding: digits, as: UTF8.self)),
      number / 100 < 24, number % 100 < 60
    else { return nil }
    return (sign == UInt8(ascii: "-") ? -60 : 60) * (number / 100 * 60 + number % 100)
  }
}
