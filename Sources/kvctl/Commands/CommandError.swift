import KVCore
import KVHTTP
import KVStore

/// Why a command did not do what it was asked: one line for people and a number for scripts.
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
  }

  let status: ExitStatus
  /// What failed, and why.
  let line: ErrorLine
  /// Further lines with details and advice, which a caller may replace with its own.
  var advice: String?
  var cause: Cause?
  /// Whether no node can have acted on it, because none was reached.
  let isUnsent: Bool
  /// False once it has had its retries, so that the work around it does not begin them again.
  var mayBeRetried = true
  /// Whether a node has answered that the request does not fit what is there.
  private(set) var isConflict = false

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

  /// Parses an argument. `what` names it in the usage error.
  static func reading<Value>(
    _ what: String, _ text: String, _ parse: (String) throws(SettingError) -> Value
  ) throws(CommandError) -> Value {
    do throws(SettingError) { return try parse(text) } catch { throw CommandError(.usage, "\(what): \(error)") }
  }

  /// What a node answered with a status of HTTP.
  init(httpStatus: Int, subject: String? = nil, _ reason: String, code: Failure.Code? = nil) {
    let status: ExitStatus =
      switch httpStatus {
      case 404: .noSuchKey
      case 412: .preconditionFailed
      case 503: .unreachable
      default: .failure
      }
    self.init(status, subject: subject, reason, cause: code.map(Cause.node))
    isConflict = httpStatus == 409
  }
}

extension CommandError {
  /// There is no value under the key. `subject` names what was asked.
  static func absent(_ subject: String) -> CommandError { CommandError(.noSuchKey, "\(subject): no such key") }

  /// There is no value below a prefix, which is most likely misspelt.
  static func noKeys(_ subject: String, below prefix: [UInt8]) -> CommandError {
    CommandError(.noSuchKey, "\(subject): no key begins with \(PrintableText.escape(prefix))")
  }
}

/// How kvctl ends when it does not end well. Scripts rely on the numbers; kvctl(1) documents them.
enum ExitStatus: Int32, Sendable {
  /// Anything that has no number of its own.
  case failure = 1
  case noSuchKey = 2
  /// Bytes that arrived or lie on a disk are not those that were stored.
  case checksumMismatch = 3
  /// A node could not be reached, cannot serve now, or its connection broke.
  case unreachable = 4
  /// The key's value is not as `--if-match` or `--no-clobber` demands.
  case preconditionFailed = 5
  /// A command line that means nothing (sysexits.h).
  case usage = 64
  /// A configuration that cannot be used (sysexits.h).
  case configuration = 78
  /// A signal asked for the end, as a shell says it of SIGINT.
  case interrupted = 130
}
