import KVCore
import KVLinux
import Synchronization

/// Tells the cluster every few seconds how far its follower is, also amid a long pass.
final class ProgressReporter: Sendable {
  private static let period = Duration.seconds(5)

  /// Nil until the rule has been read.
  private let pending = Mutex<(report: FollowerReport, prefix: [UInt8], nodes: Nodes)?>(nil)

  /// Names the rule that is reported on. What was proven under another one does not count.
  func use(_ since: Moment, of prefix: [UInt8], _ nodes: Nodes, isHolding: Bool) {
    pending.withLock { pending in
      let kept = pending.flatMap { $0.report.sinceMilliseconds == since.milliseconds ? $0.report : nil }
      pending = (kept ?? FollowerReport(sinceMilliseconds: since.milliseconds), prefix, nodes)
      pending?.report.isHolding = isHolding
    }
  }

  func update(_ change: (inout FollowerReport) -> Void) {
    pending.withLock { pending in
      guard var report = pending?.report else { return }
      change(&report)
      pending?.report = report
    }
  }

  /// Until it is cancelled. The hosts notice themselves if reports stay away.
  func run() async {
    var lastFailure: String?
    while await IOExecutor.current.wait(until: .after(Self.period)) == .timedOut {
      let taken = pending.withLock { pending in
        defer { pending?.report.completeMilliseconds = nil }
        return pending
      }
      guard let (report, prefix, nodes) = taken else { continue }
      do throws(CommandError) {
        _ = try await SettingsQuestion(nodes).ask(.report(prefix: prefix, report))
        lastFailure = nil
      } catch {
        if exchange(&lastFailure, with: error.message) != error.message {
          Process.writeError("kvctl: \(error.message)\n")
        }
      }
    }
  }
}
