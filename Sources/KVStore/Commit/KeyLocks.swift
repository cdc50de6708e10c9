import KVCore
import Synchronization

/// An asynchronous lock for each key.
package typealias KeyLocks = KeyedLock<Key>

/// An asynchronous reader-writer lock for each subject, such as a key. One writer at a time holds a subject's lock, and
/// may keep it while waiting for the disk or for other nodes. Readers share the lock and never wait for it.
package final class KeyedLock<Subject: Hashable & Sendable>: Sendable {
  /// The maximum number of tasks that may wait for one subject.
  static var waitingMax: Int { 256 }

  /// The state of one held lock.
  private struct LockState {
    /// The number of readers that hold the lock; 0 while a writer holds it.
    var readerCount = 0
    var waiting: [CheckedContinuation<Void, Never>] = []
  }

  /// The subjects whose locks are currently held.
  private let heldLocks = Mutex<[Subject: LockState]>([:])

  package init() {}

  /// Waits for the subject's exclusive lock and runs `body`. Returns nil without running it if too many tasks are
  /// waiting.
  package func withLock<Result: Sendable>(of subject: Subject, _ body: () async -> Result) async -> Result? {
    guard await acquire(subject) else { return nil }
    defer { release(subject) }
    return await body()
  }

  /// Runs the read-only `body` immediately under a shared lock. Returns nil without running it if a writer holds the
  /// lock or is waiting for it.
  package func withReadLock<Result: Sendable>(at subject: Subject, _ body: () -> Result) -> Result? {
    let mayLook = heldLocks.withLock { turns in
      guard let turn = turns[subject] else {
        turns[subject] = LockState(readerCount: 1)
        return true
      }
      guard turn.readerCount > 0, turn.waiting.isEmpty else { return false }
      turns[subject]?.readerCount += 1
      return true
    }
    guard mayLook else { return nil }
    defer { release(subject) }
    return body()
  }

  /// Returns whether a task is waiting for the subject's lock.
  func hasWaiters(_ subject: Subject) -> Bool { heldLocks.withLock { $0[subject]?.waiting.isEmpty == false } }

  nonisolated(nonsending) private func acquire(_ subject: Subject) async -> Bool {
    let isMine = heldLocks.withLock { turns -> Bool? in
      guard let turn = turns[subject] else {
        turns[subject] = LockState()
        return true
      }
      return turn.waiting.count < Self.waitingMax ? nil : false
    }
    if let isMine { return isMine }
    await withCheckedContinuation { continuation in
      // The holder may have released the lock since the test above.
      let isFree = heldLocks.withLock { turns in
        guard turns[subject] != nil else {
          turns[subject] = LockState()
          return true
        }
        turns[subject]?.waiting.append(continuation)
        return false
      }
      if isFree { continuation.resume() }
    }
    return true
  }

  /// Releases an exclusive or shared lock, and hands it to the next waiting task if no reader is left.
  private func release(_ subject: Subject) {
    let next = heldLocks.withLock { turns -> CheckedContinuation<Void, Never>? in
      guard var turn = turns[subject] else { return nil }
      turn.readerCount = max(0, turn.readerCount - 1)
      let isOver = turn.readerCount == 0
      let next = isOver && !turn.waiting.isEmpty ? turn.waiting.removeFirst() : nil
      turns[subject] = isOver && next == nil ? nil : turn
      return next
    }
    next?.resume()
  }
}
