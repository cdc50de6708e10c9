import KVCluster
import KVCore
import KVLinux

/// A record of the index.
protocol IndexRecord {
  func write(to writer: inout ByteWriter)
  init(named name: [UInt8], reading reader: inout ByteReader) throws(ByteReader.Malformed)
}

/// What a key's file holds, be it a value, a tombstone or a mark: all that comparisons and counts need.
struct KeyRecord: IndexRecord, Equatable {
  private static let nameKeyBytesMax = 400
  private static let (bytesFlag, deletionFlag, packedFlag, markerFlag): (UInt8, UInt8, UInt8, UInt8) = (1, 2, 4, 8)

  let state: KeyState
  let isDeletion: Bool
  /// The value's length, and how much shorter its file is because it is packed.
  var valueBytes = 0
  var savedBytes = 0
  /// Whether the deletion is a delete marker, and so no tombstone.
  var isMarker = false

  var isTombstone: Bool { isDeletion && !isMarker }

  /// What the file adds to the counts.
  var count: StoreUsage.Count {
    isDeletion ? StoreUsage.Count() : StoreUsage.Count(of: state.key, bytes: valueBytes, savedBytes: savedBytes)
  }

  /// Its name in the index: the slot, and the key or a digest of it.
  static func name(_ key: Key, _ slot: Slot) -> [UInt8] {
    slot.indexName + (key.bytes.count <= nameKeyBytesMax ? [0] + key.bytes : [1] + SHA256.digest(key.bytes))
  }

  func write(to writer: inout ByteWriter) {
    writer.write(state.ballot)
    writer.write(
      (state.hasBytes ? Self.bytesFlag : 0) | (isDeletion ? Self.deletionFlag : 0)
        | (savedBytes != 0 ? Self.packedFlag : 0) | (isMarker ? Self.markerFlag : 0))
    writer.write(Int64(valueBytes))
    if savedBytes != 0 { writer.write(Int64(savedBytes)) }
    if state.key.bytes.count > Self.nameKeyBytesMax { writer.write(state.key.bytes) }
  }
}

extension KeyRecord {
  /// Of a file that could not be read.
  init(unreadable key: Key) {
    self.init(state: KeyState(key: key, ballot: .none, hasBytes: false), isDeletion: false)
  }

  init(named name: [UInt8], reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    // Unlike a message, a file may have any counter.
    let ballot = Ballot(counter: try reader.integer64(), member: Member(try reader.integer16()))
    let flags = try reader.byte()
    valueBytes = Int(try reader.signed64())
    savedBytes = flags & Self.packedFlag == 0 ? 0 : Int(try reader.signed64())
    let bytes = name.dropFirst(2).first == 0 ? Array(name.dropFirst(3)) : try reader.bytes(max: Key.bytesMax)
    guard let key = try? Key(bytes) else { throw ByteReader.Malformed("no key") }
    state = KeyState(key: key, ballot: ballot, hasBytes: flags & Self.bytesFlag != 0)
    (isDeletion, isMarker) = (flags & Self.deletionFlag != 0, flags & Self.markerFlag != 0)
  }
}

/// The sums over the keys of a slot.
struct SlotRecord: IndexRecord, Equatable {
  /// The slot's number in a `GroupDigest`.
  var digest: UInt64 = 0
  var count = StoreUsage.Count()

  /// Adds a key, or with a sign of -1 takes it out.
  mutating func add(_ record: KeyRecord, sign: Int) {
    digest ^= GroupDigest.hash(record.state)
    count.add(record.count, sign: sign)
  }

  func write(to writer: inout ByteWriter) {
    writer.write(digest)
    count.write(to: &writer)
  }
}

extension SlotRecord {
  init(named _: [UInt8], reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    (digest, count) = (try reader.integer64(), try StoreUsage.Count(reading: &reader))
  }
}

/// A group's last comparison with its files. The index has one only for the groups that it has whole.
struct GroupRecord: IndexRecord, Equatable {
  /// In nanoseconds since 1970.
  let comparedAtNanoseconds: Int64
  /// When a packer had last exchanged a file then; 0 if none had.
  let packedAtNanoseconds: Int64
  /// Files in the group's directory whose keys belong to another one. No request finds them, but the disk is not empty.
  let misplaced: StoreUsage.Count

  func write(to writer: inout ByteWriter) {
    writer.write(comparedAtNanoseconds)
    writer.write(packedAtNanoseconds)
    misplaced.write(to: &writer)
  }
}

extension GroupRecord {
  init(named _: [UInt8], reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    (comparedAtNanoseconds, packedAtNanoseconds) = (try reader.signed64(), try reader.signed64())
    misplaced = try StoreUsage.Count(reading: &reader)
  }
}

extension StoreUsage.Count {
  mutating func add(_ other: Self, sign: Int = 1) {
    values += sign * other.values
    bytes += sign * other.bytes
    savedBytes += sign * other.savedBytes
    oldVersions += sign * other.oldVersions
    oldVersionBytes += sign * other.oldVersionBytes
  }

  fileprivate func write(to writer: inout ByteWriter) {
    for number in [values, bytes, savedBytes] { writer.write(Int64(number)) }
    // Last, and only if there are any, so that an upgrade needs no new index.
    if oldVersions != 0 { for number in [oldVersions, oldVersionBytes] { writer.write(Int64(number)) } }
  }

  fileprivate init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    self.init(
      values: Int(try reader.signed64()), bytes: Int(try reader.signed64()), savedBytes: Int(try reader.signed64()))
    if (try? reader.end()) == nil {
      (oldVersions, oldVersionBytes) = (Int(try reader.signed64()), Int(try reader.signed64()))
    }
  }
}

extension Slot {
  /// What the names of its records begin with.
  var indexName: [UInt8] { [UInt8(group), UInt8(place)] }
}
