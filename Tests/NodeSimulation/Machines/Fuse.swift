import KVCore
import Synchronization

/// The count of system calls after which a node dies.
///
/// A piece of work cannot be stopped midway. So from that call on it changes no file, and the node is killed before anything else runs.
final class Fuse: Sendable {
  private struct State {
    var callCount: Int?
    var countsOnlySyncs = false
    var strike: (@Sendable () -> Void)?
  }

  private let state = Mutex(State())
  private let running = Atomic(false)
  private let blown = Atomic(false)

  /// Whether the present system calls are the node's, and not those of the simulation.
  var isNodeRunning: Bool { running.load(ordering: .relaxed) }
  /// Whether the node has run on after its death.
  var isBlown: Bool { blown.load(ordering: .relaxed) }
  var isLit: Bool { state.withLock { $0.strike != nil } }

  /// Lets so many further calls change files, or sync them: most is at stake just before a sync. `strike` has to kill the node.
  func light(callCount: Int, countsOnlySyncs: Bool, _ strike: @escaping @Sendable () -> Void) {
    state.withLock { $0 = State(callCount: callCount, countsOnlySyncs: countsOnlySyncs, strike: strike) }
  }

  /// Strikes now, unless that has happened.
  func strike() {
    state.withLock { exchange(&$0, with: State()) }.strike?()
    blown.store(false, ordering: .relaxed)
  }

  /// Counts a call. True if the node is dead.
  func burn(isSync: Bool) -> Bool {
    state.withLock { state in
      guard isSync || !state.countsOnlySyncs else { return }
      if state.callCount == 0 { blown.store(true, ordering: .relaxed) } else { state.callCount? -= 1 }
    }
    return isBlown
  }

  /// Runs a piece of the node's work.
  func run(_ work: () -> Void) {
    running.store(true, ordering: .relaxed)
    work()
    running.store(false, ordering: .relaxed)
    if isBlown { strike() }
  }
}
