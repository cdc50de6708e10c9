import KVLinux

/// Why a stream cannot go on.
package enum StreamError: Error, Equatable, Sendable, CustomStringConvertible {
  /// No byte moved within the limit.
  case timedOut
  /// This process is stopping, or has no more time for this connection.
  case stopped
  /// The connection failed, most often because the other side reset it.
  case failed(SystemError)
  /// Its encryption failed, or it ended without the other side saying so.
  case tls(TLSError)

  /// What the system says of a connection, it says of an encrypted one too.
  init(_ error: TLSError) { self = error.systemError.map { .failed($0) } ?? .tls(error) }

  /// The reason in a few words.
  package var description: String {
    switch self {
    case .timedOut: "timed out"
    case .stopped: "the node is stopping"
    case .failed(let error): error.reason.lowercasedFirst
    case .tls(let error): error.description
    }
  }
}

extension IOExecutor.Wakeup {
  /// Turns a wait that did not end well into an error.
  package func check() throws(StreamError) {
    switch self {
    case .ready: return
    case .timedOut: throw .timedOut
    case .interrupted, .cancelled: throw .stopped
    case .failed(let error): throw .failed(error)
    }
  }
}

extension String {
  fileprivate var lowercasedFirst: String { prefix(1).lowercased() + dropFirst() }
}
