/// An error in parsing an HTTP/1 message. Each case corresponds to a response status.
///
/// After any of these errors, the message boundaries are unknown, so the server must respond and then close the
/// connection.
package enum HTTPSyntaxError: Error, Equatable, Sendable {
  /// The message violates RFC 9112 or RFC 9110: 400.
  case bad(String)
  /// A head or trailer section exceeds the limits: 431.
  case tooLarge(String)
  /// An HTTP version other than 1.0 and 1.1: 505.
  case unsupportedVersion(String)
  /// A transfer coding other than `chunked`: 501.
  case unsupportedTransferCoding(String)

  /// The status code to respond with.
  package var status: Int {
    switch self {
    case .bad: 400
    case .tooLarge: 431
    case .unsupportedVersion: 505
    case .unsupportedTransferCoding: 501
    }
  }

  /// A one-line description of the error. Any input that it quotes is escaped and truncated.
  package var reason: String {
    switch self {
    case .bad(let reason), .tooLarge(let reason), .unsupportedVersion(let reason),
      .unsupportedTransferCoding(let reason):
      reason
    }
  }
}

extension HTTPSyntaxError: CustomStringConvertible {
  package var description: String { reason }
}

extension HTTPSyntaxError {
  /// Quotes untrusted bytes for an error message: escaped, and truncated to 60 bytes.
  package static func quote(_ bytes: Span<UInt8>) -> String {
    let shownMax = 60
    let shown = PrintableText.escape([UInt8](copying: bytes, 0..<min(bytes.count, shownMax)))
    return bytes.count > shownMax ? "'\(shown)…'" : "'\(shown)'"
  }
}
