import KVCluster
import KVCore
import KVStore
import Synchronization

/// Computes, for each group and each other member, one digest of the slots that this disk shares with that member.
///
/// In a large cluster, each disk shares a few slots of every group with dozens of others. With these digests, a
/// comparison needs one message instead of one for each group, and the index is read once for all partners.
final class SharedDigests: Sendable {
  /// The cached digests of one group, valid for one layout version and change stamp.
  private struct CachedGroupDigests {
    let version: UInt64
    let stamp: StoreUsage.ChangeStamp
    /// The digest for each partner. Partners that share only empty slots are omitted.
    let numbers: [Member: UInt64]
  }

  private let store: Store
  private let cache = Mutex<[Int: CachedGroupDigests]>([:])

  init(_ store: Store) { self.store = store }

  /// Returns, for each group, the digest of the slots shared with `partner`. Returns nil if the index cannot be read.
  func groupDigests(of own: Member, with partner: Member, _ layout: Layout) async -> [UInt64]? {
    var all: [UInt64] = []
    for group in 0..<Slot.groupCount {
      var numbers = cache.withLock { $0[group] }.flatMap {
        $0.version == layout.version && store.usage.isUnchanged(shard: group, since: $0.stamp) ? $0.numbers : nil
      }
      if numbers == nil { numbers = await read(group, of: own, layout) }
      guard let numbers else { return nil }
      all.append(numbers[partner] ?? 0)
    }
    return all
  }

  /// Computes and caches the digests of one group from the index, which also reflects changes made by a scrub.
  func read(_ group: Int, of own: Member, _ layout: Layout) async -> [Member: UInt64]? {
    let stamp = store.usage.changeStamp(shard: group)
    guard let digest = try? await store.groupFiles.summary(of: group).digest else { return nil }
    var numbers: [Member: UInt64] = [:]
    for (place, number) in digest.slots.enumerated() where number != 0 {
      let owners = layout.view(of: Slot(group: group, indexInGroup: place)).owners
      for owner in owners where owner != own && owners.contains(own) { numbers[owner, default: 0] ^= number }
    }
    cache.withLock { [numbers] in
      $0[group] = CachedGroupDigests(version: layout.version, stamp: stamp, numbers: numbers)
    }
    return numbers
  }
}
