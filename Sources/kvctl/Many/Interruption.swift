import KVLinux

/// Handles Ctrl-C during a command on many values, by printing how many are done before the process exits.
struct Interruption: Sendable {
  private static let (hangup, interrupt) = (1, 2)

  private let label: String
  private let signals: Signals
  private let ignoresHangup: Bool

  /// Must be called before `Runtime` starts threads, which must inherit the blocked signals. Returns nil if the process
  /// was started with SIGINT ignored, as in a script's background job.
  init?(_ label: String) {
    let ignored = Self.ignoredSignals
    guard ignored & 1 << (Self.interrupt - 1) == 0, let signals = try? Signals() else { return nil }
    (self.label, self.signals) = (label, signals)
    ignoresHangup = ignored & 1 << (Self.hangup - 1) != 0
  }

  /// Starts a task that handles signals until it is cancelled. The first signal prevents new jobs from starting. The
  /// second ends the process, as does the first if `endsAtOnce` is true.
  func watch(_ report: BulkReport, endsAtOnce: Bool) -> Task<Void, Never> {
    Task(executorPreference: IOExecutor.current) {
      while let signal = await signals.next() {
        if signal == .reload, ignoresHangup { continue }
        if endsAtOnce || !report.stop() { end(report) }
      }
    }
  }

  /// Prints a summary of the completed work, and ends the process.
  func end(_ report: BulkReport) -> Never {
    let counts = report.counts
    let summary = counts.done > 0 ? String(BulkReport.summary(counts).dropLast()) : "nothing was done"
    report.printMessage("\(label): interrupted: \(summary)")
    Process.endByInterrupt()
  }

  /// The mask of the signals that this process ignores. The lowest bit is signal 1 (proc_pid_status(5)).
  private static var ignoredSignals: UInt64 {
    let status = (try? File(path: "/proc/self/status").contents(bytesMax: 1 << 14)) ?? []
    let line = String(decoding: status, as: UTF8.self).split(separator: "\n").first { $0.hasPrefix("SigIgn:") }
    return line.flatMap { UInt64($0.dropFirst("SigIgn:".count).filter { $0 != "\t" }, radix: 16) } ?? 0
  }
}
