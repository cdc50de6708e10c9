/// The unit of placement to which a key hashes: the first two bytes of MD5(key + LF) as a big-endian number, 0 through
/// 65535. The first byte is the slot's group.
package struct Slot: Hashable, Comparable, Sendable {
  private static var bits: Int { Geometry.slotHalfBits }

  package static var groupCount: Int { 1 << bits }
  package static var countPerGroup: Int { 1 << bits }
  /// The total number of slots.
  package static var count: Int { groupCount * countPerGroup }

  package let number: Int

  /// Reads the slot from the first two bytes of a digest.
  package init(digestByte0: UInt8, digestByte1: UInt8) {
    self.init(
      group: Int(digestByte0) & (Self.groupCount - 1), indexInGroup: Int(digestByte1) & (Self.countPerGroup - 1))
  }

  /// Creates the slot at position `indexInGroup` within a group.
  package init(group: Int, indexInGroup: Int) { self.init(number: group << Self.bits | indexInGroup) }

  /// Traps unless `number` is in `0..<count`.
  package init(number: Int) {
    precondition((0..<Self.count).contains(number), "slots are numbered from 0 to \(Self.count - 1)")
    self.number = number
  }

  /// The slots of a group, in order.
  package static func all(inGroup group: Int) -> [Slot] {
    (0..<countPerGroup).map { Slot(group: group, indexInGroup: $0) }
  }

  /// The slot's group. The slots of a group move together, and their values share a directory.
  package var group: Int { number >> Self.bits }
  /// The slot's position within its group.
  package var indexInGroup: Int { number & (Self.countPerGroup - 1) }

  package static func < (left: Slot, right: Slot) -> Bool { left.number < right.number }
}
