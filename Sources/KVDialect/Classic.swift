import KVCore
import KVHTTP

/// Parses requests and encodes responses in the classic, line-based dialect. docs/http.md specifies it.
package enum ClassicDialect {
  /// Parses a request line without its LF. A trailing CR is ignored.
  ///
  /// A PUT's value ends at the end of the stream, or after the stated length, because some clients cannot close their
  /// sending side before they receive the response.
  package static func request(line: ArraySlice<UInt8>) throws(Failure) -> ValueRequest {
    let line = try ClassicLine(parsing: line.last == UInt8(ascii: "\r") ? line.dropLast() : line)
    var request = ValueRequest(line.operation, line.key)
    if line.operation == .put { request.body = line.valueBytes.map { .exactly($0) } ?? .untilEnd }
    request.valueBytes = line.valueBytes
    return request
  }

  /// Parses the line `AUTH token`, without its LF, that may precede a request. Returns nil for any other line.
  package static func credential(line: ArraySlice<UInt8>) throws(Failure) -> Credential? {
    let line = line.last == UInt8(ascii: "\r") ? line.dropLast() : line
    let words = line.split(separator: UInt8(ascii: " "))
    guard words.first?.elementsEqual("AUTH".utf8) == true else { return nil }
    guard words.count == 2 else {
      throw Failure(.badRequest, "AUTH is followed by a token, and the request by a line of its own")
    }
    return .token(String(decoding: words[1], as: UTF8.self))
  }

  /// Returns the bytes to send for a response. The caller sends a value's bytes after them.
  package static func encode(_ response: Response) -> [UInt8] {
    switch response {
    case .stored(let key, _, _, _, _): key.bytes + [UInt8(ascii: "\n")]
    case .value, .deleted: []
    case .notModified, .rangeNotSatisfiable, .json, .message, .text, .document, .methods, .written:
      preconditionFailure("the classic dialect has no way to ask for this")
    case .failure(let failure): Array("\(errorPrefix)\(failure.message)\n".utf8)
    }
  }

  /// Returns the reason in an error line, given without its LF, or nil for any other line.
  package static func failureReason(_ line: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
    line.starts(with: errorPrefix.utf8) ? line.dropFirst(errorPrefix.utf8.count) : nil
  }

  private static let errorPrefix = "ERROR: "
}

/// The one line that opens a request in the classic dialect: `PUT key [length]`, `GET key` or `DEL key`.
package struct ClassicLine: Equatable, Sendable {
  /// The longest line, its LF included.
  package static let bytesMax = 4096

  package let operation: Operation
  package let key: Key
  /// The length of the value, if the client stated it.
  package let valueBytes: Int?

  /// Parses a line without its LF or CR LF.
  ///
  /// Words are separated by one or more spaces. Extra words are rejected rather than ignored, because a key that
  /// contains a space would otherwise silently become another key.
  package init(parsing line: ArraySlice<UInt8>) throws(Failure) {
    let words = line.split(separator: UInt8(ascii: " "))
    guard let verb = words.first, let operation = Operation(rawValue: PrintableText.escape(Array(verb))),
      operation != .head
    else {
      throw Failure(.badRequest, "Unsupported operation (only PUT/GET/DEL supported)")
    }
    self.operation = operation
    guard words.count > 1 else { throw Failure(.badRequest, "\(operation.rawValue) needs a key") }
    do throws(KeyError) {
      key = try Key(words[1])
    } catch {
      throw Failure(.badRequest, "\(operation.rawValue): \(error)")
    }
    let lastAllowed = operation == .put ? 3 : 2
    if words.count > lastAllowed {
      throw Failure(
        .badRequest,
        "\(operation.rawValue) \(key): unexpected '\(PrintableText.escape(Array(words[lastAllowed])))' after the key")
    }
    valueBytes = words.count == 3 ? try Self.length(words[2], key: key) : nil
  }

  private static func length(_ word: ArraySlice<UInt8>, key: Key) throws(Failure) -> Int {
    let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
    guard word.allSatisfy(digits.contains), let length = Int(PrintableText.escape(Array(word))) else {
      throw Failure(.badRequest, "PUT \(key): '\(PrintableText.escape(Array(word)))' is not a length in bytes")
    }
    return length
  }
}
