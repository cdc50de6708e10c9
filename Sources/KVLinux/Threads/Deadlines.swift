import HeapModule
import KVCore

/// A min-heap of the deadlines of an executor's waits. A wait that ends early leaves a stale entry, which is removed
/// when it reaches the top or when stale entries outnumber the live ones.
struct Deadlines {
  /// The deadline of the wait that `token` identifies.
  private struct Entry: Comparable {
    let at: Instant
    let token: UInt64

    static func < (left: Entry, right: Entry) -> Bool {
      left.at == right.at ? left.token < right.token : left.at < right.at
    }
  }

  /// The number of stale entries that is always tolerated, regardless of the number of live ones.
  private static let staleMax = 1024

  private var heap = Heap<Entry>()

  /// The number of entries, including stale ones.
  var count: Int { heap.count }

  /// Adds the deadline of a wait.
  mutating func insert(_ deadline: Instant, token: UInt64) { heap.insert(Entry(at: deadline, token: token)) }

  /// Removes and returns the token of the next live wait whose deadline has passed, or nil if there is none.
  mutating func popOverdue(at now: Instant, isLive: (UInt64) -> Bool) -> UInt64? {
    while let entry = heap.min, entry.at <= now {
      heap.removeMin()
      if isLive(entry.token) { return entry.token }
    }
    return nil
  }

  /// Returns the earliest deadline of a live wait.
  mutating func earliest(isLive: (UInt64) -> Bool) -> Instant? {
    while let entry = heap.min {
      if isLive(entry.token) { return entry.at }
      heap.removeMin()
    }
    return nil
  }

  /// Removes the stale entries once they outnumber the live ones. This keeps memory proportional to the number of
  /// waits, and visits each entry only a few times.
  mutating func compact(liveCount: Int, isLive: (UInt64) -> Bool) {
    guard heap.count > 2 * liveCount + Self.staleMax else { return }
    heap = Heap(heap.unordered.filter { isLive($0.token) })
  }
}

extension IOExecutor.State {
  /// Removes the waits whose deadline has passed, and returns their continuations.
  mutating func takeOverdue(at now: Instant) -> [UnsafeContinuation<IOExecutor.Wakeup, Never>] {
    var overdue: [UnsafeContinuation<IOExecutor.Wakeup, Never>] = []
    while let token = deadlines.popOverdue(at: now, isLive: { waiters[$0] != nil }) {
      if let waiter = waiters.removeValue(forKey: token) { overdue.append(waiter.continuation) }
    }
    return overdue
  }
}
