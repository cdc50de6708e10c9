/// A snapshot of the totals of all requests for values and keys since the node started.
package struct RequestTotals: Sendable {
  package var receivedBytes = 0
  package var sentBytes = 0
  /// The number of requests, by outcome.
  package var requests: [String: Int] = [:]
  package var durations = Histogram()
  /// How long a task last had to wait for a thread, by executor.
  package var lagSeconds: [String: Double] = [:]
}
