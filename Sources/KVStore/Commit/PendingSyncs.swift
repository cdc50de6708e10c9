import KVCore
import KVLinux
import Synchronization

/// The changes of keys that readers can see and a power cut may still take back.
///
/// A commit renames first and syncs the directory afterwards. In between, what clients are told about the key waits for the
/// sync. A change whose sync has failed stays here until the process ends: nothing can tell any more whether the disk has it.
final class PendingSyncs: Sendable {
  /// How long a reader waits for a sync at most.
  private static let waitMax = Duration.seconds(30)

  /// A change of one key, by its place among all changes.
  struct Change: Sendable {
    fileprivate let key: Key
    fileprivate let number: UInt64
  }

  private struct Entry {
    let number: UInt64
    /// Why it is not known whether the disk has the change; nil while the sync is under way.
    var failure: String?
    var readers: [Interrupter] = []
  }

  private struct State {
    var lastNumber: UInt64 = 0
    /// The changes of each key, the earliest first.
    var entries: [Key: [Entry]] = [:]
  }

  private let state = Mutex(State())
  /// How many keys have such changes, so that most readers need no lock.
  private let keyCount = Atomic<Int>(0)

  /// Registers a change that readers will see in a moment. To be called under the key's lock.
  func begin(_ key: Key) -> Change {
    state.withLock { state in
      state.lastNumber += 1
      state.entries[key, default: []].append(Entry(number: state.lastNumber))
      keyCount.store(state.entries.count, ordering: .sequentiallyConsistent)
      return Change(key: key, number: state.lastNumber)
    }
  }

  /// The change was not made after all.
  func cancel(_ change: Change) { remove(change) { $0 == change.number } }

  /// The change is durable, and so are all earlier ones of the same key: their directory was synced after them.
  func end(_ change: Change) { remove(change) { $0 <= change.number } }

  /// The sync has failed.
  func fail(_ change: Change, reason: String) {
    let readers = state.withLock { state -> [Interrupter] in
      guard let index = state.entries[change.key]?.firstIndex(where: { $0.number == change.number }) else { return [] }
      state.entries[change.key]?[index].failure = reason
      return state.entries[change.key]?[index].readers ?? []
    }
    for reader in readers { reader.interrupt() }
  }

  /// Whether the last change of a key may not be durable. To be asked after the key's file was looked at.
  func contains(_ key: Key) -> Bool {
    keyCount.load(ordering: .sequentiallyConsistent) > 0 && state.withLock { $0.entries[key] != nil }
  }

  /// How many readers wait for a key.
  func readerCount(of key: Key) -> Int {
    state.withLock { $0.entries[key]?.reduce(0) { $0 + $1.readers.count } ?? 0 }
  }

  /// Waits until all changes of a key that were made by now are durable. Fails if a sync has failed or takes too long. To be
  /// called after the key's file was looked at, on a thread of an executor.
  func wait(for key: Key) async throws(StoreError) {
    guard contains(key) else { return }
    let deadline = Instant.after(Self.waitMax)
    // Changes that come later are not waited for: a key that is written all the time can still be read.
    var last = UInt64.max
    while true {
      let reader = Interrupter()
      guard let entry = register(reader, for: key, upTo: last) else { return }
      if let failure = entry.failure { throw .unsynced(reason: failure) }
      last = entry.number
      switch await IOExecutor.current.wait(until: deadline, by: reader) {
      case .interrupted, .ready: continue
      case .timedOut, .failed, .cancelled:
        leave(reader, key)
        throw .unsynced(reason: "the disk has not made it durable yet")
      }
    }
  }

  /// Has a reader told of the end of the last such change; nil if there is none.
  private func register(_ reader: Interrupter, for key: Key, upTo last: UInt64) -> Entry? {
    state.withLock { state in
      guard let index = state.entries[key]?.lastIndex(where: { $0.number <= last }) else { return nil }
      if state.entries[key]?[index].failure == nil { state.entries[key]?[index].readers.append(reader) }
      return state.entries[key]?[index]
    }
  }

  private func leave(_ reader: Interrupter, _ key: Key) {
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
