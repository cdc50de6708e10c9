import KVCore
import Synchronization

/// The number of values in the store and their total size, kept up to date without walking the disk.
///
/// Each shard is counted once after startup, while values are being written, and is counted again if it changed during
/// the count. From then on, every change adjusts the count.
package final class StoreUsage: Sendable {
  /// A number of values and their total size.
  package struct Count: Equatable, Sendable {
    package var values = 0
    package var bytes = 0
    /// The bytes that compression saves.
    package var savedBytes = 0
    /// How many of the values are old versions, and their total size.
    package var oldVersions = 0
    package var oldVersionBytes = 0
    /// How many of the values are internal records. The index does not store this count with the others.
    package var internalRecords = 0
  }

  private struct Shard {
    var count: Count?
    var changesBegun = 0
    var changesEnded = 0
  }

  private struct State {
    var shards: [Int: Shard] = [:]
    /// The cached result of `total`; nil after a count has changed. It is cached because every heartbeat includes the
    /// total of each disk.
    var total: (count: Count, shardCount: Int)?

    mutating func set(_ count: Count, shard: Int) { (shards[shard, default: Shard()].count, total) = (count, nil) }
  }

  /// A snapshot of a shard's change counters, for detecting later whether the shard has changed.
  package struct ChangeStamp: Equatable, Sendable {
    fileprivate let changesBegun: Int
    fileprivate let changesEnded: Int
  }

  /// The total size of the parts that belong to old versions, as of the last survey. It cannot be counted here, because
  /// a part does not record which version it belongs to.
  package let oldPartBytes = Atomic(0)
  private let state = Mutex(State())
  private let inexactShards = Mutex<Set<Int>>([])

  /// The sum over the shards counted so far, and the number of these shards.
  package var total: (count: Count, shardCount: Int) {
    state.withLock { state in
      if let known = state.total { return known }
      var total = Count()
      let counts = state.shards.values.compactMap(\.count)
      for count in counts { total.add(count) }
      state.total = (total, counts.count)
      return (total, counts.count)
    }
  }

  /// How many shards have not been counted yet.
  package var uncountedCount: Int { ValuePath.shards.count - total.shardCount }

  /// Whether the totals are known.
  package var isCounted: Bool { uncountedCount == 0 }

  /// Records that a value in the shard is about to be added, removed or replaced, or that its metadata is about to
  /// change.
  package func beginChange(shard: Int) { state.withLock { $0.shards[shard, default: Shard()].changesBegun += 1 } }

  /// Ends a change that `beginChange` has announced, even a failed one, and adjusts the count. A nil size means that
  /// there is no value.
  package func endChange(
    shard: Int, from oldBytes: Int?, saving savedBytes: Int = 0, to newBytes: Int?, isOldVersion: Bool = false,
    isInternalRecord: Bool = false
  ) {
    state.withLock { state in
      state.shards[shard, default: Shard()].changesEnded += 1
      guard var count = state.shards[shard]?.count else { return }
      // Clamp at zero: a file that was added by hand is not counted until a walk has seen it, and may be removed before
      // that.
      let (values, bytes) = ((newBytes == nil ? 0 : 1) - (oldBytes == nil ? 0 : 1), (newBytes ?? 0) - (oldBytes ?? 0))
      (count.values, count.bytes) = (max(count.values + values, 0), max(count.bytes + bytes, 0))
      if isOldVersion {
        count.oldVersions = max(count.oldVersions + values, 0)
        count.oldVersionBytes = max(count.oldVersionBytes + bytes, 0)
      }
      if isInternalRecord { count.internalRecords = max(count.internalRecords + values, 0) }
      count.savedBytes = max(count.savedBytes - savedBytes, 0)
      state.set(count, shard: shard)
    }
  }

  /// Returns the shard's current change stamp. Call this before counting the shard.
  package func changeStamp(shard: Int) -> ChangeStamp {
    state.withLock { state in
      let shard = state.shards[shard] ?? Shard()
      return ChangeStamp(changesBegun: shard.changesBegun, changesEnded: shard.changesEnded)
    }
  }

  /// Returns whether no change of the shard was in progress when the stamp was taken, and none has begun since.
  package func isUnchanged(shard: Int, since changeStamp: ChangeStamp) -> Bool {
    changeStamp.changesBegun == changeStamp.changesEnded && self.changeStamp(shard: shard) == changeStamp
  }

  /// Records that another process has changed something in the shard.
  func noteChange(shard: Int) {
    beginChange(shard: shard)
    endChange(shard: shard, from: nil, to: nil)
  }

  /// Records that the shard's count may be wrong, for example because a value's size could not be read.
  package func markInexact(shard: Int) { inexactShards.withLock { _ = $0.insert(shard) } }

  /// Removes and returns one of the shards passed to `markInexact`, which the caller must count again.
  package func popInexactShard() -> Int? {
    inexactShards.withLock { shards in shards.randomElement().flatMap { shards.remove($0) } }
  }

  /// Stores a shard's count. Returns false if the shard was changing when the stamp was taken or has changed since; the
  /// caller must then count again.
  package func record(shard: Int, _ count: Count, since changeStamp: ChangeStamp) -> Bool {
    state.withLock { state in
      let now = state.shards[shard] ?? Shard()
      guard changeStamp.changesBegun == changeStamp.changesEnded, now.changesBegun == changeStamp.changesBegun else {
        return false
      }
      state.set(count, shard: shard)
      return true
    }
  }
}

extension StoreUsage.Count {
  /// Creates the count of a single value.
  init(of key: Key, bytes: Int, savedBytes: Int) {
    self.init(values: 1, bytes: bytes, savedBytes: savedBytes)
    if key.isOldVersion { (oldVersions, oldVersionBytes) = (1, bytes) }
  }
}
