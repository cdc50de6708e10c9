import KVCluster
import KVCore
import KVLinux
import Synchronization

/// The keys that repair checks first, because an owner is known to be behind or a tombstone can be purged. The queue
/// drops keys when it is full, since anti-entropy also finds all of them.
package final class RepairQueue: Sendable {
  /// The age at which a tombstone is purged. A key that is rewritten sooner needs no purge. The delay only saves work,
  /// and is not needed for safety.
  static let tombstonePurgeAge = Geometry.period(seconds: 30)
  /// The delay before a repair. An owner that seems to be behind usually has the write still in flight.
  private static let repairDelay = Duration.milliseconds(250)

  private struct State {
    var backlog = RepairBacklog()
    var silent: Set<Member> = []
  }

  /// Signalled when a key is added or rescheduled.
  let changes = Event()
  private let state = Mutex(State())
  private let hasCopies: @Sendable () -> Bool

  /// Creates an empty queue. The queue ignores keys while values have only one copy, because there is nothing to repair
  /// them from.
  package init(hasCopies: @escaping @Sendable () -> Bool) { self.hasCopies = hasCopies }

  /// Adds a key for which `member`, or this host if it is nil, may be behind the other owners.
  package func scheduleRepair(_ key: Key, at member: Member? = nil) {
    add(key, .behind, after: Self.repairDelay, member)
  }

  /// Adds a key that was deleted.
  func noteDeleted(_ key: Key) { add(key, .deleted, after: Self.tombstonePurgeAge, nil) }

  private func add(_ key: Key, _ kind: RepairBacklog.Kind, after delay: Duration, _ member: Member?) {
    guard hasCopies() else { return }
    let now = Instant.now
    state.withLock { state in
      let awaited = state.silent.filter { $0 == member }
      state.backlog.note(key, kind, at: now, due: now.advanced(by: delay), waitingFor: awaited)
    }
    changes.signal()
  }

  /// Removes and returns a key that is due and does not wait for a silent member. Keys that waited for a member that
  /// responds again become due at once.
  func popDue(silent: Set<Member>) -> Key? {
    let now = Instant.now
    return state.withLock { state in
      let returned = state.silent.subtracting(silent)
      state.silent = silent
      if !returned.isEmpty { state.backlog.resumeWaiting(returned, at: now) }
      return state.backlog.claimDueKey(at: now, silent: silent)
    }
  }

  func withBacklog<Result: Sendable>(_ body: (inout RepairBacklog) -> Result) -> Result {
    state.withLock { body(&$0.backlog) }
  }
}
