import KVLinux
import Synchronization

/// A bounded pool of pipes for splicing. A transfer borrows a pipe only while the pipe holds bytes. The bound exists
/// because an unprivileged user whose pipes total 64 MiB can create no more pipes of a useful size.
package final class PipePool: Sendable {
  private struct State {
    var idle: [Handoff<Pipe>] = []
    var madeCount = 0
    var refusedCount = 0
  }

  /// At 1 MiB per pipe, this is three quarters of an unprivileged user's allowance.
  private static let pipesMax = 48

  private let state = Mutex(State())

  package init() {}

  /// Borrows an empty pipe. Returns nil if none is available, in which case the caller copies the bytes instead.
  package func borrow() -> Pipe? {
    let (idle, mayMake) = state.withLock { state -> (Handoff<Pipe>?, Bool) in
      if let pipe = state.idle.popLast() { return (pipe, false) }
      guard state.madeCount < Self.pipesMax else {
        state.refusedCount += 1
        return (nil, false)
      }
      state.madeCount += 1
      return (nil, true)
    }
    if let idle { return idle.take() }
    guard mayMake else { return nil }
    // Running out of descriptors or pipe memory is not an error, because the caller can copy the bytes.
    if let made = (try? Pipe.make()) ?? nil { return made }
    state.withLock { state in
      state.madeCount -= 1
      state.refusedCount += 1
    }
    return nil
  }

  /// How often bytes had to be copied because no pipe was available.
  package var unavailableCount: Int { state.withLock { $0.refusedCount } }

  /// Returns a pipe to the pool. A pipe that still holds bytes is closed instead, because they must never reach another
  /// client.
  package func put(_ pipe: consuming Pipe) {
    guard pipe.byteCount == 0 else { return recordDiscardedPipe() }
    let idle = Handoff(pipe)
    state.withLock { $0.idle.append(idle) }
  }

  /// The number of existing pipes, and how many of them are not borrowed.
  package var counts: (made: Int, idle: Int) { state.withLock { ($0.madeCount, $0.idle.count) } }

  /// Records that a borrowed pipe will not be returned.
  package func recordDiscardedPipe() { state.withLock { $0.madeCount -= 1 } }
}
