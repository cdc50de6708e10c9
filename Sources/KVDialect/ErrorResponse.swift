import KVCore
import KVHTTP

/// A node's error response, as a peer or kvctl receives it.
package struct ErrorResponse: Sendable {
  /// The HTTP status.
  package let status: Int
  /// The first line of the body, safe for a terminal. Empty if there is no body.
  package let line: String
  /// The value of the `Kvnode-Error` header. Nodes of 0.11.0 and earlier never send it.
  let statedCode: String?

  /// Reads a response from its head and its body.
  package init(status: Int, _ fields: HTTPFields, text: ArraySlice<UInt8>) {
    self.status = status
    line = PrintableText.sanitize(text.prefix { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") })
    statedCode = fields[PeerProtocol.errorCodeField]
  }

  /// The code that the node stated, or a guess if it stated none. Nil for a code that this release does not know.
  package var code: Failure.Code? {
    guard let statedCode else { return guessedCode }
    return Failure.Code(rawValue: statedCode)
  }
}
