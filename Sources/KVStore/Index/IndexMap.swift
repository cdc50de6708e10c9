import KVCore
import KVLinux
import Synchronization

/// What the index has of a key.
struct IndexedKey: Equatable {
  /// Nil if the key has no file.
  var record: KeyRecord?
  /// Nil if it has no value.
  var listed: ListedValue?
  /// Its current delete marker, which is listed before its old versions.
  var marker: ListedValue?
}

/// An opened map of an index, and the tables in it. docs/internals/formats.md describes them.
final class IndexMap: Sendable {
  /// Address space for the map. Some arm64 kernels give a process only 512 GiB for all its disks.
  private static let initialBytes = 1 << 30

  let map: OrderedMap
  /// An `IndexEntry` for each value, in the order of the keys.
  let listing: OrderedMap.Table
  /// The same once more for lists of parts, which are searched whenever a host has started.
  let partLists: OrderedMap.Table
  /// A `KeyRecord` for each file, and once more for each tombstone, in the order of the slots.
  let keys: OrderedMap.Table
  let deletions: OrderedMap.Table
  let slots: OrderedMap.Table
  let groups: OrderedMap.Table
  /// A `Charge` for each file of an upload whose name does not show the client's key. It is kept up only while there are `sums`.
  let charges: OrderedMap.Table
  /// By prefix. They are not stored, so no restore and no other release can leave wrong ones.
  let sums = Mutex<[[UInt8]: PrefixSum]>([:])

  /// Opens the map in its place; a new one begins with files of its own.
  init(in place: IndexPlace, isNew: Bool) throws(SystemError) {
    if isNew { try place.removeMap() }
    map = try OrderedMap(directory: place.path, initialBytes: Self.initialBytes, tablesMax: 7)
    (listing, keys, deletions) = (try map.table("listing"), try map.table("keys"), try map.table("deletions"))
    (slots, groups, partLists) = (try map.table("slots"), try map.table("groups"), try map.table("lists"))
    charges = try map.table("charges")
  }

  // MARK: Reading

  func record(of key: Key, _ look: borrowing OrderedMap.Look) throws(SystemError) -> KeyRecord? {
    let name = KeyRecord.name(key, key.slot)
    return try Self.decode(look.value(of: name, in: keys), name)
  }

  func indexed(_ key: Key, _ look: borrowing OrderedMap.Look) throws(SystemError) -> IndexedKey {
    var indexed = IndexedKey(record: try record(of: key, look), listed: try listed(key.bytes, look))
    if indexed.record?.isMarker == true { indexed.marker = try listed(key.oldVersionsStem, look) }
    return indexed
  }

  private func listed(_ key: [UInt8], _ look: borrowing OrderedMap.Look) throws(SystemError) -> ListedValue? {
    let name = IndexEntry.name(key)
    return try Self.listed(look.value(of: name, in: listing), name)
  }

  static func listed(_ bytes: [UInt8]?, _ name: [UInt8]) throws(SystemError) -> ListedValue? {
    guard let bytes else { return nil }
    return IndexEntry.decode(name, try IndexSeal.opened(bytes, name: name))
  }

  /// Visits the records whose names begin with a prefix, until `visit` returns false.
  func forEach<Record: IndexRecord>(
    in table: OrderedMap.Table, prefix: [UInt8], _ visit: (_ name: [UInt8], Record) -> Bool
  ) throws(SystemError) {
    var (lastName, isDamaged) = ([UInt8](), false)
    try map.look { look throws(SystemError) in
      try look.forEach(in: table, from: prefix) { name, bytes in
        // If bits have flipped in the file, the names may be in no order and have no end.
        guard lastName.lexicographicallyPrecedes(name), let record: Record = try? Self.decode(bytes, name) else {
          isDamaged = true
          return .stop
        }
        lastName = name
        return name.starts(with: prefix) && visit(name, record) ? .next : .stop
      }
    }
    if isDamaged { throw IndexSeal.damage }
  }

  static func decode<Record: IndexRecord>(_ bytes: [UInt8]?, _ name: [UInt8]) throws(SystemError) -> Record? {
    guard let bytes else { return nil }
    var reader = ByteReader(try IndexSeal.opened(bytes, name: name))
    do { return try Record(named: name, reading: &reader) } catch { throw IndexSeal.damage }
  }

  // MARK: Writing

  /// Sets what is known of a key, and keeps up the sums of its slot.
  func set(_ indexed: IndexedKey, of key: Key, _ change: borrowing OrderedMap.Change) throws(SystemError) {
    try list(indexed.listed, of: key, change)
    let (slot, record) = (key.slot, indexed.record)
    let name = KeyRecord.name(key, slot)
    let old: KeyRecord? = try Self.decode(change.value(of: name, in: keys), name)
    if indexed.marker != nil || old?.isMarker == true { try setEntry(indexed.marker, of: key.oldVersionsStem, change) }
    guard old != record else { return }
    try put(record, name, in: keys, change)
    let isTombstone = record?.isTombstone == true
    if isTombstone || old?.isTombstone == true { try put(isTombstone ? record : nil, name, in: deletions, change) }
    var sums = try Self.decode(change.value(of: slot.indexName, in: slots), slot.indexName) ?? SlotRecord()
    if let old { sums.add(old, sign: -1) }
    if let record { sums.add(record, sign: 1) }
    try put(sums == SlotRecord() ? nil : sums, slot.indexName, in: slots, change)
  }

  func list(_ value: ListedValue?, of key: Key, _ change: borrowing OrderedMap.Change) throws(SystemError) {
    let name = IndexEntry.name(key.bytes)
    _ = try change.remove(name, from: partLists)
    guard let entry = try setEntry(value, of: key.bytes, change), let value else { return }
    // A damaged or unreadable file has no checksum here, and may be a list.
    if value.checksum == nil || PartListLabel(parsing: value.contentType) != nil {
      try change.put(name, entry, in: partLists)
    }
  }

  /// The one way in which the listing changes. Returns the new entry.
  @discardableResult
  private func setEntry(_ value: ListedValue?, of key: [UInt8], _ change: borrowing OrderedMap.Change)
    throws(SystemError) -> [UInt8]?
  {
    try recharge(key, to: value, change)
    let name = IndexEntry.name(key)
    let entry = value.map { IndexSeal.sealed(IndexEntry.encode($0), name: name) }
    if let entry { try change.put(name, entry, in: listing) } else { _ = try change.remove(name, from: listing) }
    return entry
  }

  func contains(_ key: Key, _ change: borrowing OrderedMap.Change) throws(SystemError) -> Bool {
    try change.value(of: KeyRecord.name(key, key.slot), in: keys) != nil
  }

  func set(_ record: GroupRecord?, ofGroups numbers: [Int]) throws(SystemError) {
    try map.change { change throws(SystemError) in
      for number in numbers { try put(record, [UInt8(number)], in: groups, change) }
    }
  }

  func put(
    _ record: (some IndexRecord)?, _ name: [UInt8], in table: OrderedMap.Table, _ change: borrowing OrderedMap.Change
  ) throws(SystemError) {
    guard let record else { return _ = try change.remove(name, from: table) }
    var writer = ByteWriter()
    record.write(to: &writer)
    try change.put(name, IndexSeal.sealed(writer.bytes, name: name), in: table)
  }
}
