import KVCore
import Synchronization

/// The counters that this node exports as metrics. Each request is counted once, when it ends.
package final class Metrics: Sendable {
  private struct RequestLabels: Hashable {
    let dialect: String
    let operation: String
    let outcome: String
  }

  /// The reason why a connection was refused.
  package enum ConnectionRefusal: String, Sendable, CaseIterable {
    /// The number of connections exceeds `MaxConnections=`.
    case tooMany = "too_many"
    /// The client's address is not in `AllowedClients=`.
    case notAllowed = "not_allowed"
    /// The TLS handshake failed.
    case failedHandshake = "failed_handshake"
  }

  private struct State {
    var requests: [RequestLabels: Int] = [:]
    var durations: [String: Histogram] = [:]
    var relays: [String: Int] = [:]
    var peerFailures: [String: [PeerFailure: Int]] = [:]
    var receivedBytes = 0
    var sentBytes = 0
    var inFlightCount = 0
    /// The number of in-flight requests that a client is waiting for.
    var foregroundCount = 0
    /// The last time that another node sent a request on behalf of a waiting client.
    var foregroundSeenAt: Instant?
    var movedValues = 0
    var movedBytes = 0
    var expiredUploads = 0
    var expiredValues = 0
    /// The number of TLS handshakes, by whether a session was resumed.
    var handshakes: [Bool: Int] = [:]
    var refusedConnections: [ConnectionRefusal: Int] = [:]
    var refusals: [Failure.Kind: Int] = [:]
    /// Whether each peer answered the last request or probe.
    var answeringPeers: [String: Bool] = [:]
    var lagSeconds: [String: Double] = [:]
  }

  private let state = Mutex(State())
  package let load = ClientLoad()

  package init() {}

  /// Records the start of a request.
  package func begin(isForeground: Bool) {
    state.withLock { state in
      state.inFlightCount += 1
      state.foregroundCount += isForeground ? 1 : 0
    }
  }

  /// Records that another node has sent a request on behalf of a waiting client.
  func noteForeground() { state.withLock { $0.foregroundSeenAt = .now } }

  /// Whether this node is serving requests of clients, either its own or those of another node.
  var servesClients: Bool {
    let (count, seenAt) = state.withLock { ($0.foregroundCount, $0.foregroundSeenAt) }
    return count > 0 || seenAt.map { Instant.now.since($0) < Self.clientActivityWindow } ?? false
  }

  /// The time for which a peer's request counts as client activity. The request itself is too short to be observed.
  private static let clientActivityWindow = Duration.milliseconds(10)

  /// Counts bytes that were received for a move.
  func countMoved(byteCount: Int) { state.withLock { $0.movedBytes += byteCount } }

  /// Counts a value that was received for a move.
  func countMovedValue() { state.withLock { $0.movedValues += 1 } }

  /// Counts a multipart upload that was aborted because no client completed it.
  package func countExpiredUpload() { state.withLock { $0.expiredUploads += 1 } }

  /// Counts a value that this host deleted because of a rule.
  package func countExpiredValue() { state.withLock { $0.expiredValues += 1 } }

  /// Records the end of a request.
  package func end(_ record: RequestRecord) {
    let labels = RequestLabels(
      dialect: record.dialect == .classic ? "classic" : "http", operation: record.operation,
      outcome: record.outcome.rawValue)
    state.withLock { state in
      state.inFlightCount -= 1
      state.foregroundCount -= record.isForeground ? 1 : 0
      state.requests[labels, default: 0] += 1
      state.durations[record.operation, default: Histogram()].record(seconds: record.seconds)
      state.receivedBytes += record.traffic.receivedBytes
      state.sentBytes += record.traffic.sentBytes
      guard let peer = record.peer else { return }
      state.relays[peer, default: 0] += 1
      if record.outcome == .ok || record.outcome == .clientError { state.answeringPeers[peer] = true }
    }
  }

  /// Counts a failed request to another node.
  func countFailure(of peer: String, _ failure: PeerFailure) {
    state.withLock { state in
      state.peerFailures[MemberName.host(of: peer), default: [:]][failure, default: 0] += 1
      state.answeringPeers[peer] = failure.peerResponded
    }
  }

  /// Records whether a peer answered a health check.
  package func recordReachability(of peer: String, _ answers: Bool) {
    state.withLock { $0.answeringPeers[peer] = answers }
  }

  /// Counts a client's TLS handshake.
  package func countHandshake(isResumed: Bool) { state.withLock { $0.handshakes[isResumed, default: 0] += 1 } }

  /// Counts a refused connection.
  package func countRefusedConnection(_ reason: ConnectionRefusal) {
    state.withLock { $0.refusedConnections[reason, default: 0] += 1 }
  }

  /// Counts a request that was answered with an error.
  package func countRefusal(_ kind: Failure.Kind) { state.withLock { $0.refusals[kind, default: 0] += 1 } }

  /// Records how long a task had to wait for a thread of an executor.
  package func recordLag(seconds: Double, executor: String) { state.withLock { $0.lagSeconds[executor] = seconds } }

  /// The totals of all requests for values and keys since the start, and the latest executor lags.
  package var totals: RequestTotals {
    let state = state.withLock { $0 }
    var totals = RequestTotals()
    (totals.receivedBytes, totals.sentBytes) = (state.receivedBytes, state.sentBytes)
    for (labels, count) in state.requests where Self.foregroundOperations.contains(labels.operation) {
      totals.requests[labels.outcome, default: 0] += count
    }
    for (operation, durations) in state.durations where Self.foregroundOperations.contains(operation) {
      totals.durations.add(durations)
    }
    totals.lagSeconds = state.lagSeconds
    return totals
  }

  private static let foregroundOperations = Set(Operation.allCases.map(\.rawValue) + ["LIST"])

  /// Writes all metrics. `kvnode_peer_up` is written only for the nodes in `peers`.
  package func write(to text: inout PrometheusText, peers: Set<String>) {
    let state = state.withLock { $0 }
    writeRequests(state, to: &text)
    text.writeSingleSample(
      "kvnode_received_bytes_total", .counter, "Bytes of values received in completed requests.",
      Double(state.receivedBytes))
    text.writeSingleSample(
      "kvnode_sent_bytes_total", .counter, "Bytes of values sent in completed requests.", Double(state.sentBytes))
    text.writeSingleSample(
      "kvnode_moved_values_total", .counter, "Values that have come here because they move.", Double(state.movedValues))
    text.writeSingleSample(
      "kvnode_moved_bytes_total", .counter, "Bytes that have come here because values move.", Double(state.movedBytes))
    text.writeSingleSample(
      "kvnode_expired_uploads_total", .counter, "Uploads in parts that were given up because nobody had ended them.",
      Double(state.expiredUploads))
    text.writeSingleSample(
      "kvnode_expired_values_total", .counter, "Values that this host has deleted by a rule.",
      Double(state.expiredValues))
    text.writeSingleSample("kvnode_requests_in_flight", .gauge, "Requests being served.", Double(state.inFlightCount))
    writeHandshakes(state, to: &text)
    writeRefusals(state, to: &text)
    writeRelays(state, to: &text)
    text.begin(
      "kvnode_peer_up", .gauge, "1 if another node answered when it was last asked, some seconds ago; 0 if it did not.")
    for (peer, answers) in state.answeringPeers.sorted(by: { $0.key < $1.key }) where peers.contains(peer) {
      text.sample("kvnode_peer_up", [("peer", peer)], answers ? 1 : 0)
    }
    text.begin("kvnode_executor_lag_seconds", .gauge, "How long the last self-check waited for a thread.")
    for (executor, seconds) in state.lagSeconds.sorted(by: { $0.key < $1.key }) {
      text.sample("kvnode_executor_lag_seconds", [("executor", executor)], seconds)
    }
  }

  private func writeRequests(_ state: State, to text: inout PrometheusText) {
    text.begin("kvnode_requests_total", .counter, "Requests by dialect, operation and outcome.")
    let order = state.requests.sorted {
      ($0.key.dialect, $0.key.operation, $0.key.outcome) < ($1.key.dialect, $1.key.operation, $1.key.outcome)
    }
    for (labels, count) in order {
      text.sample(
        "kvnode_requests_total",
        [("dialect", labels.dialect), ("operation", labels.operation), ("outcome", labels.outcome)], Double(count))
    }
    text.begin("kvnode_request_duration_seconds", .histogram, "From the request's head to the end of its answer.")
    for (operation, histogram) in state.durations.sorted(by: { $0.key < $1.key }) {
      histogram.write("kvnode_request_duration_seconds", [("operation", operation)], to: &text)
    }
  }

  private func writeHandshakes(_ state: State, to text: inout PrometheusText) {
    text.begin("kvnode_tls_handshakes_total", .counter, "Connections encrypted, by whether a session was resumed.")
    for isResumed in [false, true] {
      text.sample(
        "kvnode_tls_handshakes_total", [("resumed", isResumed ? "yes" : "no")],
        Double(state.handshakes[isResumed] ?? 0))
    }
  }

  private func writeRefusals(_ state: State, to text: inout PrometheusText) {
    text.begin("kvnode_connections_refused_total", .counter, "Refused connections, by reason.")
    for reason in ConnectionRefusal.allCases {
      text.sample(
        "kvnode_connections_refused_total", [("reason", reason.rawValue)],
        Double(state.refusedConnections[reason] ?? 0))
    }
    text.begin("kvnode_requests_refused_total", .counter, "Requests answered with an error, by its HTTP status.")
    for (kind, count) in state.refusals.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
      text.sample("kvnode_requests_refused_total", [("status", "\(kind.rawValue)")], Double(count))
    }
  }

  private func writeRelays(_ state: State, to text: inout PrometheusText) {
    text.begin("kvnode_relayed_requests_total", .counter, "Requests relayed, by owner.")
    for (peer, count) in state.relays.sorted(by: { $0.key < $1.key }) {
      text.sample("kvnode_relayed_requests_total", [("peer", peer)], Double(count))
    }
    text.begin(
      "kvnode_relay_failures_total", .counter, "Requests to another node that failed, by node and kind of failure.")
    for (peer, failures) in state.peerFailures.sorted(by: { $0.key < $1.key }) {
      for (failure, count) in failures.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
        text.sample("kvnode_relay_failures_total", [("peer", peer), ("failure", failure.rawValue)], Double(count))
      }
    }
  }
}
