import KVCluster
import KVCore

/// The slots whose values one disk counts towards quotas, under one layout.
package struct CountedSlots: Sendable {
  /// The member that stands for a host without a layout.
  package static let standaloneMember = Member(0)
  package static let all = CountedSlots(layout: nil, member: standaloneMember)

  fileprivate let layout: Layout?
  fileprivate let member: Member

  package init(layout: Layout?, member: Member) { (self.layout, self.member) = (layout, member) }

  /// Returns the first member that counts a slot, under which the slot's bytes are summed. Returns nil if this disk
  /// does not count the slot.
  fileprivate func firstOwner(of slot: Slot) -> Member? {
    guard let counters = layout?.countingMembers(of: slot) else { return member }
    return counters.contains(member) ? counters.first : nil
  }
}

/// The bytes that the entries in one disk's index charge to one prefix with a quota.
struct PrefixSum: Sendable {
  /// The last listing name that has been added to the sum; nil once all have been. Changes of later entries are ignored
  /// until the fill reaches them.
  var filledUpTo: [UInt8]? = []

  private var slotBytes: [Slot: Int] = [:]
  /// The slots of the last query, and their sums. The sums are updated with each change, so that repeating the query
  /// costs nothing.
  private var slots = CountedSlots.all
  private var ownerSums = OwnerSums()

  func includes(_ name: [UInt8]) -> Bool { filledUpTo?.lexicographicallyPrecedes(name) != true }

  mutating func add(_ byteCount: Int, at slot: Slot) {
    let sum = slotBytes[slot, default: 0] &+ byteCount
    slotBytes[slot] = sum == 0 ? nil : sum
    if let owner = slots.firstOwner(of: slot) { ownerSums.add(byteCount, to: owner) }
  }

  /// Returns the sums of the wanted slots by first owner. Returns nil until all entries have been added.
  mutating func sums(of wanted: CountedSlots) -> OwnerSums? {
    guard filledUpTo == nil else { return nil }
    if (wanted.layout?.version, wanted.member) != (slots.layout?.version, slots.member) {
      (slots, ownerSums) = (wanted, OwnerSums())
      for (slot, bytes) in slotBytes { if let owner = slots.firstOwner(of: slot) { ownerSums.add(bytes, to: owner) } }
    }
    return ownerSums
  }
}
