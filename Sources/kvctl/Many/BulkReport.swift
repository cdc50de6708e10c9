import KVCore
import KVLinux
import Synchronization

/// Collects the outcomes and failures of a command on many values from all its tasks, and prints the summary.
final class BulkReport: Sendable {
  /// The outcome for one value.
  enum Outcome: String, CaseIterable, Sendable {
    case stored, fetched, restored, deleted, removed, unchanged, kept, absent
  }

  /// The totals so far.
  struct Counts: Equatable, Sendable {
    var outcomes: [Outcome: Int] = [:]
    var leftOut = 0
    var failed = 0
    /// The number of value bytes transferred.
    var bytes = 0
    /// The total number of values to process, once it is known.
    var total: Int?
    var totalBytes: Int?
    var statuses: Set<ExitStatus> = []
    var lastFailure: CommandError?
    /// The error that prevents the whole command from continuing.
    var fatalFailure: CommandError?

    var done: Int { outcomes.values.reduce(failed, +) }
  }

  private let state = Mutex(Counts())
  private let stopped = Atomic(false)
  private let isDryRun: Bool

  init(isDryRun: Bool = false) { self.isDryRun = isDryRun }

  var counts: Counts { state.withLock { $0 } }

  /// Whether `stop` was called, so that no new job may start.
  var isStopped: Bool { stopped.load(ordering: .relaxed) }

  /// Prevents new jobs from starting. Returns false if the command was already stopped.
  func stop() -> Bool { !stopped.exchange(true, ordering: .relaxed) }

  func add(_ outcome: Outcome) { state.withLock { $0.outcomes[outcome, default: 0] += 1 } }

  func addTransferredBytes(_ byteCount: Int) { state.withLock { $0.bytes += byteCount } }

  func setTotal(_ total: Int, bytes: Int? = nil) { state.withLock { ($0.total, $0.totalBytes) = (total, bytes) } }

  /// Counts and reports an item that is skipped, which is not a failure.
  func recordSkipped(_ what: String, _ reason: String) {
    state.withLock { $0.leftOut += 1 }
    printMessage("\(what): \(reason), left out")
  }

  func fail(_ error: CommandError, isTold: Bool = true) {
    state.withLock { state in
      state.failed += 1
      state.statuses.insert(error.status)
      state.lastFailure = error
    }
    if isTold { printMessage(error.message) }
  }

  /// Records an error that ends the whole command. It counts as one failure with one message, rather than one for each
  /// value.
  func end(with error: CommandError) {
    state.withLock { state in
      guard state.fatalFailure == nil else { return }
      state.fatalFailure = error
      state.failed += 1
      state.statuses.insert(error.status)
    }
  }

  /// Whether the command as a whole cannot go on.
  var hasEnded: Bool { state.withLock { $0.fatalFailure != nil } }

  /// Prints a warning, which does not count as a failure.
  func warn(_ what: String) { printMessage("warning: \(what)") }

  /// Writes a line to standard error, replacing the progress bar if there is one.
  func printMessage(_ line: String) {
    Process.writeError("\(Terminal.isStandardError ? "\r\u{1B}[K" : "")kvctl: \(line)\n")
  }

  /// Returns the exit status that all failures share, `.failure` if they differ, or nil if nothing failed.
  static func status(_ counts: Counts) -> ExitStatus? {
    guard let first = counts.statuses.first else { return nil }
    return counts.statuses.count == 1 ? first : .failure
  }

  /// Formats the totals, such as `3 values stored (1.2 MiB), 1 value unchanged, 1 failed`.
  static func summary(_ counts: Counts, isDryRun: Bool = false) -> String {
    var parts: [String] = []
    for outcome in Outcome.allCases {
      guard let count = counts.outcomes[outcome], count > 0 else { continue }
      let what = outcome == .removed ? "\(Counted(count, "file"))" : Quantity.values(count)
      let size = outcome == .stored || outcome == .fetched ? " (\(Quantity.bytes(counts.bytes)))" : ""
      parts.append("\(what) \(outcome.rawValue)\(isDryRun ? "" : size)")
    }
    if counts.leftOut > 0 { parts.append("\(counts.leftOut) left out") }
    if counts.failed > 0 { parts.append("\(counts.failed) failed") }
    if parts.isEmpty { parts = ["nothing to do"] }
    return (isDryRun ? "without --dry-run: " : "") + parts.joined(separator: ", ") + "\n"
  }

  static func json(_ counts: Counts) -> String {
    var object = JSONObject()
    // No command with JSON output restores values.
    for outcome in Outcome.allCases where outcome != .restored {
      object.add(outcome.rawValue, counts.outcomes[outcome] ?? 0)
    }
    object.add("left_out", counts.leftOut)
    object.add("failed", counts.failed)
    object.add("bytes", counts.bytes)
    return "\(object)\n"
  }

  /// Prints the summary, and throws if anything failed.
  ///
  /// `emptiness` is the error to throw if there was nothing to do. If `isHarmless` is true and standard output is not a
  /// terminal, it is only printed to standard error, so that scripts still get the summary and exit status that they
  /// rely on.
  func finish(isJSON: Bool, emptiness: CommandError? = nil, isHarmless: Bool = true) throws(CommandError) {
    let counts = counts
    if let obstacle = counts.fatalFailure {
      if isJSON || counts.done > 1 {
        try StandardOutput().write(isJSON ? Self.json(counts) : Self.summary(counts, isDryRun: isDryRun))
      }
      throw obstacle
    }
    if let emptiness, counts.done + counts.leftOut == 0 {
      if Terminal.isStandardOutput || !isHarmless { throw emptiness }
      printMessage(emptiness.message)
    }
    try StandardOutput().write(isJSON ? Self.json(counts) : Self.summary(counts, isDryRun: isDryRun))
    guard let status = Self.status(counts) else { return }
    throw CommandError(status, "\(Counted(counts.failed, "failure"))")
  }
}
