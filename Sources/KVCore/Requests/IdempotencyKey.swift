import KVHTTP

/// A client-chosen name for a write, by which a retry of that write is recognised (`Idempotency-Key`,
/// draft-ietf-httpapi-idempotency-key-header-07).
package struct IdempotencyKey: Equatable, Sendable {
  package static let fieldName = "Idempotency-Key"
  package static let bytesMax = 255

  /// The key without any enclosing quotes.
  package let text: String

  /// Parses the field's value: either a structured-field string (RFC 8941), or unquoted text, which most clients send.
  package init(parsing field: String) throws(HTTPSyntaxError) {
    let bytes = Array(field.utf8)
    let quote = UInt8(ascii: "\"")
    let isQuoted = bytes.count >= 2 && bytes.first == quote && bytes.last == quote
    let inner = isQuoted ? bytes.dropFirst().dropLast() : bytes[...]
    guard (1...Self.bytesMax).contains(inner.count),
      inner.allSatisfy({ (0x20...0x7E).contains($0) && $0 != quote && $0 != UInt8(ascii: "\\") })
    else {
      throw .bad("\(Self.fieldName): expected 1 to \(Self.bytesMax) printable ASCII characters without \" and \\")
    }
    text = String(decoding: inner, as: UTF8.self)
  }

  /// Returns a unique key made of 128 random bits.
  package static func random() -> IdempotencyKey {
    let numbers = [UInt64.random(in: .min ... .max), UInt64.random(in: .min ... .max)]
    return IdempotencyKey(text: Hexadecimal.digits(numbers.flatMap { BigEndian.bytes(Int64(bitPattern: $0)) }))
  }

  /// Creates the key for the write that completes an upload.
  package init(_ upload: UploadHandle) { text = upload.description }

  private init(text: String) { self.text = text }

  /// Reads the key from a request's fields. Returns nil if the field is absent.
  package init?(_ fields: HTTPFields) throws(HTTPSyntaxError) {
    let values = fields.all(Self.fieldName)
    guard let field = values.first else { return nil }
    guard values.count == 1 else { throw .bad("\(Self.fieldName): expected once") }
    try self.init(parsing: field)
  }

  /// The field's value in the quoted form that the draft specifies.
  package var field: String { "\"\(text)\"" }
}

/// A number that is kept with a value and identifies the idempotency key with which the value was written.
package struct RequestToken: Hashable, Sendable {
  package let number: UInt64

  package init(number: UInt64) { self.number = number }
}
