import KVCore
import KVLinux

/// Counts of the *stranded* values in a data directory: values whose keys belong to other nodes. A change of the peer
/// list has left them behind, and no request finds them.
package struct StrandedValueCounts: Equatable, Sendable {
  /// The number of stranded values by the name of the node that owns their keys. Nodes without any are omitted.
  package private(set) var countsByOwner: [String: Int] = [:]
  /// The number of all values in the directory, stranded or not.
  package private(set) var valueCount = 0

  package init() {}

  /// Sums the counts of several disks. Returns nil if `counts` is empty.
  package init?(sumOf counts: [StrandedValueCounts]) {
    guard !counts.isEmpty else { return nil }
    valueCount = counts.reduce(0) { $0 + $1.valueCount }
    for count in counts { countsByOwner.merge(count.countsByOwner, uniquingKeysWith: +) }
  }

  /// The number of stranded values.
  package var total: Int { countsByOwner.values.reduce(0, +) }

  /// The counts by owner, such as `5 to node2, 7 to node3`.
  package var description: String {
    countsByOwner.sorted { $0.key < $1.key }.map { "\($0.value) to \($0.key)" }.joined(separator: ", ")
  }

  /// Adds the values of a shard by reading its directory. `otherOwner` returns the name of the node that owns a slot,
  /// or nil if this node does.
  package mutating func add(
    shard number: Int, of values: borrowing Directory, otherOwner: (Slot) -> String?
  ) throws(SystemError) {
    try Walk.forEachKey(shard: number, of: values) { _, slot in add(1, owner: otherOwner(slot)) }
  }

  /// Adds the values of a shard in a store that this process serves, using the index if it can answer.
  package mutating func add(
    shard number: Int, of indexer: Indexer, otherOwner: (Slot) -> String?
  ) async throws(SystemError) {
    await indexer.refreshIndex(of: number)
    guard let slots = indexer.indexedSlots(of: number) else {
      return try add(shard: number, of: indexer.dataDirectory.values, otherOwner: otherOwner)
    }
    for (slot, sums) in slots where sums.count.values > 0 { add(sums.count.values, owner: otherOwner(slot)) }
  }

  private mutating func add(_ count: Int, owner: String?) {
    valueCount += count
    if let owner { countsByOwner[owner, default: 0] += count }
  }

  /// Counts the values of a whole data directory, which another process may be serving. Returns nil if the directory
  /// holds no store.
  package static func count(
    dataDirectory path: String, otherOwner: (Slot) -> String?
  ) throws(SystemError) -> StrandedValueCounts? {
    let root: Directory
    do throws(SystemError) { root = try Directory(path: path) } catch {
      if error.isAbsent { return nil }
      throw error
    }
    guard let values = try root.directory(StoreName.values) else { return nil }
    var stranded = StrandedValueCounts()
    for (number, shard) in ValuePath.shards.enumerated() where try values.status(of: shard) != nil {
      try stranded.add(shard: number, of: values, otherOwner: otherOwner)
    }
    return stranded
  }
}
