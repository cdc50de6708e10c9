import KVCore
import KVLinux
import KVReplica
import Synchronization

/// The last hour of this node, for the operator who looks at it.
final class History: Sendable {
  private let state: Mutex<RecentHistory>

  init(_ metrics: Metrics) { state = Mutex(RecentHistory(metrics.totals, at: .now)) }

  /// What there is to tell.
  var json: JSONObject { state.withLock { $0 }.json }

  /// Takes in what has been counted by now.
  func take(_ totals: RequestTotals) { state.withLock { $0.take(totals, at: .now) } }
}

/// Keeps the last hour, step by step.
struct HistoryKeeper: Worker {
  let history: History
  let metrics: Metrics
  let pace = RecentHistory.step

  mutating func step() async { history.take(metrics.totals) }
}
