import KVLinux

/// Why an operation on a stream failed.
package enum StreamError: Error, Equatable, Sendable, CustomStringConvertible {
  /// No byte was transferred within the time limit.
  case timedOut
  /// The wait was interrupted or cancelled, for example because the process is stopping.
  case stopped
  /// The connection failed, most often because the other side reset it.
  case failed(SystemError)
  /// TLS failed, or the connection ended without a close_notify alert.
  case tls(TLSError)

  /// Converts a TLS error. An underlying system error becomes `.failed`, as it would on a plain connection.
  init(_ error: TLSError) { self = error.systemError.map { .failed($0) } ?? .tls(error) }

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
  /// Throws the corresponding error unless the wait ended with `.ready`.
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
