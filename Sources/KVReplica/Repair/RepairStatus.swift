import KVCluster
import KVCore
import KVLinux
import Synchronization

/// The progress of repair, for status and metrics.
package final class RepairStatus: Sendable {
  private struct State {
    var counts = Counts()
    var progress: String?
    var obstacle: String?
  }

  /// The totals of repair work since the node started.
  package struct Counts: Equatable, Sendable {
    /// The number of repaired values and deletions, which this disk had missed or whose bytes were damaged.
    var repaired = 0
    var fetchedBytes = 0
    var purged = 0
    var passes = 0
  }

  let queue: RepairQueue
  private let state = Mutex(State())

  package init(_ queue: RepairQueue) { self.queue = queue }

  func countRepaired() { state.withLock { $0.counts.repaired += 1 } }
  func countFetched(byteCount: Int) { state.withLock { $0.counts.fetchedBytes += byteCount } }
  func countPurged() { state.withLock { $0.counts.purged += 1 } }
  func countPass() { state.withLock { $0.counts.passes += 1 } }

  package var counts: Counts { state.withLock { $0.counts } }

  /// The progress of the running comparison, or nil if none is running.
  package var progress: String? {
    get { state.withLock { $0.progress } }
    set { state.withLock { $0.progress = newValue } }
  }

  /// The reason why the most recent repair of a key failed, or nil if it succeeded.
  var lastFailureReason: String? {
    get { state.withLock { $0.obstacle } }
    set { state.withLock { $0.obstacle = newValue } }
  }

  /// The number of keys for which an owner may be behind the others.
  package var staleKeyCount: Int { queue.withBacklog { $0.staleKeyCount } }

  /// The number of values that lack their copy on this disk because it has no free space for them.
  package var lackingSpaceCount: Int { queue.withBacklog { $0.waitingForSpaceCount } }

  /// A status line that says how many keys are behind, since when and why, followed by the progress of a comparison.
  /// Nil if there is nothing to report.
  package var text: String? {
    let (count, since, isIncomplete) = queue.withBacklog { ($0.staleKeyCount, $0.oldestStaleSince, $0.isIncomplete) }
    let (progress, obstacle) = state.withLock { ($0.progress, $0.obstacle) }
    guard count > 0, let since else { return progress }
    let seconds = Instant.now.since(since).components.seconds
    let keys = Counted(count, "key")
    let reason = obstacle.map { ": \($0)" } ?? ""
    let text =
      "\(isIncomplete ? "more than " : "")\(keys) may have fewer copies than they should, for \(seconds) s\(reason)"
    return progress.map { "\(text); \($0)" } ?? text
  }
}

/// The repair metrics, summed over all disks of a host.
extension [RepairStatus] {
  package func write(to text: inout PrometheusText) {
    let sum = { (count: (RepairStatus) -> Int) in Double(map(count).reduce(0, +)) }
    text.writeSingleSample(
      "kvnode_keys_behind", .gauge,
      "Keys of which an owner is known to hold less than the others, up to the size of the backlog.",
      sum(\.staleKeyCount))
    let age =
      compactMap { $0.queue.withBacklog { $0.oldestStaleSince } }.min().map { Instant.now.seconds(since: $0) } ?? 0
    text.writeSingleSample(
      "kvnode_keys_behind_seconds", .gauge, "How long ago the first of these keys was found to be so; 0 without any.",
      age)
    text.writeSingleSample(
      "kvnode_repaired_values_total", .counter,
      "Values and deletions that this node had missed, or whose bytes were damaged.",
      sum(\.counts.repaired))
    text.writeSingleSample(
      "kvnode_repaired_bytes_total", .counter, "Bytes of values that were fetched to repair them.",
      sum(\.counts.fetchedBytes))
    text.writeSingleSample(
      "kvnode_forgotten_deletions_total", .counter, "Deletions that all owners held and this node had them forget.",
      sum(\.counts.purged))
    text.writeSingleSample(
      "kvnode_comparisons_total", .counter, "Times that what this node has was compared with what other owners have.",
      sum(\.counts.passes))
  }
}
