import KVCore
import Synchronization

/// How many values the store holds and how many bytes they have, kept up to date without walking the disk.
///
/// Each shard is counted once after the start, while values come and go; a shard that changed meanwhile is counted
/// again. From then on every change adds its difference.
package final class StoreUsage: Sendable {
  /// Values and their bytes.
  package struct Count: Equatable, Sendable {
    package var values = 0
    package var bytes = 0
    /// How much shorter their files are because they are packed.
    package var savedBytes = 0
    /// How many of the values are old versions, and their bytes.
    package var oldVersions = 0
    package var oldVersionBytes = 0
  }

  private struct Shard {
    var count: Count?
    var changesBegun = 0
    var changesEnded = 0
  }

  private struct State {
    var shards: [Int: Shard] = [:]
    /// The last `total`, until a count changes. Every greeting has that of each disk.
    var total: (count: Count, shardCount: Int)?

    mutating func set(_ count: Count, shard: Int) { (shards[shard, default: Shard()].count, total) = (count, nil) }
  }

  /// A look at a shard that is about to be counted.
  package struct ChangeStamp: Equatable, Sendable {
    fileprivate let changesBegun: Int
    fileprivate let changesEnded: Int
  }

  /// The bytes of the parts that old versions have, as last surveyed. A part does not say whose it is.
  package let oldPartBytes = Atomic(0)
  private let state = Mutex(State())
  private let guessed = Mutex<Set<Int>>([])

  /// The sum over the shards counted so far, and how many those are.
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

  /// A value of the shard is about to be added, removed or replaced, or what is recorded beside it changed.
  package func beginChange(shard: Int) { state.withLock { $0.shards[shard, default: Shard()].changesBegun += 1 } }

  /// It has been, or the attempt has failed; nil stands for no value.
  package func endChange(
    shard: Int, from oldBytes: Int?, saving savedBytes: Int = 0, to newBytes: Int?, isOldVersion: Bool = false
  ) {
    state.withLock { state in
      state.shards[shard, default: Shard()].changesEnded += 1
      guard var count = state.shards[shard]?.count else { return }
      // A file that was put into place by hand is not in the count until a walk has seen it, and may be removed before.
      let (values, bytes) = ((newBytes == nil ? 0 : 1) - (oldBytes == nil ? 0 : 1), (newBytes ?? 0) - (oldBytes ?? 0))
      (count.values, count.bytes) = (max(count.values + values, 0), max(count.bytes + bytes, 0))
      if isOldVersion {
        count.oldVersions = max(count.oldVersions + values, 0)
        count.oldVersionBytes = max(count.oldVersionBytes + bytes, 0)
      }
      count.savedBytes = max(count.savedBytes - savedBytes, 0)
      state.set(count, shard: shard)
    }
  }

  /// To be taken before a shard is counted.
  package func changeStamp(shard: Int) -> ChangeStamp {
    state.withLock { state in
      let shard = state.shards[shard] ?? Shard()
      return ChangeStamp(changesBegun: shard.changesBegun, changesEnded: shard.changesEnded)
    }
  }

  /// Whether the shard was not changing at a glimpse, and has not changed since.
  package func isUnchanged(shard: Int, since changeStamp: ChangeStamp) -> Bool {
    changeStamp.changesBegun == changeStamp.changesEnded && self.changeStamp(shard: shard) == changeStamp
  }

  /// Takes note that another process has changed something in the shard.
  func noteChange(shard: Int) {
    beginChange(shard: shard)
    endChange(shard: shard, from: nil, to: nil)
  }

  /// Takes note that the shard's count includes a size that the disk has failed to give.
  package func noteGuess(shard: Int) { guessed.withLock { _ = $0.insert(shard) } }

  /// One of those shards, for the caller to count again.
  package func takeGuessedShard() -> Int? {
    guessed.withLock { shards in shards.randomElement().flatMap { shards.remove($0) } }
  }

  /// Takes in a count, unless the shard was changing when it began or has changed since: then false, and it must be
  /// counted again.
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
  /// What one value adds.
  init(of key: Key, bytes: Int, savedBytes: Int) {
    self.init(values: 1, bytes: bytes, savedBytes: savedBytes)
    if key.isOldVersion { (oldVersions, oldVersionBytes) = (1, bytes) }
  }
}
