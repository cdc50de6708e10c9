import KVCore

/// A disk's state of one key, as exchanged when two owners compare their copies.
package struct KeyState: Hashable, Sendable {
  package let key: Key
  package let ballot: Ballot
  package let hasBytes: Bool

  package init(key: Key, ballot: Ballot, hasBytes: Bool) {
    (self.key, self.ballot, self.hasBytes) = (key, ballot, hasBytes)
  }

  /// Returns whether a disk that holds `own` lacks this state's version or its bytes.
  package func isAhead(of own: AcceptedValue?) -> Bool {
    guard let own else { return true }
    return own.ballot < ballot || (own.ballot == ballot && hasBytes && !own.hasBytes)
  }
}

/// A digest of each slot of a group on one disk. Two disks with the same contents in a slot have the same digest for
/// it.
package struct GroupDigest: Hashable, Sendable {
  /// The digest of each slot; 0 for an empty slot.
  package private(set) var slots: [UInt64]

  /// Creates the digest of an empty group.
  package init() { slots = Array(repeating: 0, count: Slot.countPerGroup) }

  /// Creates a digest from the numbers that a peer has sent; returns nil unless there is one for each slot.
  package init?(slots: [UInt64]) {
    guard slots.count == Slot.countPerGroup else { return nil }
    self.slots = slots
  }

  /// Adds a key's state to its slot's digest. The order in which keys are added does not matter.
  package mutating func add(_ state: KeyState, _ slot: Slot) { slots[slot.indexInGroup] ^= Self.hash(state) }

  /// Returns the slots among `wanted` whose digests differ from those in `other`.
  package func differing(from other: GroupDigest, among wanted: SlotSet) -> SlotSet {
    var differing = SlotSet()
    for place in slots.indices where wanted.contains(place) && slots[place] != other.slots[place] {
      differing.insert(place)
    }
    return differing
  }

  /// Returns a key's contribution to its slot's digest: 64-bit FNV-1a (Fowler, Noll, Vo), followed by the finalizer of
  /// SplitMix64 so that each output bit depends on all input bits.
  package static func hash(_ state: KeyState) -> UInt64 {
    var hash: UInt64 = 0xcbf2_9ce4_8422_2325
    func take(_ byte: UInt8) { hash = (hash ^ UInt64(byte)) &* 0x0000_0100_0000_01b3 }
    for byte in state.key.bytes { take(byte) }
    for shift in stride(from: 0, to: 64, by: 8) { take(UInt8(truncatingIfNeeded: state.ballot.counter >> shift)) }
    take(UInt8(truncatingIfNeeded: state.ballot.member.number))
    take(UInt8(truncatingIfNeeded: state.ballot.member.number >> 8))
    take(state.hasBytes ? 1 : 0)
    hash = (hash ^ hash >> 30) &* 0xbf58_476d_1ce4_e5b9
    hash = (hash ^ hash >> 27) &* 0x94d0_49bb_1331_11eb
    return hash ^ hash >> 31
  }
}

/// A set of slots within one group, stored as a bitmap.
package struct SlotSet: Hashable, Sendable {
  private var words: [UInt64]

  package init() { words = Array(repeating: 0, count: (Slot.countPerGroup + 63) / 64) }

  package var isEmpty: Bool { words.allSatisfy { $0 == 0 } }

  /// Returns whether the set contains the slot at index `place` within the group.
  package func contains(_ place: Int) -> Bool { words[place / 64] >> (place % 64) & 1 == 1 }

  package func contains(_ slot: Slot) -> Bool { contains(slot.indexInGroup) }

  package mutating func insert(_ place: Int) { words[place / 64] |= 1 << (place % 64) }

  func write(to writer: inout ByteWriter) { for word in words { writer.write(word) } }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    self.init()
    for index in words.indices { words[index] = try reader.integer64() }
  }
}

/// A request about a disk's copies of one group, with the sender's version of the layout.
package struct GroupRequest: Hashable, Sendable {
  package let version: UInt64
  package let epoch: UInt64
  package let group: UInt8
  /// The member that the request is meant for. Another disk may have taken over its host's name or address.
  package let member: Member

  package init(version: UInt64, epoch: UInt64, group: UInt8, member: Member) {
    (self.version, self.epoch, self.group, self.member) = (version, epoch, group, member)
  }

  func write(to writer: inout ByteWriter) {
    writer.write(version)
    writer.write(epoch)
    writer.write(group)
    writer.write(member.number)
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    version = try reader.integer64()
    epoch = try reader.integer64()
    group = try reader.byte()
    member = Member(try reader.integer16())
  }
}

extension KeyState {
  func write(to writer: inout ByteWriter) {
    writer.write(key.bytes)
    writer.write(ballot)
    writer.write(hasBytes)
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    key = try reader.key()
    ballot = try reader.ballot()
    hasBytes = try reader.bool()
  }
}
