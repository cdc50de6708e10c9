import KVCore
import KVLinux
import KVReplica
import Synchronization

/// This node's request metrics for the last hour, for display to operators.
final class History: Sendable {
  private let state: Mutex<RecentHistory>

  init(_ metrics: Metrics) { state = Mutex(RecentHistory(metrics.totals, at: .now)) }

  /// The response to `GET /?history`.
  var json: JSONObject { state.withLock { $0 }.json }

  /// Records a sample of the cumulative totals.
  func take(_ totals: RequestTotals) { state.withLock { $0.take(totals, at: .now) } }
}

/// A worker that samples the request totals into `History` at regular intervals.
struct HistoryKeeper: Worker {
  let history: History
  let metrics: Metrics
  let pace = RecentHistory.step

  mutating func step() async { history.take(metrics.totals) }
}
