/// What has come of requests about values and keys since the start of a node, at some moment.
package struct RequestTotals: Sendable {
  package var receivedBytes = 0
  package var sentBytes = 0
  /// By the outcome.
  package var requests: [String: Int] = [:]
  package var durations = Histogram()
  /// How long a task last had to wait for a thread, by executor.
  package var lagSeconds: [String: Double] = [:]
}
