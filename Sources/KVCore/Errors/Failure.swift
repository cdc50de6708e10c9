import KVHTTP

/// The reason why a request could not be served, in a form that can be sent to the client.
///
/// The kinds are divided by what the client can do about them, and so correspond to HTTP statuses.
package struct Failure: Error, Equatable, Sendable, CustomStringConvertible {
  /// The classes of failures; the raw value is the HTTP status (RFC 9110 section 15).
  package enum Kind: Int, Sendable {
    case badRequest = 400
    case unauthorized = 401
    case forbidden = 403
    case notFound = 404
    case methodNotAllowed = 405
    case timedOut = 408
    /// The state that the request depends on is missing or has changed.
    case conflict = 409
    case lengthRequired = 411
    case preconditionFailed = 412
    case tooLarge = 413
    case misdirected = 421
    case idempotencyConflict = 422
    case headTooLarge = 431
    case storeFailed = 500
    case notImplemented = 501
    case unavailable = 503
    case versionNotSupported = 505
    case diskFull = 507
  }

  /// Why a request to another node failed. Clients get 503 in either case.
  package enum PeerCause: Sendable {
    /// The node did not answer in time.
    case silence
    /// The peer's access settings refuse this node.
    case accessDenied
  }

  /// The class of the failure, which determines the HTTP status.
  package let kind: Kind
  /// One line that says what failed and for which key.
  package var message: String
  /// Identifies the failure for programs. Nil if the kind is all that they need.
  package let code: Code?

  /// The effect of a write that was not confirmed; nil if the failure does not state one.
  package private(set) var outcome: WriteOutcome?

  /// The algorithm of the stated digest that the value did not match.
  package let wrongDigest: StatedDigest.Algorithm?

  /// The S3 error code, which S3 clients read in addition to the status; nil if it follows from `kind`.
  package let s3Code: String?
  /// The elements that S3 adds to that error, by name.
  package let s3Details: [String: String]

  /// The cause of a failed peer request. Known only on the node that sent the request.
  package var peerCause: PeerCause?
  /// Whether a system call failed. Unlike damage, such a failure says nothing about the value and may be transient.
  package var isTransient = false
  /// Whether the cause has already been logged, so that each affected request need not log it again.
  package var isLogged = false

  package init(
    _ kind: Kind, _ message: String, code: Code? = nil, outcome: WriteOutcome? = nil,
    wrongDigest: StatedDigest.Algorithm? = nil, s3Code: String? = nil, s3Details: [String: String] = [:]
  ) {
    self.kind = kind
    self.message = message
    self.code = wrongDigest == nil ? code : .wrongDigest
    self.outcome = outcome
    self.wrongDigest = wrongDigest
    self.s3Code = s3Code
    self.s3Details = s3Details
  }

  /// A copy of the failure whose outcome states that nothing was written.
  package var withNothingWritten: Failure {
    var failure = self
    failure.outcome = WriteOutcome.none
    return failure
  }

  /// Whether the cluster is at fault rather than the client.
  package var isServerError: Bool { kind.rawValue >= 500 || kind == .misdirected }

  /// The message without the subject of the failed request. Other nodes send both as one line, so only the caller knows
  /// where the subject ends.
  package func reason(about subject: String) -> String { line(about: subject).reason }

  /// Separates the message into subject and reason, given the subject of the failed request.
  package func line(about subject: String) -> ErrorLine { ErrorLine(parsing: message, about: subject) }

  /// Returns the failure for a connection that exceeds a node's `MaxConnections=`.
  package static func tooManyConnections(at nodeName: String) -> Failure {
    Failure(.unavailable, "\(nodeName): too many connections, try again later (MaxConnections=)")
  }

  /// Returns the failure for a key that has no value.
  package static func absent(_ operation: Operation, _ key: Key) -> Failure {
    Failure(.notFound, "\(operation.rawValue) \(key): no such key")
  }

  /// Returns the failure for a request that has a body but must not have one.
  package static func unexpectedBody(of request: Request) -> Failure {
    var subject = request.subject
    if case .value(let request) = request { subject = "\(request.operation.method) \(request.key)" }
    return Failure(.badRequest, "\(subject): a body makes no sense here")
  }

  package var description: String { message }
}

/// The effect of a write that was not confirmed. The raw value is sent in the `Kvnode-Outcome` field.
package enum WriteOutcome: String, Sendable {
  /// Nothing was written, and nothing will be.
  case none
  /// The value may have been written, or may still be written.
  case unknown
}

/// Runs `call` and converts any error that it throws with `translate`.
///
/// With typed throws, a `do` block for each call would be longer, and could not initialise a non-copyable constant.
@inline(__always)
package func translatingError<Result: ~Copyable, Inner: Error, Outer: Error>(
  _ translate: (Inner) -> Outer, _ call: () throws(Inner) -> Result
) throws(Outer) -> Result {
  do throws(Inner) { return try call() } catch { throw translate(error) }
}

extension Result {
  /// Runs `work` and captures its result or its error.
  package init(of work: () async throws(Failure) -> Success) async {
    do throws(Failure) { self = .success(try await work()) } catch { self = .failure(error) }
  }
}
