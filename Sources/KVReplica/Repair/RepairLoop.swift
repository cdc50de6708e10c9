import KVCluster
import KVCore
import KVLinux
import Logging
import Synchronization

/// Sees to it that all owners of the keys of this node hold the same: it looks at keys of which it is known that one may hold
/// less, and from time to time compares all that it has with what the others have. An owner fetches what it lacks; the others only
/// tell it.
///
/// - `RepairQueue` has the keys of which a round or a GET has seen that an owner lacks something, that were deleted, or whose bytes a
///   check found damaged.
/// - `KeyRepair` mends one key. It asks all owners. Those that missed what is decided are told, by the layout by which they were asked. If
///   an owner holds something newer than the others agree on, a round settles it. A deletion that all hold is forgotten once all have
///   promised a ballot above it.
/// - `GroupComparison` finds all other differences: it compares a digest of each slot (`GroupDigest`), and the keys of slots
///   whose digests differ.
package struct RepairLoop: Sendable {
  /// Under load every write may queue a key, and each look at the queue takes its lock.
  static let shortestPause = Duration.milliseconds(250)
  /// How many keys are looked at at a time: one with many bytes does not hold up the others.
  private static let width = 4

  package let record: RepairStatus
  let workers: [any Worker]

  init(
    _ coordinator: Coordinator, _ sharedDigests: SharedDigests, _ layouts: LayoutStore, _ current: CurrentCluster,
    _ metrics: Metrics, _ executors: Executors, _ logger: Logger
  ) {
    let record = RepairStatus(coordinator.missed)
    let pace = MovePace(current, metrics) { record.countFetched(byteCount: $0) }
    pace.makesMissingCopies.store(true, ordering: .relaxed)
    let repair = KeyRepair(
      sync: KeySync(layouts: layouts, current: current, coordinator: coordinator, pace: pace), current: current,
      layoutStatus: layouts.status, record: record, logger: logger)
    let comparison = GroupComparison(
      layouts: layouts, current: current, repair: repair, record: record, metrics: metrics,
      network: executors.network, sharedDigests: sharedDigests)
    self.record = record
    workers =
      [any Worker](repeating: BacklogWorker(repair, layouts: layouts, store: coordinator.store), count: Self.width)
      + [ComparisonWorker(comparison, layouts: layouts, current: current)]
  }

  /// The pause of a worker whose next work is due at that time.
  static func pause(until due: Instant) -> Duration { min(max(due.since(.now), shortestPause), BacklogWorker.idlePace) }
}
