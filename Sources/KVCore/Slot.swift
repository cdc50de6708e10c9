/// Where a key falls: the first two bytes, big-endian, of MD5(key + LF), 0 through 65535. The first byte is its group.
package struct Slot: Hashable, Comparable, Sendable {
  private static var bits: Int { Geometry.slotHalfBits }

  /// How many groups there are.
  package static var groupCount: Int { 1 << bits }
  /// How many slots a group has.
  package static var countPerGroup: Int { 1 << bits }
  /// How many slots there are.
  package static var count: Int { groupCount * countPerGroup }

  /// The slot's number.
  package let number: Int

  /// Reads the slot from the first two bytes of a digest.
  package init(digestByte0: UInt8, digestByte1: UInt8) {
    self.init(group: Int(digestByte0) & (Self.groupCount - 1), place: Int(digestByte1) & (Self.countPerGroup - 1))
  }

  /// The slot at that place in a group.
  package init(group: Int, place: Int) { self.init(number: group << Self.bits | place) }

  /// The slot of that number.
  package init(number: Int) {
    precondition((0..<Self.count).contains(number), "slots are numbered from 0 to \(Self.count - 1)")
    self.number = number
  }

  /// The slots of a group, in order.
  package static func all(inGroup group: Int) -> [Slot] { (0..<countPerGroup).map { Slot(group: group, place: $0) } }

  /// The group that it moves with, whose values share a directory.
  package var group: Int { number >> Self.bits }
  /// Its place in that group.
  package var place: Int { number & (Self.countPerGroup - 1) }

  /// By number.
  package static func < (left: Slot, right: Slot) -> Bool { left.number < right.number }
}
