import KVCore
import KVLinux
import Synchronization

/// A small value that was read lately.
package final class OpenValue: Sendable {
  package let value: StoredValue
  private let firstPrepared = AtomicLazyReference<PreparedValue>()
  /// When it was last seen to be the same; 0 where no reader has looked since it is kept.
  private let seenAtNanoseconds = Atomic<Int64>(0)

  fileprivate init(_ value: consuming StoredValue) { self.value = value }

  /// What it is answered with, made when it is first asked for.
  package var prepared: PreparedValue {
    firstPrepared.load() ?? firstPrepared.storeIfNil(PreparedValue(value))
  }

  /// What is overwritten or deleted loses its name, and what is changed, by hand or by a check, gets a later time of change:
  /// both can be seen of an open file, which takes no disk (fstat(2)). For a moment that is not looked for again.
  fileprivate func isCurrent(trust: Duration) -> Bool {
    let now = Instant.now
    let seenAtNanoseconds = seenAtNanoseconds.load(ordering: .relaxed)
    if seenAtNanoseconds > 0, now.since(Instant(nanoseconds: seenAtNanoseconds)) < trust { return true }
    guard (try? value.file.status()) == value.status else { return false }
    self.seenAtNanoseconds.store(now.nanoseconds, ordering: .relaxed)
    return true
  }
}

/// What a value that is read again and again is answered with. Without it and the moment of trust, small GETs are a third slower.
package final class PreparedValue: Sendable {
  private static let bytesMax = 4096

  package let head: ValueHead
  /// All bytes, if they are few.
  private let bytes: [UInt8]?

  fileprivate init(_ value: borrowing StoredValue) {
    var head = value.head
    head.prepare(now: .now)
    self.head = head
    bytes = head.byteCount <= Self.bytesMax ? value.cachedBytes(0..<head.byteCount) : nil
  }

  /// The bytes at the offsets, where they are here.
  package func bytes(_ offsets: Range<Int>) -> [UInt8]? {
    bytes.map { offsets.count == $0.count ? $0 : Array($0[offsets]) }
  }
}

/// Small values that are read again and again: they stay open, so that the way to them need not be gone each time.
///
/// A change that this node makes is announced, and forgotten about before it is acknowledged: meanwhile each reader looks at the
/// file. One that others make, by hand or by a check, is seen a moment later. What a reader brings after the change may be old,
/// as it was opened before: so nothing is trusted that no reader has looked at since it came.
final class OpenValues: Sendable {
  /// The space of a file that is deleted is free once it is closed: so large ones are not kept.
  static let valueBytesMax = 64 << 10
  /// The clock of files stands still for some milliseconds, for seconds in some file systems: two changes in such a time
  /// look like one. So what was changed less than this ago is not kept.
  private static let settledNanoseconds: Int64 = 3_000_000_000

  private struct State {
    var kept: RecentlyUsed<OpenValue>
    /// How many are at it to change a key's value.
    var changing: [Key: Int] = [:]
  }

  private let state: Mutex<State>
  /// How long a value that was seen to be the same is taken for that.
  private let trust: Duration

  /// Keeps so many at most.
  init(countMax: Int, trust: Duration = .milliseconds(1)) {
    state = Mutex(State(kept: RecentlyUsed(countMax: countMax)))
    self.trust = trust
  }

  /// The key's value, if it is kept and still the same.
  func value(of key: Key) -> OpenValue? {
    let (found, isChanging) = state.withLock { ($0.kept.find(key), $0.changing[key] != nil) }
    guard let found else { return nil }
    if found.isCurrent(trust: isChanging ? .zero : trust) { return found }
    _ = state.withLock { $0.kept.remove(key) }
    return nil
  }

  /// Keeps a value, if it is small and was not changed shortly before it was opened, at that time. What has become of it since,
  /// while a client received it, is found out when it is asked for again.
  func keep(_ value: consuming StoredValue, of key: Key, openedAt nanoseconds: Int64) {
    guard value.label == nil, value.status.byteCount <= Self.valueBytesMax, value.status.linkCount > 0,
      value.status.changedAtNanoseconds < nanoseconds - Self.settledNanoseconds
    else { return }
    let kept = OpenValue(value)
    // What gives way is closed behind the lock, for which others wait.
    _ = state.withLock { $0.kept.insert(kept, key) }
  }

  /// Keeps nothing any more: many values have gone elsewhere at once.
  func removeAll() {
    // They are closed behind the lock.
    _ = state.withLock { $0.kept.removeAll() }
  }

  /// Runs the change by which the key gets another value, or none. To be called where a call may block on the disk: the space
  /// is freed here.
  func changing<Result, Failure>(_ key: Key, _ change: () throws(Failure) -> Result) throws(Failure)
    -> Result
  {
    state.withLock { $0.changing[key, default: 0] += 1 }
    defer {
      // It is closed behind the lock.
      _ = state.withLock { state in
        let left = state.changing[key, default: 1] - 1
        state.changing[key] = left > 0 ? left : nil
        return state.kept.remove(key)
      }
    }
    return try change()
  }
}
