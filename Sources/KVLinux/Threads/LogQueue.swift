import DequeModule
import Glibc
import KVCore
import Synchronization

/// A bounded queue of log entries that a dedicated thread writes out, so that a blocked pipe or journal never blocks a
/// task.
///
/// If the queue is full, entries are dropped and counted. Once there is space again, the number of dropped entries is
/// logged.
package final class LogQueue<Entry: Sendable>: Sendable {
  private struct State {
    var entries = Deque<Entry>()
    /// The number of dropped entries that have not yet been reported in the log.
    var unreportedDropCount = 0
    var droppedCount = 0
    /// Whether the thread is awake and will check the queue again.
    var isAwake = false
  }

  private static var entriesMax: Int { 1024 }
  private static var priorityEntriesMax: Int { 16 * entriesMax }
  private static var flushPollMicroseconds: UInt32 { 1000 }
  /// How long the thread lets entries accumulate. Waking it for each entry would be the main cost of logging.
  private static var batchDelayMicroseconds: UInt32 { 5000 }

  private let write: @Sendable (Entry) -> Void
  private let makeDropReport: @Sendable (_ droppedCount: Int) -> Entry
  private let state = Mutex(State())
  private let entryQueuedSignal = Semaphore()

  /// Starts the thread, which passes each entry to `write`. `makeDropReport` creates the entry that reports dropped
  /// entries.
  package init(
    write: @escaping @Sendable (Entry) -> Void, makeDropReport: @escaping @Sendable (_ droppedCount: Int) -> Entry
  ) throws(SystemError) {
    self.write = write
    self.makeDropReport = makeDropReport
    try Thread.start(named: "log") { [self] in runThread() }
  }

  /// The total number of dropped entries.
  package var droppedCount: Int { state.withLock { $0.droppedCount } }

  /// Queues an entry without blocking. An entry with `isKept` has a higher queue limit, so that a flood of
  /// ordinary entries does not cause it to be dropped.
  package func push(_ entry: Entry, isKept: Bool = false) {
    let wakesThread = state.withLock { state in
      guard state.entries.count < (isKept ? Self.priorityEntriesMax : Self.entriesMax) else {
        state.droppedCount += 1
        state.unreportedDropCount += 1
        return false
      }
      state.entries.append(entry)
      defer { state.isAwake = true }
      return !state.isAwake
    }
    if wakesThread { entryQueuedSignal.signal() }
  }

  /// Blocks until all entries are written or `timeout` has passed. Call it before the process exits.
  package func flush(within timeout: Duration) {
    let deadline = Instant.after(timeout)
    while state.withLock({ $0.isAwake }), Instant.now < deadline { usleep(Self.flushPollMicroseconds) }
  }

  private func runThread() {
    while true {
      entryQueuedSignal.wait()
      usleep(Self.batchDelayMicroseconds)
      while let entry = next() { write(entry) }
    }
  }

  /// Returns the next entry to write. If there is none, returns nil and marks the thread as asleep, so that the next
  /// `push` wakes it.
  private func next() -> Entry? {
    let (entry, unreportedDropCount) = state.withLock { state -> (Entry?, Int) in
      // Report dropped entries as soon as the queue has space again.
      if state.unreportedDropCount > 0, state.entries.count < Self.entriesMax {
        defer { state.unreportedDropCount = 0 }
        return (nil, state.unreportedDropCount)
      }
      let entry = state.entries.popFirst()
      state.isAwake = entry != nil
      return (entry, 0)
    }
    return unreportedDropCount > 0 ? makeDropReport(unreportedDropCount) : entry
  }
}
