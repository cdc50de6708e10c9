import KVCluster
import KVCore
import KVLinux
import Synchronization

/// What readers have found out about keys' files, for threads that must not wait for a disk.
///
/// A key has a *record* of what was read beside its bytes: the kernel may have dropped a file's attributes from memory although it
/// still knows the way to the file. A small value that has a record and is read again also stays *open*, which saves that way.
///
/// Both count as long as the file has the same status, so a change by hand or by a check is seen a moment later at most. This node's
/// own changes are announced besides, since two may fall into one tick of the file system's clock: `changing` forgets all about the
/// key, and nothing that was read before its end is kept.
final class KnownValues: Sendable {
  struct Record: Sendable {
    let status: File.Status
    /// Nil if the file came here by other means than a request.
    let attribute: ValueAttribute?
    /// What readers are told; nil if only votes have asked for the key.
    let head: ValueHead?
    /// Nil unless the file is packed.
    var label: PackedLabel?
  }

  /// A moment before a file is looked at.
  struct ChangeStamp {
    fileprivate let bucket: Int
    fileprivate let changeCount: UInt64
  }

  /// A few megabytes at most.
  private static let countMax = 16 << 10
  private static let fieldBytesMax = 512
  private static let bucketCount = 256

  /// The space of a file that is deleted is free once it is closed: so large ones do not stay open.
  static let openBytesMax = 64 << 10
  /// The clock of files stands still for some milliseconds, for seconds in some file systems: two changes in such a time
  /// look like one. So what was changed less than this ago does not stay open.
  private static let settledNanoseconds: Int64 = 3_000_000_000

  private struct State {
    var records = RecentlyUsed<Record>(countMax: countMax)
    /// Descriptors are scarcer than memory, so these have a limit of their own. They are closed after the lock is released.
    var open: RecentlyUsed<OpenValue>
    /// How many changes of keys in each bucket were begun or have ended, and how many are under way.
    var buckets = [(changeCount: UInt64, underWayCount: Int)](repeating: (0, 0), count: bucketCount)
  }

  private let state: Mutex<State>
  /// How long an open value that was seen to be the same is taken for that.
  private let trust: Duration

  init(openCountMax: Int, trust: Duration = .milliseconds(1)) {
    state = Mutex(State(open: RecentlyUsed(countMax: openCountMax)))
    self.trust = trust
  }

  private static func bucket(of key: Key) -> Int { Int(UInt(bitPattern: key.hashValue) % UInt(bucketCount)) }

  /// Whether anything is known of a key's file. To be asked before it is opened.
  func contains(_ key: Key) -> Bool { state.withLock { $0.records.contains(key) } }

  /// What is known of a key's file, which has been opened and has that status.
  func record(of key: Key, _ status: File.Status) -> Record? {
    let record = state.withLock { $0.records.find(key) }
    return record?.status == status ? record : nil
  }

  /// To be taken before the file is opened that a record is made of.
  func changeStamp(of key: Key) -> ChangeStamp {
    let bucket = Self.bucket(of: key)
    return ChangeStamp(bucket: bucket, changeCount: state.withLock { $0.buckets[bucket].changeCount })
  }

  /// Whether this node has changed nothing of the key since the stamp, nor is about to.
  func isUnchanged(since changeStamp: ChangeStamp) -> Bool {
    state.withLock { Self.isUnchanged($0.buckets[changeStamp.bucket], since: changeStamp) }
  }

  private static func isUnchanged(
    _ bucket: (changeCount: UInt64, underWayCount: Int), since changeStamp: ChangeStamp
  ) -> Bool {
    bucket.underWayCount == 0 && bucket.changeCount == changeStamp.changeCount
  }

  /// Keeps a record, unless this node has changed the key since the stamp. Other users' files are left out: to open one
  /// may take a look at its access list.
  func keep(_ record: Record, of key: Key, since changeStamp: ChangeStamp) {
    guard record.status.isOwn, record.head.map({ $0.fields.encoded.count <= Self.fieldBytesMax }) ?? true else {
      return
    }
    state.withLock { state in
      guard Self.isUnchanged(state.buckets[changeStamp.bucket], since: changeStamp) else { return }
      // A vote knows less than a reader did.
      if record.head == nil, state.records.find(key)?.status == record.status { return }
      _ = state.records.insert(record, key)
    }
  }

  /// The key's value, if it is open and still the same.
  func openValue(of key: Key) -> OpenValue? {
    guard let found = state.withLock({ $0.open.find(key) }) else { return nil }
    if found.isCurrent(trust: trust) { return found }
    _ = state.withLock { $0.open.remove(key) }
    return nil
  }

  /// Keeps a value open, if it is small, its record still counts, and it was not changed shortly before it was opened, at that time.
  /// What other processes have done to it since is found out when it is asked for again.
  func keepOpen(_ value: consuming StoredValue, of key: Key, openedAt nanoseconds: Int64) {
    let status = value.status
    guard value.label == nil, status.byteCount <= Self.openBytesMax, status.linkCount > 0,
      status.changedAtNanoseconds < nanoseconds - Self.settledNanoseconds
    else { return }
    let kept = OpenValue(value)
    _ = state.withLock { $0.records.find(key)?.status == status ? $0.open.insert(kept, key) : kept }
  }

  /// Forgets all keys: many values have gone elsewhere at once.
  func removeAll() {
    _ = state.withLock { state in
      for bucket in state.buckets.indices { state.buckets[bucket].changeCount += 1 }
      return (state.records.removeAll(), state.open.removeAll())
    }
  }

  /// Runs a change of a key's file or of what is recorded beside it. To be called where a call may block on the disk: a file
  /// is closed here.
  func changing<Result, Failure>(_ key: Key, _ change: () throws(Failure) -> Result) throws(Failure) -> Result {
    let bucket = Self.bucket(of: key)
    _ = state.withLock { state in
      state.buckets[bucket].changeCount += 1
      state.buckets[bucket].underWayCount += 1
      _ = state.records.remove(key)
      return state.open.remove(key)
    }
    defer {
      state.withLock { state in
        state.buckets[bucket].changeCount += 1
        state.buckets[bucket].underWayCount -= 1
      }
    }
    return try change()
  }
}
