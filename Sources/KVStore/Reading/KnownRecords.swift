import KVCluster
import KVCore
import KVLinux
import Synchronization

/// What was read beside the bytes of values' files, for threads that must not wait for a disk: the kernel may have dropped a
/// file's attributes from memory although it still knows the way to the file.
///
/// A record counts as long as the file has the same status. What this node changes is announced besides, since two changes may
/// fall into one tick of the file system's clock.
final class KnownRecords: Sendable {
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

  private struct State {
    var records = RecentlyUsed<Record>(countMax: countMax)
    /// How many changes of keys in each bucket were begun or have ended, and how many are under way.
    var buckets = [(changeCount: UInt64, underWayCount: Int)](repeating: (0, 0), count: bucketCount)
  }

  private let state = Mutex(State())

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

  /// Whether this node has changed nothing of the key since the glimpse, nor is about to.
  func isUnchanged(since changeStamp: ChangeStamp) -> Bool {
    state.withLock { Self.isUnchanged($0.buckets[changeStamp.bucket], since: changeStamp) }
  }

  private static func isUnchanged(
    _ bucket: (changeCount: UInt64, underWayCount: Int), since changeStamp: ChangeStamp
  ) -> Bool {
    bucket.underWayCount == 0 && bucket.changeCount == changeStamp.changeCount
  }

  /// Keeps a record, unless this node has changed the key since the glimpse. Other users' files are left out: to open one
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

  /// Runs a change of a key's file or of what is recorded beside it.
  func changing<Result, Failure>(_ key: Key, _ change: () throws(Failure) -> Result) throws(Failure) -> Result {
    let bucket = Self.bucket(of: key)
    state.withLock { state in
      state.buckets[bucket].changeCount += 1
      state.buckets[bucket].underWayCount += 1
      _ = state.records.remove(key)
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
