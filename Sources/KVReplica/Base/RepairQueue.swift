import KVCluster
import KVCore
import KVLinux
import Synchronization

/// The keys that repair looks at first: an owner is known to be behind, or their tombstones can be removed. Anti-entropy finds
/// all of them too, so the queue drops keys if it is full.
package final class RepairQueue: Sendable {
  /// How old a deletion gets: written over soon, it need not be forgotten. It is there to save work and keeps nothing safe.
  static let deletionAge = Geometry.period(seconds: 30)
  /// An owner that seems to be behind mostly has the write in flight.
  private static let grace = Duration.milliseconds(250)

  private struct State {
    var backlog = RepairBacklog()
    var silent: Set<Member> = []
  }

  /// A key has been added, or is due at another time.
  let changes = Event()
  private let state = Mutex(State())
  private let hasCopies: @Sendable () -> Bool

  /// An empty queue. It takes no keys while values have one copy: there is nothing to repair them from.
  package init(hasCopies: @escaping @Sendable () -> Bool) { self.hasCopies = hasCopies }

  /// Adds a key of which that owner, or this host, may hold less than the others.
  package func note(_ key: Key, at member: Member? = nil) { add(key, .behind, after: Self.grace, member) }

  /// Adds a key that was deleted.
  func noteDeleted(_ key: Key) { add(key, .deleted, after: Self.deletionAge, nil) }

  private func add(_ key: Key, _ kind: RepairBacklog.Kind, after delay: Duration, _ member: Member?) {
    guard hasCopies() else { return }
    let now = Instant.now
    state.withLock { state in
      let awaited = state.silent.filter { $0 == member }
      state.backlog.note(key, kind, at: now, due: now.advanced(by: delay), waitingFor: awaited)
    }
    changes.signal()
  }

  /// A key that is due and waits for none of the silent members. Keys that waited for a member which is back are due at once.
  func take(silent: Set<Member>) -> Key? {
    let now = Instant.now
    return state.withLock { state in
      let returned = state.silent.subtracting(silent)
      state.silent = silent
      if !returned.isEmpty { state.backlog.answerAgain(returned, at: now) }
      return state.backlog.take(at: now, silent: silent)
    }
  }

  func withBacklog<Result: Sendable>(_ body: (inout RepairBacklog) -> Result) -> Result {
    state.withLock { body(&$0.backlog) }
  }
}
