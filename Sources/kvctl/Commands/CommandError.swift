import KVCore
import KVHTTP
import KVStore

/// The failure of a command, with a message for the user and an exit status for scripts.
struct CommandError: Error, Equatable, Sendable {
  /// Identifies an error that a caller handles specially, so that no caller has to read the message.
  enum Cause: Equatable, Sendable {
    /// A node responded with this code.
    case node(Failure.Code)
    /// A node was reached, but its certificate has expired or is not valid yet.
    case certificateOutOfDate
    /// The server does not speak TLS on that port.
    case serverUnencrypted
    /// The file permissions deny this user access to a data directory.
    case dataDirectoryDenied
    /// rrsync(1) refused a path that contains `..`.
    case parentPathRefused
    /// A version of the source can never be copied as it is.
    case versionRefused
    /// An import has put off a deletion until it knows how many there are.
    case deletionDeferred
    /// The first site was restored, or is another cluster.
    case sourceReplaced
    /// The access key may not read what an import has stored.
    case readingDenied
    /// A single PUT was abandoned, because it would take too long.
    case uploadTooSlow
  }

  let status: ExitStatus
  /// The operation that failed, and the reason.
  let line: ErrorLine
  /// Further lines with details and advice, which a caller may replace with its own.
  var advice: String?
  var cause: Cause?
  /// Whether the request was never sent to a node, and therefore cannot have taken effect.
  let isUnsent: Bool
  /// False once the retries are used up, so that an enclosing retry loop does not start them again.
  var mayBeRetried = true
  /// Whether a node responded that the request conflicts with the current state (HTTP 409).
  private(set) var isConflict = false
  /// Whether a node responded that it had waited too long for the request's bytes (HTTP 408).
  private(set) var isRequestTimeout = false

  /// The whole text, as it is printed.
  var message: String { advice.map { "\(line)\n\($0)" } ?? line.description }

  init(_ status: ExitStatus, subject: String? = nil, _ reason: String, cause: Cause? = nil, isUnsent: Bool = false) {
    self.status = status
    line = ErrorLine(subject: subject, reason: reason)
    self.cause = cause
    self.isUnsent = isUnsent
  }

  /// Wraps an error from working on this host's data directory.
  init(subject: String? = nil, inStore error: any Error) {
    let isDenied = (error as? any DataDirectoryError)?.isPermissionDenied == true
    self.init(.failure, subject: subject, "\(error)", cause: isDenied ? .dataDirectoryDenied : nil)
  }

  /// Parses an argument. `what` names the argument in the usage error.
  static func parsingArgument<Value>(
    _ what: String, _ text: String, _ parse: (String) throws(SettingError) -> Value
  ) throws(CommandError) -> Value {
    do throws(SettingError) { return try parse(text) } catch { throw CommandError(.usage, "\(what): \(error)") }
  }

  /// Creates the error for a node's HTTP status.
  init(httpStatus: Int, subject: String? = nil, _ reason: String, code: Failure.Code? = nil) {
    let status: ExitStatus =
      switch httpStatus {
      case 404: .noSuchKey
      case 412: .preconditionFailed
      case 503: .unreachable
      default: .failure
      }
    self.init(status, subject: subject, reason, cause: code.map(Cause.node))
    (isConflict, isRequestTimeout) = (httpStatus == 409, httpStatus == 408)
  }
}

extension CommandError {
  /// Returns the error for a key without a value. `subject` describes the request.
  static func absent(_ subject: String) -> CommandError { CommandError(.noSuchKey, "\(subject): no such key") }

  /// Returns the error for a prefix without values, which is most likely misspelt.
  static func noKeys(_ subject: String, below prefix: [UInt8]) -> CommandError {
    CommandError(.noSuchKey, "\(subject): no key begins with \(PrintableText.escape(prefix))")
  }
}

/// The exit statuses of kvctl after a failure. Scripts rely on the numbers; kvctl(1) documents them.
enum ExitStatus: Int32, Sendable {
  /// Any failure that has no more specific status.
  case failure = 1
  case noSuchKey = 2
  /// Bytes that were received or read from a disk do not match the stored checksum.
  case checksumMismatch = 3
  /// A node could not be reached, cannot serve now, or its connection broke.
  case unreachable = 4
  /// The condition of `--if-match` or `--no-clobber` does not hold.
  case preconditionFailed = 5
  /// The command line is invalid (sysexits.h).
  case usage = 64
  /// The configuration is invalid (sysexits.h).
  case configuration = 78
  /// A signal interrupted the command. Shells report SIGINT with the same status.
  case interrupted = 130
}
