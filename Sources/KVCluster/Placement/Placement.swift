import KVCore

/// The placement rule `ranges`: assigns each node one contiguous range of slots.
package struct Placement: Sendable, Equatable {
  /// The number of nodes that share the slots; at least 1.
  package let nodeCount: Int
  private let slotsPerNode: Int

  /// Divides the slots among nodes that are numbered from 0 in the order of the peer list.
  package init(nodeCount: Int) {
    precondition((1...Slot.count).contains(nodeCount), "a placement needs 1 to \(Slot.count) nodes")
    self.nodeCount = nodeCount
    slotsPerNode = Slot.count / nodeCount
  }

  /// Returns the index of the slot's owner in the peer list.
  ///
  /// Counting nodes from 1, node i owns the slots from (i−1)·split to i·split inclusive, and the first matching node
  /// wins. So slot i·split belongs to node i, and only node 1 owns the lower bound of its range, slot 0. The slots
  /// after the last range, which the integer division leaves over, belong to the first node.
  package func owner(of slot: Slot) -> Int {
    let index = max(slot.number - 1, 0) / slotsPerNode
    return index < nodeCount ? index : 0
  }

  /// Returns the first slot after the range that contains `slot`; nil if that range is the last.
  func rangeEnd(of slot: Slot) -> Slot? {
    let range = min(max(slot.number - 1, 0) / slotsPerNode, nodeCount)
    let end = (range + 1) * slotsPerNode + 1
    return range < nodeCount && end < Slot.count ? Slot(number: end) : nil
  }
}
