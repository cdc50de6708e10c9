/// Writes metrics in the text format of Prometheus
/// (https://prometheus.io/docs/instrumenting/exposition_formats/, version 0.0.4).
package struct PrometheusText {
  /// The Prometheus metric types that the node uses.
  package enum Kind: String {
    case counter
    case gauge
    case histogram
  }

  package private(set) var text = ""

  package init() {}

  /// Begins a metric; its samples follow.
  package mutating func begin(_ name: String, _ kind: Kind, _ help: String) {
    text += "# HELP \(name) \(help)\n# TYPE \(name) \(kind.rawValue)\n"
  }

  /// Writes a sample of the metric that was begun last.
  package mutating func sample(_ name: String, _ labels: [(String, String)] = [], _ value: Double) {
    let written = labels.map { "\($0.0)=\"\(Self.escaped($0.1))\"" }.joined(separator: ",")
    text += written.isEmpty ? "\(name) " : "\(name){\(written)} "
    text += value == value.rounded() && abs(value) < 1e15 ? "\(Int(value))\n" : "\(value)\n"
  }

  /// Writes a metric that has a single sample.
  package mutating func writeSingleSample(_ name: String, _ kind: Kind, _ help: String, _ value: Double) {
    begin(name, kind, help)
    sample(name, [], value)
  }

  private static func escaped(_ value: String) -> String {
    var escaped = ""
    for character in value {
      switch character {
      case "\\": escaped += "\\\\"
      case "\"": escaped += "\\\""
      case "\n": escaped += "\\n"
      default: escaped.append(character)
      }
    }
    return escaped
  }
}

/// A Prometheus histogram of durations.
package struct Histogram: Sendable {
  /// The upper bounds of the buckets in seconds, from a small value in the page cache to a gigabyte over a slow link.
  static let boundsSeconds = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300]

  private var counts = [Int](repeating: 0, count: boundsSeconds.count + 1)
  private var sumSeconds = 0.0

  /// Counts a duration.
  package mutating func record(seconds: Double) {
    let index = Self.boundsSeconds.firstIndex { seconds <= $0 } ?? Self.boundsSeconds.count
    counts[index] += 1
    sumSeconds += seconds
  }

  /// Adds the counts of another histogram.
  package mutating func add(_ other: Histogram) {
    for index in counts.indices { counts[index] += other.counts[index] }
    sumSeconds += other.sumSeconds
  }

  /// Returns the difference between this histogram and an earlier snapshot of it.
  package func since(_ earlier: Histogram) -> Histogram {
    var difference = self
    for index in counts.indices { difference.counts[index] -= earlier.counts[index] }
    difference.sumSeconds -= earlier.sumSeconds
    return difference
  }

  /// Returns the quantile `part` (0 to 1) of the durations, interpolated within its bucket. Returns nil if the
  /// histogram is empty.
  package func quantileSeconds(_ part: Double) -> Double? {
    let total = counts.reduce(0, +)
    guard total > 0 else { return nil }
    let rank = part * Double(total)
    var before = 0
    for (index, bound) in Self.boundsSeconds.enumerated() {
      let count = counts[index]
      if count > 0, Double(before + count) >= rank {
        let lower = index == 0 ? 0 : Self.boundsSeconds[index - 1]
        return lower + (bound - lower) * max(0, rank - Double(before)) / Double(count)
      }
      before += count
    }
    return Self.boundsSeconds.last
  }

  /// Writes the buckets, the sum and the count.
  package func write(_ name: String, _ labels: [(String, String)], to text: inout PrometheusText) {
    var total = 0
    for (bound, count) in zip(Self.boundsSeconds, counts) {
      total += count
      text.sample("\(name)_bucket", labels + [("le", "\(bound)")], Double(total))
    }
    total += counts[Self.boundsSeconds.count]
    text.sample("\(name)_bucket", labels + [("le", "+Inf")], Double(total))
    text.sample("\(name)_sum", labels, sumSeconds)
    text.sample("\(name)_count", labels, Double(total))
  }
}
