import KVCore
import KVLinux
import Synchronization

/// Reports a follower's progress to the cluster every few seconds, even during a long pass.
final class ProgressReporter: Sendable {
  private static let period = Duration.seconds(5)

  /// The next report to send, or nil until the rule has been read.
  private let pending = Mutex<(report: FollowerReport, prefix: [UInt8], nodes: Nodes)?>(nil)

  /// Selects the rule to report on, identified by `since`. Progress made under a different rule is discarded.
  func selectRule(_ since: Moment, of prefix: [UInt8], _ nodes: Nodes, isHolding: Bool) {
    pending.withLock { pending in
      let kept = pending.flatMap { $0.report.sinceMilliseconds == since.milliseconds ? $0.report : nil }
      pending = (kept ?? FollowerReport(sinceMilliseconds: since.milliseconds), prefix, nodes)
      pending?.report.isVersionRemovalPaused = isHolding
    }
  }

  func update(_ change: (inout FollowerReport) -> Void) {
    pending.withLock { pending in
      guard var report = pending?.report else { return }
      change(&report)
      pending?.report = report
    }
  }

  /// Sends reports until the task is cancelled. Failures are only logged, because the hosts detect missing reports
  /// themselves.
  func run() async {
    var lastFailure: String?
    while await IOExecutor.current.wait(until: .after(Self.period)) == .timedOut {
      let taken = pending.withLock { pending in
        defer { pending?.report.completeUpToMilliseconds = nil }
        return pending
      }
      guard let (report, prefix, nodes) = taken else { continue }
      do throws(CommandError) {
        _ = try await SettingsClient(nodes).sendRequest(.report(prefix: prefix, report))
        lastFailure = nil
      } catch {
        if exchange(&lastFailure, with: error.message) != error.message {
          Process.writeError("kvctl: \(error.message)\n")
        }
      }
    }
  }
}
