import KVCluster
import KVCore
import KVStore
import Synchronization

/// What this disk holds of the slots that it shares with each other member, in one number for each group.
///
/// With many disks, each shares a few slots of every group with dozens of others. One message with these numbers spares a comparison
/// one for each group, and the index is read once for all who ask.
final class SharedDigests: Sendable {
  private struct Kept {
    let version: UInt64
    let stamp: StoreUsage.ChangeStamp
    /// Without those that are 0.
    let numbers: [Member: UInt64]
  }

  private let store: Store
  private let kept = Mutex<[Int: Kept]>([:])

  init(_ store: Store) { self.store = store }

  /// For each group; nil if the disk cannot tell.
  func numbers(of own: Member, with partner: Member, _ layout: Layout) async -> [UInt64]? {
    var all: [UInt64] = []
    for group in 0..<Slot.groupCount {
      var numbers = kept.withLock { $0[group] }.flatMap {
        $0.version == layout.version && store.usage.isUnchanged(shard: group, since: $0.stamp) ? $0.numbers : nil
      }
      if numbers == nil { numbers = await read(group, of: own, layout) }
      guard let numbers else { return nil }
      all.append(numbers[partner] ?? 0)
    }
    return all
  }

  /// Those of one group, from the index: it also knows what a check has changed.
  func read(_ group: Int, of own: Member, _ layout: Layout) async -> [Member: UInt64]? {
    let stamp = store.usage.changeStamp(shard: group)
    guard let digest = try? await store.groupFiles.summary(of: group).digest else { return nil }
    var numbers: [Member: UInt64] = [:]
    for (place, number) in digest.slots.enumerated() where number != 0 {
      let owners = layout.view(of: Slot(group: group, place: place)).owners
      for owner in owners where owner != own && owners.contains(own) { numbers[owner, default: 0] ^= number }
    }
    kept.withLock { [numbers] in $0[group] = Kept(version: layout.version, stamp: stamp, numbers: numbers) }
    return numbers
  }
}
