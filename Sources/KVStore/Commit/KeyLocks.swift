import KVCore
import Synchronization

/// Turns at keys.
package typealias KeyLocks = Turns<Key>

/// Turns at what tasks want to change, such as a key: one task at a time has it, across waits for the disk and for other
/// nodes. Tasks that only look have a turn together.
package final class Turns<Subject: Hashable & Sendable>: Sendable {
  /// How many may wait for one subject.
  static var waitingMax: Int { 256 }

  private struct Turn {
    /// How many look; none while a writer does something.
    var readerCount = 0
    var waiting: [CheckedContinuation<Void, Never>] = []
  }

  /// What a task is at.
  private let turns = Mutex<[Subject: Turn]>([:])

  package init() {}

  /// Runs the body when it is its turn; nil if too many are waiting.
  package func withTurn<Result: Sendable>(of subject: Subject, _ body: () async -> Result) async -> Result? {
    guard await take(subject) else { return nil }
    defer { pass(subject) }
    return await body()
  }

  /// Runs the body, which only looks, at once; nil if a writer is at the key who may do more, or waits for that.
  package func withLook<Result: Sendable>(at subject: Subject, _ body: () -> Result) -> Result? {
    let mayLook = turns.withLock { turns in
      guard let turn = turns[subject] else {
        turns[subject] = Turn(readerCount: 1)
        return true
      }
      guard turn.readerCount > 0, turn.waiting.isEmpty else { return false }
      turns[subject]?.readerCount += 1
      return true
    }
    guard mayLook else { return nil }
    defer { pass(subject) }
    return body()
  }

  /// Whether a task waits for its turn.
  func isAwaited(_ subject: Subject) -> Bool { turns.withLock { $0[subject]?.waiting.isEmpty == false } }

  nonisolated(nonsending) private func take(_ subject: Subject) async -> Bool {
    let isMine = turns.withLock { turns -> Bool? in
      guard let turn = turns[subject] else {
        turns[subject] = Turn()
        return true
      }
      return turn.waiting.count < Self.waitingMax ? nil : false
    }
    if let isMine { return isMine }
    await withCheckedContinuation { continuation in
      // The task that was at the key may be through by now.
      let isFree = turns.withLock { turns in
        guard turns[subject] != nil else {
          turns[subject] = Turn()
          return true
        }
        turns[subject]?.waiting.append(continuation)
        return false
      }
      if isFree { continuation.resume() }
    }
    return true
  }

  /// The end of a turn, or of a read.
  private func pass(_ subject: Subject) {
    let next = turns.withLock { turns -> CheckedContinuation<Void, Never>? in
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
