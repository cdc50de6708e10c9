import KVCluster
import KVCore
import KVLinux

/// A value that can be encoded as an entry of an index table.
protocol IndexRecord {
  func write(to writer: inout ByteWriter)
  init(named name: [UInt8], reading reader: inout ByteReader) throws(ByteReader.Malformed)
}

/// The index's summary of a key's file, whether that is a value, a tombstone or a mark. It has everything that the
/// comparison of copies and the usage counts need.
struct KeyRecord: IndexRecord, Equatable {
  private static let nameKeyBytesMax = 400
  private static let (bytesFlag, deletionFlag, packedFlag, markerFlag): (UInt8, UInt8, UInt8, UInt8) = (1, 2, 4, 8)

  let state: KeyState
  let isDeletion: Bool
  /// The value's length, and the bytes that compression of its file saves.
  var valueBytes = 0
  var savedBytes = 0
  /// Whether the deletion is a delete marker rather than a tombstone.
  var isMarker = false

  var isTombstone: Bool { isDeletion && !isMarker }

  /// The file's contribution to the usage counts.
  var count: StoreUsage.Count {
    isDeletion ? StoreUsage.Count() : StoreUsage.Count(of: state.key, bytes: valueBytes, savedBytes: savedBytes)
  }

  /// Returns the name of a key's record: the slot, followed by the key or, for a long key, its digest.
  static func name(_ key: Key, _ slot: Slot) -> [UInt8] {
    slot.indexName + (key.bytes.count <= nameKeyBytesMax ? [0] + key.bytes : [1] + SHA256.digest(key.bytes))
  }

  /// Returns the first name, at or after `name`, that the record of an internal record can have; nil if there is none.
  /// The names of long keys do not show the key, so all of them qualify.
  static func nextInternalName(from name: [UInt8]) -> [UInt8]? {
    let (slot, key) = (Array(name.prefix(2)), name.dropFirst(3))
    guard name.dropFirst(2).first == 0 else { return name }
    if key.starts(with: Key.oldVersionsPrefix) {
      return ListPageBuilder.firstName(behind: slot + [0] + Key.oldVersionsPrefix)
    }
    if key.starts(with: Key.reservedPrefix) { return name }
    return slot + (key.lexicographicallyPrecedes(Key.reservedPrefix) ? [0] + Key.reservedPrefix : [1])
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
  /// Creates the record of a file that could not be read.
  init(unreadable key: Key, isMarker: Bool = false) {
    self.init(state: KeyState(key: key, ballot: .none, hasBytes: false), isDeletion: isMarker, isMarker: isMarker)
  }

  init(named name: [UInt8], reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    // Skip the range check that ballots in messages get, because a file may have any counter.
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

/// The digest and the usage counts of all keys in a slot.
struct SlotRecord: IndexRecord, Equatable {
  /// The slot's element of a `GroupDigest`.
  var digest: UInt64 = 0
  var count = StoreUsage.Count()

  /// Adds a key's record, or subtracts it if `sign` is -1.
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

/// The result of a group's last comparison with its files. The index has this record only for groups that it contains
/// completely.
struct GroupRecord: IndexRecord, Equatable {
  /// When the comparison began, in nanoseconds since 1970.
  let comparedAtNanoseconds: Int64
  /// When `kvctl compress` had last exchanged a file at the time of the comparison; 0 if it never had.
  let packedAtNanoseconds: Int64
  /// The files in the group's directory whose keys belong to another group. No request finds them, but they keep the
  /// disk from counting as empty.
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
    internalRecords += sign * other.internalRecords
  }

  fileprivate func write(to writer: inout ByteWriter) {
    for number in [values, bytes, savedBytes] { writer.write(Int64(number)) }
    // These counts come last and are omitted if zero, so that an upgrade does not need a new index.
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
  /// The prefix of the names of this slot's records in the index.
  var indexName: [UInt8] { [UInt8(group), UInt8(indexInGroup)] }
}
