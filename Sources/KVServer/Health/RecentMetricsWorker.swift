import KVCore
import KVLinux
import KVReplica
import Synchronization

/// This node's request metrics for the last hour, for display to operators.
final class RecentMetrics: Sendable {
  private let state: Mutex<RecentMetricsSeries>

  init(_ metrics: Metrics) { state = Mutex(RecentMetricsSeries(metrics.totals, at: .now)) }

  /// The response to `GET /?history`.
  var json: JSONObject { state.withLock { $0 }.json }

  /// Records a sample of the cumulative totals.
  func record(_ totals: RequestTotals) { state.withLock { $0.record(totals, at: .now) } }
}

/// A worker that samples the request totals into `RecentMetrics` at regular intervals.
struct RecentMetricsWorker: Worker {
  let history: RecentMetrics
  let metrics: Metrics
  let pace = RecentMetricsSeries.step

  mutating func step() async { history.record(metrics.totals) }
}
