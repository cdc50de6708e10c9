import KVHTTP

/// Why a request could not be served, fit to be told to the client that asked.
///
/// The cases divide by what the client can do about them, and so by HTTP status.
package struct Failure: Error, Equatable, Sendable, CustomStringConvertible {
  /// The classes of failures; the raw value is the HTTP status (RFC 9110 section 15).
  package enum Kind: Int, Sendable {
    case badRequest = 400
    case unauthorized = 401
    case forbidden = 403
    case notFound = 404
    case methodNotAllowed = 405
    case timedOut = 408
    /// What the request builds on is not there.
    case conflict = 409
    case lengthRequired = 411
    case preconditionFailed = 412
    case tooLarge = 413
    case misdirected = 421
    case repeatedOtherwise = 422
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
    /// The node's access settings shut this one out.
    case accessDenied
  }

  /// What the client can do about it.
  package let kind: Kind
  /// One line: what failed, about which key.
  package var message: String
  /// Identifies the failure for programs. Nil if the kind is all that they need.
  package let code: Code?

  /// What is known of a write that was not confirmed.
  package private(set) var outcome: WriteOutcome?

  /// By which algorithm a value did not have the digest that was stated.
  package let wrongDigest: StatedDigest.Algorithm?

  /// What it is called in the dialect of S3, whose clients read more than the status; nil if the kind says it.
  package let s3Code: String?
  /// The elements that S3 adds to that error, by name.
  package let s3Details: [String: String]

  /// Known only on the node that sent the request.
  package var peerCause: PeerCause?
  /// Whether a system call has failed. Unlike damage, that says nothing about the value, and may pass.
  package var mayPass = false
  /// Whether its cause is in the log already, so that not each request needs a line.
  package var isLogged = false

  /// A failure to be told in one line.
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

  /// The same about a request that has changed nothing.
  package var withNothingWritten: Failure {
    var failure = self
    failure.outcome = WriteOutcome.none
    return failure
  }

  /// Whether the cluster is to blame, and not the client that asked.
  package var isOurs: Bool { kind.rawValue >= 500 || kind == .misdirected }

  /// The message without the subject of the failed request. Other nodes send both as one line, so only the caller knows
  /// where the subject ends.
  package func reason(about subject: String) -> String { line(about: subject).reason }

  /// Separates the message into subject and reason, given the subject of the failed request.
  package func line(about subject: String) -> ErrorLine { ErrorLine(parsing: message, about: subject) }

  /// What a client is told past `MaxConnections=` of a node.
  package static func tooManyConnections(at nodeName: String) -> Failure {
    Failure(.unavailable, "\(nodeName): too many connections, try again later (MaxConnections=)")
  }

  /// There is nothing under the key.
  package static func absent(_ operation: Operation, _ key: Key) -> Failure {
    Failure(.notFound, "\(operation.rawValue) \(key): no such key")
  }

  /// A body came with a request to which none belongs.
  package static func needlessBody(of request: Request) -> Failure {
    var subject = request.subject
    if case .value(let request) = request { subject = "\(request.operation.method) \(request.key)" }
    return Failure(.badRequest, "\(subject): a body makes no sense here")
  }

  /// The message.
  package var description: String { message }
}

/// What is known of a write that was not confirmed. The raw value is what the field says.
package enum WriteOutcome: String, Sendable {
  /// Nothing was written, and nothing will be.
  case none
  /// It may have been written, or may be yet.
  case unknown
}

/// Runs a call and turns the error it throws into the caller's own.
///
/// With typed throws, a `do` block for each call would say the same at length, and could not initialise a
/// non-copyable constant.
@inline(__always)
package func translatingError<Result: ~Copyable, Inner: Error, Outer: Error>(
  _ translate: (Inner) -> Outer, _ call: () throws(Inner) -> Result
) throws(Outer) -> Result {
  do throws(Inner) { return try call() } catch { throw translate(error) }
}

extension Result {
  /// What comes of the work.
  package init(of work: () async throws(Failure) -> Success) async {
    do throws(Failure) { self = .success(try await work()) } catch { self = .failure(error) }
  }
}
