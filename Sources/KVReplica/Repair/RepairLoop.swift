import KVCluster
import KVCore
import KVLinux
import Logging
import Synchronization

/// Anti-entropy: keeps the owners of this disk's keys in the same state. It repairs the keys for which an owner is
/// known to be behind, and periodically compares all keys with the other owners. An owner fetches what it lacks itself;
/// the others only notify it.
///
/// - `RepairQueue` holds the keys for which a round or a GET has seen an owner that is behind, the keys that were
///   deleted, and those whose bytes a scrub found damaged.
/// - `KeyRepair` repairs one key. It asks all owners, and notifies those that missed the chosen version, under the
///   layout in which they were asked. If an owner holds something newer than the others agree on, a round decides. A
///   tombstone that all owners hold is purged once all have promised a higher ballot.
/// - `GroupComparison` finds all other differences. It compares a digest of each slot (`GroupDigest`), and then the
///   keys of the slots whose digests differ.
package struct RepairLoop: Sendable {
  /// The minimum pause of the repair workers. Under load every write may queue a key, and each check of the queue takes
  /// its lock.
  static let shortestPause = Duration.milliseconds(250)
  /// The number of keys that are repaired concurrently, so that a large value does not delay the others.
  private static let concurrentRepairsMax = 4

  package let record: RepairStatus
  let workers: [any Worker]

  init(
    _ coordinator: Coordinator, _ sharedDigests: SharedDigests, _ layouts: LayoutStore, _ current: CurrentCluster,
    _ metrics: Metrics, _ executors: Executors, _ logger: Logger
  ) {
    let record = RepairStatus(coordinator.repairQueue)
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
      [any Worker](
        repeating: BacklogWorker(repair, layouts: layouts, store: coordinator.store), count: Self.concurrentRepairsMax)
      + [ComparisonWorker(comparison, layouts: layouts, current: current)]
  }

  /// Returns the pause for a worker whose next work is due at the given time.
  static func pause(until due: Instant) -> Duration { min(max(due.since(.now), shortestPause), BacklogWorker.idlePace) }
}
