import KVCore
import KVLinux
import Synchronization

/// Tracks the changes of keys that are visible to readers but could still be undone by a power cut.
///
/// A commit renames the file first and syncs the directory afterwards. In between, responses about the key wait for the
/// sync. A change whose sync has failed stays registered until the process ends, because there is no way to find out
/// whether it reached the disk.
final class PendingSyncs: Sendable {
  /// The longest time that a reader waits for a sync.
  private static let waitMax = Duration.seconds(30)

  /// A handle for one registered change. Numbers increase in the order of registration.
  struct Change: Sendable {
    fileprivate let key: Key
    fileprivate let number: UInt64
  }

  /// A change that is not durable yet, with the readers that wait for it.
  private struct Entry {
    let number: UInt64
    /// The reason why the sync failed; nil while the sync is in progress.
    var failure: String?
    var readers: [Interrupter] = []
  }

  private struct State {
    var lastNumber: UInt64 = 0
    /// The changes of each key, the earliest first.
    var entries: [Key: [Entry]] = [:]
  }

  private let state = Mutex(State())
  /// The number of keys with pending changes. It lets readers skip the lock in the usual case that there are none.
  private let keyCount = Atomic<Int>(0)

  /// Registers a change that is about to become visible to readers. The caller must hold the key's lock.
  func begin(_ key: Key) -> Change {
    state.withLock { state in
      state.lastNumber += 1
      state.entries[key, default: []].append(Entry(number: state.lastNumber))
      keyCount.store(state.entries.count, ordering: .sequentiallyConsistent)
      return Change(key: key, number: state.lastNumber)
    }
  }

  /// Unregisters a change that was not applied.
  func cancel(_ change: Change) { remove(change) { $0 == change.number } }

  /// Marks a change as durable, together with all earlier changes of its key, which the same directory sync has
  /// covered.
  func end(_ change: Change) { remove(change) { $0 <= change.number } }

  /// Records that the sync of a change has failed, and wakes its readers so that they report the failure.
  func fail(_ change: Change, reason: String) {
    let readers = state.withLock { state -> [Interrupter] in
      guard let index = state.entries[change.key]?.firstIndex(where: { $0.number == change.number }) else { return [] }
      state.entries[change.key]?[index].failure = reason
      return state.entries[change.key]?[index].readers ?? []
    }
    for reader in readers { reader.interrupt() }
  }

  /// Returns whether the last change of a key may not be durable. Call this after reading the key's file, not before.
  func contains(_ key: Key) -> Bool {
    keyCount.load(ordering: .sequentiallyConsistent) > 0 && state.withLock { $0.entries[key] != nil }
  }

  /// Returns the number of readers that are waiting for a key.
  func readerCount(of key: Key) -> Int {
    state.withLock { $0.entries[key]?.reduce(0) { $0 + $1.readers.count } ?? 0 }
  }

  /// Waits until all changes of a key made so far are durable. Throws if a sync has failed or takes too long. Call this
  /// after reading the key's file, on a thread of an `IOExecutor`.
  func wait(for key: Key) async throws(StoreError) {
    guard contains(key) else { return }
    let deadline = Instant.after(Self.waitMax)
    // Do not wait for later changes, so that a key that is written continuously can still be read.
    var last = UInt64.max
    while true {
      let reader = Interrupter()
      guard let entry = register(reader, for: key, upTo: last) else { return }
      if let failure = entry.failure { throw .unsynced(reason: failure) }
      last = entry.number
      switch await IOExecutor.current.wait(until: deadline, by: reader) {
      case .interrupted, .ready: continue
      case .timedOut, .failed, .cancelled:
        unregister(reader, key)
        throw .unsynced(reason: "the disk has not made it durable yet")
      }
    }
  }

  /// Registers a reader to be woken when the key's latest change up to number `last` ends, and returns that change's
  /// entry. Returns nil if no such change is pending.
  private func register(_ reader: Interrupter, for key: Key, upTo last: UInt64) -> Entry? {
    state.withLock { state in
      guard let index = state.entries[key]?.lastIndex(where: { $0.number <= last }) else { return nil }
      if state.entries[key]?[index].failure == nil { state.entries[key]?[index].readers.append(reader) }
      return state.entries[key]?[index]
    }
  }

  private func unregister(_ reader: Interrupter, _ key: Key) {
    state.withLock { state in
      for index in state.entries[key]?.indices ?? 0..<0 {
        state.entries[key]?[index].readers.removeAll { $0 === reader }
      }
    }
  }

  private func remove(_ change: Change, where isOver: (UInt64) -> Bool) {
    let readers = state.withLock { state -> [Interrupter] in
      let entries = state.entries[change.key] ?? []
      let left = entries.filter { !isOver($0.number) }
      state.entries[change.key] = left.isEmpty ? nil : left
      keyCount.store(state.entries.count, ordering: .sequentiallyConsistent)
      return entries.filter { isOver($0.number) }.flatMap(\.readers)
    }
    for reader in readers { reader.interrupt() }
  }
}
