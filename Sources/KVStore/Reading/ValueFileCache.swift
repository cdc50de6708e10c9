import KVCluster
import KVCore
import KVLinux
import Synchronization

/// A cache of what readers have learned about keys' files, for threads that must not block on a disk.
///
/// A key's *record* holds the metadata that was read from its file. It is needed because the kernel may have evicted a
/// file's attributes while it still caches the file's path. A small value that has a record and is read again is also
/// kept *open*, which saves the path lookup.
///
/// Both are valid as long as the file's status is unchanged, so a change by hand or by a check is noticed almost
/// immediately. This node's own changes are also announced explicitly, because two changes may fall into one tick of
/// the file system's clock: `withInvalidation` drops the key's entries, and nothing that was read before it returns is
/// cached.
final class ValueFileCache: Sendable {
  /// The cached metadata of one file, which is valid while the file has `status`.
  struct Record: Sendable {
    let status: File.Status
    /// The file's attribute; nil if the file was not written by kvnode.
    let attribute: ValueAttribute?
    /// The metadata for responses to readers; nil if the file was only read for votes.
    let head: ValueHead?
    /// The label of a compressed file; nil for a plain file.
    var label: CompressedFileHeader?
  }

  /// A snapshot of a key's change counter, taken before its file is read, for detecting concurrent changes.
  struct ChangeStamp {
    fileprivate let bucket: Int
    fileprivate let changeCount: UInt64
  }

  /// The maximum number of records, which together take a few megabytes at most.
  private static let countMax = 16 << 10
  private static let fieldBytesMax = 512
  private static let bucketCount = 256

  /// The largest value that is kept open. A deleted file's space is only freed once the file is closed.
  static let openBytesMax = 64 << 10
  /// The minimum age of a file's last change for it to be kept open. File timestamps advance in steps of milliseconds,
  /// or of seconds on some file systems, so two changes within one step cannot be distinguished.
  private static let unchangedAgeNanosecondsMin: Int64 = 3_000_000_000

  private struct State {
    var records = RecentlyUsed<Record>(countMax: countMax)
    /// The open values, which have their own limit because descriptors are scarcer than memory. Evicted values are
    /// closed after the lock is released.
    var open: RecentlyUsed<OpenValue>
    /// For each hash bucket of keys, how many changes have begun or ended, and how many are in progress.
    var buckets = [(changeCount: UInt64, underWayCount: Int)](repeating: (0, 0), count: bucketCount)
  }

  private let state: Mutex<State>
  /// How long an open value counts as unchanged after its status was last checked.
  private let revalidationInterval: Duration

  init(openCountMax: Int, revalidationInterval: Duration = .milliseconds(1)) {
    state = Mutex(State(open: RecentlyUsed(countMax: openCountMax)))
    self.revalidationInterval = revalidationInterval
  }

  private static func bucket(of key: Key) -> Int { Int(UInt(bitPattern: key.hashValue) % UInt(bucketCount)) }

  /// Returns whether a key has a record. Call this before opening the key's file.
  func contains(_ key: Key) -> Bool { state.withLock { $0.records.contains(key) } }

  /// Returns a key's record, if it matches the status of the key's open file.
  func record(of key: Key, _ status: File.Status) -> Record? {
    let record = state.withLock { $0.records.find(key) }
    return record?.status == status ? record : nil
  }

  /// Returns the head in a key's record if it describes this blob, without checking that the file is unchanged.
  func head(of key: Key, _ blob: BlobID) -> ValueHead? {
    state.withLock { $0.records.find(key) }.flatMap { $0.attribute?.blob == blob ? $0.head : nil }
  }

  /// Returns a key's current change stamp. Call this before opening the file from which a record is made.
  func changeStamp(of key: Key) -> ChangeStamp {
    let bucket = Self.bucket(of: key)
    return ChangeStamp(bucket: bucket, changeCount: state.withLock { $0.buckets[bucket].changeCount })
  }

  /// Returns whether this node has not changed the key since the stamp was taken, and is not changing it now.
  func isUnchanged(since changeStamp: ChangeStamp) -> Bool {
    state.withLock { Self.isUnchanged($0.buckets[changeStamp.bucket], since: changeStamp) }
  }

  private static func isUnchanged(
    _ bucket: (changeCount: UInt64, underWayCount: Int), since changeStamp: ChangeStamp
  ) -> Bool {
    bucket.underWayCount == 0 && bucket.changeCount == changeStamp.changeCount
  }

  /// Caches a record, unless this node has changed the key since the stamp. Files of other users are not cached,
  /// because opening one may require reading its access control list from the disk.
  func keep(_ record: Record, of key: Key, since changeStamp: ChangeStamp) {
    guard record.status.isOwn, record.head.map({ $0.fields.encoded.count <= Self.fieldBytesMax }) ?? true else {
      return
    }
    state.withLock { state in
      guard Self.isUnchanged(state.buckets[changeStamp.bucket], since: changeStamp) else { return }
      // Do not replace a reader's record with that of a vote, which has less information.
      if record.head == nil, state.records.find(key)?.status == record.status { return }
      _ = state.records.insert(record, key)
    }
  }

  /// Returns the key's value, if it is being kept open and its file is unchanged.
  func openValue(of key: Key) -> OpenValue? {
    guard let found = state.withLock({ $0.open.find(key) }) else { return nil }
    if found.isCurrent(trust: revalidationInterval) { return found }
    _ = state.withLock { $0.open.remove(key) }
    return nil
  }

  /// Keeps a value open if it is small, its record is still valid, and it did not change shortly before it was opened
  /// at `nanoseconds`. Later changes by other processes are detected at the next lookup.
  func keepOpen(_ value: consuming StoredValue, of key: Key, openedAt nanoseconds: Int64) {
    let status = value.status
    guard value.compressionLabel == nil, status.byteCount <= Self.openBytesMax, status.linkCount > 0,
      status.changedAtNanoseconds < nanoseconds - Self.unchangedAgeNanosecondsMin
    else { return }
    let kept = OpenValue(value)
    _ = state.withLock { $0.records.find(key)?.status == status ? $0.open.insert(kept, key) : kept }
  }

  /// Empties the cache, after many values were moved at once.
  func removeAll() {
    _ = state.withLock { state in
      for bucket in state.buckets.indices { state.buckets[bucket].changeCount += 1 }
      return (state.records.removeAll(), state.open.removeAll())
    }
  }

  /// Runs a change of a key's file or attributes, and invalidates the key's entries. This may close a file, so the
  /// calling thread must be allowed to block on the disk.
  func withInvalidation<Result, Failure>(_ key: Key, _ change: () throws(Failure) -> Result) throws(Failure) -> Result {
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
