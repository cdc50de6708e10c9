import KVCore
import KVDialect
import Logging

/// What is remembered of a request once it is over.
package struct RequestRecord: Sendable {
  /// How it ended, in the few words that metrics are divided by.
  package enum Outcome: String, Sendable, CaseIterable {
    case ok
    /// The client asked for what is not there or not allowed.
    case clientError = "client_error"
    /// This node, or the owner, could not.
    case serverError = "server_error"
    /// The connection was reset midway.
    case reset
  }

  /// The operation, or `LIST`.
  package let operation: String
  package let dialect: Dialect
  package let outcome: Outcome
  /// Where it was relayed to, if it was.
  package let peer: String?
  /// How many bytes of a value came in and went out.
  package let traffic: Traffic
  package let seconds: Double
  package let isForeground: Bool

  /// A request that is over.
  package init(
    operation: String, dialect: Dialect, outcome: Outcome, peer: String?, traffic: Traffic, seconds: Double,
    isForeground: Bool
  ) {
    (self.operation, self.dialect, self.outcome, self.peer) = (operation, dialect, outcome, peer)
    (self.traffic, self.seconds, self.isForeground) = (traffic, seconds, isForeground)
  }

  /// How the request ended, for the access log.
  package var fields: Logger.Metadata {
    [
      "outcome": "\(outcome.rawValue)", "dialect": "\(dialect)", "seconds": "\(seconds)",
      "received_bytes": "\(traffic.receivedBytes)", "sent_bytes": "\(traffic.sentBytes)",
    ]
  }
}

/// Bytes of values that a request moved.
package struct Traffic: Sendable, Equatable {
  package var receivedBytes = 0
  package var sentBytes = 0

  /// So many bytes each way.
  package init(receivedBytes: Int = 0, sentBytes: Int = 0) {
    (self.receivedBytes, self.sentBytes) = (receivedBytes, sentBytes)
  }
}
