import KVCore
import KVLinux

/// How many of the values in a data directory belong to other nodes, by their names: a list that was changed has left them
/// behind, and no request finds them.
package struct Stranded: Equatable, Sendable {
  /// The counts, for nodes that have any.
  package private(set) var countsByOwner: [String: Int] = [:]
  /// What is in the directory altogether.
  package private(set) var valueCount = 0

  /// None.
  package init() {}

  /// Those of several disks; nil if none was counted.
  package init?(sumOf counts: [Stranded]) {
    guard !counts.isEmpty else { return nil }
    valueCount = counts.reduce(0) { $0 + $1.valueCount }
    for count in counts { countsByOwner.merge(count.countsByOwner, uniquingKeysWith: +) }
  }

  /// All of them.
  package var total: Int { countsByOwner.values.reduce(0, +) }

  /// `5 to node2, 7 to node3`.
  package var description: String {
    countsByOwner.sorted { $0.key < $1.key }.map { "\($0.value) to \($0.key)" }.joined(separator: ", ")
  }

  /// Counts those of a shard. `otherOwner` names the node that owns a slot, or is nil if this one does.
  package mutating func add(
    shard number: Int, of values: borrowing Directory, otherOwner: (Slot) -> String?
  ) throws(SystemError) {
    try Walk.forEachKey(shard: number, of: values) { _, slot in add(1, owner: otherOwner(slot)) }
  }

  /// The same for a store that this process serves: by its index, if that can answer.
  package mutating func add(
    shard number: Int, of indexer: Indexer, otherOwner: (Slot) -> String?
  ) async throws(SystemError) {
    await indexer.prepare(of: number)
    guard let slots = indexer.indexedSlots(of: number) else {
      return try add(shard: number, of: indexer.dataDirectory.values, otherOwner: otherOwner)
    }
    for (slot, sums) in slots where sums.count.values > 0 { add(sums.count.values, owner: otherOwner(slot)) }
  }

  private mutating func add(_ count: Int, owner: String?) {
    valueCount += count
    if let owner { countsByOwner[owner, default: 0] += count }
  }

  /// Counts those of a whole data directory, whichever process serves it; nil if there is none.
  package static func count(
    dataDirectory path: String, otherOwner: (Slot) -> String?
  ) throws(SystemError) -> Stranded? {
    let root: Directory
    do throws(SystemError) { root = try Directory(path: path) } catch {
      if error.isAbsent { return nil }
      throw error
    }
    guard let values = try root.directory(StoreName.values) else { return nil }
    var stranded = Stranded()
    for (number, shard) in ValuePath.shards.enumerated() where try values.status(of: shard) != nil {
      try stranded.add(shard: number, of: values, otherOwner: otherOwner)
    }
    return stranded
  }
}
