import KVCluster
import KVCore
import KVLinux

/// A record of the index.
protocol IndexRecord {
  func write(to writer: inout ByteWriter)
  init(reading reader: inout ByteReader) throws(ByteReader.Malformed)
}

/// What a key's file holds, be it a value, a tombstone or a mark: all that comparisons and counts need.
struct KeyRecord: IndexRecord, Equatable {
  private static let nameKeyBytesMax = 400

  let state: KeyState
  let isDeletion: Bool
  /// What the file adds to the counts.
  let count: StoreUsage.Count

  /// Its name in the index: the slot, and the key or a digest of it.
  static func name(_ key: Key, _ slot: Slot) -> [UInt8] {
    slot.indexName + (key.bytes.count <= nameKeyBytesMax ? [0] + key.bytes : [1] + SHA256.digest(key.bytes))
  }

  func write(to writer: inout ByteWriter) {
    writer.write(state.key.bytes)
    writer.write(state.ballot)
    writer.write(state.hasBytes)
    writer.write(isDeletion)
    count.write(to: &writer)
  }
}

extension KeyRecord {
  /// Of a file that could not be read.
  init(unreadable key: Key) {
    self.init(state: KeyState(key: key, ballot: .none, hasBytes: false), isDeletion: false, count: StoreUsage.Count())
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    guard let key = try? Key(reader.bytes(max: Key.bytesMax)) else { throw ByteReader.Malformed("no key") }
    // Unlike a message, a file may have any counter.
    let ballot = Ballot(counter: try reader.integer64(), member: Member(try reader.integer16()))
    state = KeyState(key: key, ballot: ballot, hasBytes: try reader.bool())
    isDeletion = try reader.bool()
    count = try StoreUsage.Count(reading: &reader)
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
  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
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
  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    (comparedAtNanoseconds, packedAtNanoseconds) = (try reader.signed64(), try reader.signed64())
    misplaced = try StoreUsage.Count(reading: &reader)
  }
}

extension StoreUsage.Count {
  mutating func add(_ other: Self, sign: Int = 1) {
    values += sign * other.values
    bytes += sign * other.bytes
    savedBytes += sign * other.savedBytes
  }

  fileprivate func write(to writer: inout ByteWriter) {
    for number in [values, bytes, savedBytes] { writer.write(Int64(number)) }
  }

  fileprivate init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    self.init(
      values: Int(try reader.signed64()), bytes: Int(try reader.signed64()), savedBytes: Int(try reader.signed64()))
  }
}

extension Slot {
  /// What the names of its records begin with.
  var indexName: [UInt8] { [UInt8(group), UInt8(place)] }
}
