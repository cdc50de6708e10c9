import KVCore
import KVLinux
import KVReplica

/// A node's activity during the last hour, in steps of ten seconds. At the end of each step, the caller supplies the
/// cumulative totals since startup.
struct RecentMetricsSeries: Sendable {
  static let step = Duration.seconds(10)
  static let stepsMax = 360
  /// The maximum size of the JSON response, which has ten numbers per step.
  static let bytesMax = 128 << 10

  /// The activity during one ten-second step.
  struct Step: Equatable, Sendable {
    var receivedBytes = 0
    var sentBytes = 0
    /// The number of requests for each outcome, in the order of `RequestRecord.Outcome.allCases`.
    var requests: [Int]
    /// The median request duration. `highMicroseconds` is the 99th percentile. Both are nil if there were no requests.
    var medianMicroseconds: Int?
    var highMicroseconds: Int?
    var networkLagMicroseconds: Int
    var diskLagMicroseconds: Int
  }

  /// The recorded steps, oldest first.
  private(set) var steps: [Step] = []
  private var last: (totals: RequestTotals, at: Instant)

  /// Starts an empty series, with `totals` as its baseline.
  init(_ totals: RequestTotals, at now: Instant) { last = (totals, now) }

  /// Records a sample of the cumulative totals. If the sample is late, for example because the host was suspended, the
  /// activity is spread over the elapsed steps.
  mutating func record(_ totals: RequestTotals, at now: Instant) {
    let elapsed = now.since(last.at)
    let count = max(1, Int((elapsed / Self.step).rounded()))
    let step = Self.step(from: last.totals, to: totals, dividedBy: max(elapsed / Self.step, 0.1))
    steps += [Step](repeating: step, count: min(count, Self.stepsMax))
    steps.removeFirst(max(0, steps.count - Self.stepsMax))
    last = (totals, now)
  }

  private static func step(from old: RequestTotals, to new: RequestTotals, dividedBy steps: Double) -> Step {
    let part = { (difference: Int) in Int((Double(difference) / steps).rounded()) }
    let durations = new.durations.since(old.durations)
    let microseconds = { (seconds: Double?) in seconds.map { Int(min($0, 1e9) * 1e6) } }
    return Step(
      receivedBytes: part(new.receivedBytes - old.receivedBytes), sentBytes: part(new.sentBytes - old.sentBytes),
      requests: RequestRecord.Outcome.allCases.map { outcome in
        part(new.requests[outcome.rawValue, default: 0] - old.requests[outcome.rawValue, default: 0])
      },
      medianMicroseconds: microseconds(durations.quantileSeconds(0.5)),
      highMicroseconds: microseconds(durations.quantileSeconds(0.99)),
      networkLagMicroseconds: microseconds(new.lagSeconds["network"]) ?? 0,
      diskLagMicroseconds: microseconds(new.lagSeconds["disk"]) ?? 0)
  }

  /// The response to `GET /?history`: an array for each metric, with one number per step.
  var json: JSONObject {
    var object = JSONObject()
    object.add("step_seconds", Int(Self.step.components.seconds))
    object.add("received_bytes", steps.map(\.receivedBytes))
    object.add("sent_bytes", steps.map(\.sentBytes))
    for (index, outcome) in RequestRecord.Outcome.allCases.enumerated() {
      object.add(outcome.rawValue, steps.map { $0.requests[index] })
    }
    object.add("median_us", steps.map(\.medianMicroseconds))
    object.add("p99_us", steps.map(\.highMicroseconds))
    object.add("network_lag_us", steps.map(\.networkLagMicroseconds))
    object.add("disk_lag_us", steps.map(\.diskLagMicroseconds))
    return object
  }
}
