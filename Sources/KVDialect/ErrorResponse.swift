import KVCore
import KVHTTP

/// A node's error response, as a peer or kvctl receives it.
package struct ErrorResponse: Sendable {
  /// The HTTP status.
  package let status: Int
  /// The first line of the body, safe for a terminal. Empty if there is no body.
  package let line: String
  /// The code in the `Kvnode-Error` header; nil if there is none, or this release does not know it.
  package let code: Failure.Code?

  /// Reads a response from its head and its body.
  package init(status: Int, _ fields: HTTPFields, text: ArraySlice<UInt8>) {
    self.status = status
    line = PrintableText.sanitize(text.prefix { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") })
    code = fields[PeerProtocol.errorCodeField].flatMap(Failure.Code.init)
  }
}
