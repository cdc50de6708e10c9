import KVLinux

/// Ctrl-C while many values are worked on: it is told how many are done before the process ends.
struct Interruption: Sendable {
  private static let (hangup, interrupt) = (1, 2)

  private let label: String
  private let signals: Signals
  private let ignoresHangup: Bool

  /// To be made before `Runtime` starts threads, which must inherit the blocked signals. Nil if this process was started so
  /// that it takes no notice of Ctrl-C, as in the background of a script.
  init?(_ label: String) {
    let ignored = Self.ignoredSignals
    guard ignored & 1 << (Self.interrupt - 1) == 0, let signals = try? Signals() else { return nil }
    (self.label, self.signals) = (label, signals)
    ignoresHangup = ignored & 1 << (Self.hangup - 1) != 0
  }

  /// Waits for signals until it is cancelled. The first one has nothing more begin, the second ends the process.
  func watch(_ report: ManyReport, endsAtOnce: Bool) -> Task<Void, Never> {
    Task(executorPreference: IOExecutor.current) {
      while let signal = await signals.next() {
        if signal == .reload, ignoresHangup { continue }
        if endsAtOnce || !report.stop() { end(report) }
      }
    }
  }

  /// Says what was done, and ends the process.
  func end(_ report: ManyReport) -> Never {
    let counts = report.counts
    let summary = counts.done > 0 ? String(ManyReport.summary(counts).dropLast()) : "nothing was done"
    report.tell("\(label): interrupted: \(summary)")
    Process.endByInterrupt()
  }

  /// A bit for each signal that this process was started to ignore, the first for signal 1 (proc_pid_status(5)).
  private static var ignoredSignals: UInt64 {
    let status = (try? File(path: "/proc/self/status").contents(bytesMax: 1 << 14)) ?? []
    let line = String(decoding: status, as: UTF8.self).split(separator: "\n").first { $0.hasPrefix("SigIgn:") }
    return line.flatMap { UInt64($0.dropFirst("SigIgn:".count).filter { $0 != "\t" }, radix: 16) } ?? 0
  }
}
