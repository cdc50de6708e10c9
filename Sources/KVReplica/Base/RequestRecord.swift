import KVCore
import KVDialect
import Logging

/// The summary of a finished request, for the metrics and the access log.
package struct RequestRecord: Sendable {
  /// How a request ended. The raw values are metric labels.
  package enum Outcome: String, Sendable, CaseIterable {
    case ok
    /// The client requested something that does not exist or is not allowed.
    case clientError = "client_error"
    /// This node, or the owner, failed to serve the request.
    case serverError = "server_error"
    /// The connection was reset midway.
    case reset
  }

  /// The operation, or `LIST`.
  package let operation: String
  package let dialect: Dialect
  package let outcome: Outcome
  /// The peer that the request was relayed to, if any.
  package let peer: String?
  /// The number of value bytes that were received and sent.
  package let traffic: Traffic
  package let seconds: Double
  package let isForeground: Bool

  package init(
    operation: String, dialect: Dialect, outcome: Outcome, peer: String?, traffic: Traffic, seconds: Double,
    isForeground: Bool
  ) {
    (self.operation, self.dialect, self.outcome, self.peer) = (operation, dialect, outcome, peer)
    (self.traffic, self.seconds, self.isForeground) = (traffic, seconds, isForeground)
  }

  /// The fields of the request's entry in the access log.
  package var fields: Logger.Metadata {
    [
      "outcome": "\(outcome.rawValue)", "dialect": "\(dialect)", "seconds": "\(seconds)",
      "received_bytes": "\(traffic.receivedBytes)", "sent_bytes": "\(traffic.sentBytes)",
    ]
  }
}

/// The number of value bytes that a request received and sent.
package struct Traffic: Sendable, Equatable {
  package var receivedBytes = 0
  package var sentBytes = 0

  package init(receivedBytes: Int = 0, sentBytes: Int = 0) {
    (self.receivedBytes, self.sentBytes) = (receivedBytes, sentBytes)
  }
}
