import KVCluster
import KVCore

/// The slots that a disk counts under one layout.
package struct CountedSlots: Sendable {
  /// The member that stands for a host without a layout.
  package static let loneMember = Member(0)
  package static let all = CountedSlots(layout: nil, member: loneMember)

  fileprivate let layout: Layout?
  fileprivate let member: Member

  package init(layout: Layout?, member: Member) { (self.layout, self.member) = (layout, member) }

  /// Nil if the disk does not count the slot.
  fileprivate func firstOwner(of slot: Slot) -> Member? {
    guard let counters = layout?.counters(of: slot) else { return member }
    return counters.contains(member) ? counters.first : nil
  }
}

/// The charges to one prefix that are in a disk's index.
struct PrefixSum: Sendable {
  /// The last name of the listing that has been added; nil once all have. A later entry is added when its turn comes.
  var filledUpTo: [UInt8]? = []

  private var slotBytes: [Slot: Int] = [:]
  /// The last question's slots and their sums, which follow each change, so that the next question costs nothing.
  private var slots = CountedSlots.all
  private var ownerSums = OwnerSums()

  func includes(_ name: [UInt8]) -> Bool { filledUpTo?.lexicographicallyPrecedes(name) != true }

  mutating func add(_ byteCount: Int, at slot: Slot) {
    let sum = slotBytes[slot, default: 0] &+ byteCount
    slotBytes[slot] = sum == 0 ? nil : sum
    if let owner = slots.firstOwner(of: slot) { ownerSums.add(byteCount, to: owner) }
  }

  /// Nil until all entries have been added.
  mutating func sums(of wanted: CountedSlots) -> OwnerSums? {
    guard filledUpTo == nil else { return nil }
    if (wanted.layout?.version, wanted.member) != (slots.layout?.version, slots.member) {
      (slots, ownerSums) = (wanted, OwnerSums())
      for (slot, bytes) in slotBytes { if let owner = slots.firstOwner(of: slot) { ownerSums.add(bytes, to: owner) } }
    }
    return ownerSums
  }
}
