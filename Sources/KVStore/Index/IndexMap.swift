import KVCore
import KVLinux
import Synchronization

/// The index's entries for one key.
struct IndexedKey: Equatable {
  /// The state of the key's file; nil if the key has no file.
  var record: KeyRecord?
  /// The key's listing entry; nil if the key has no value.
  var listingEntry: ListedValue?
  /// The entry of the key's current delete marker, if any, which is listed before the key's old versions.
  var deleteMarkerEntry: ListedValue?
}

/// The open LMDB database (the *map*) of an index, and its tables. docs/internals/formats.md describes them.
final class IndexMap: Sendable {
  /// The address space that is initially reserved for the map. It is modest because some arm64 kernels give a process
  /// only 512 GiB for all its disks.
  private static let initialBytes = 1 << 30

  let map: OrderedMap
  /// An `IndexEntry` for each value, in key order.
  let listing: OrderedMap.Table
  /// A second copy of the `listing` entries of part lists, which are scanned whenever a host has started.
  let partLists: OrderedMap.Table
  /// A `KeyRecord` for each file, in slot order. `deletions` has a second copy of the records of tombstones.
  let keys: OrderedMap.Table
  let deletions: OrderedMap.Table
  let slots: OrderedMap.Table
  let groups: OrderedMap.Table
  /// A `Charge` for each file of an upload whose name does not show the client's key. The table is maintained only
  /// while there are `sums`.
  let charges: OrderedMap.Table
  /// The usage of each prefix with a quota. The sums are kept only in memory, so neither a restore nor another release
  /// can leave wrong ones.
  let sums = Mutex<[[UInt8]: PrefixSum]>([:])

  /// Opens the map. If `isNew` is set, first removes any existing map.
  init(in place: IndexLocation, isNew: Bool) throws(SystemError) {
    if isNew { try place.removeMap() }
    map = try OrderedMap(directory: place.path, initialBytes: Self.initialBytes, tablesMax: 7)
    (listing, keys, deletions) = (try map.table("listing"), try map.table("keys"), try map.table("deletions"))
    (slots, groups, partLists) = (try map.table("slots"), try map.table("groups"), try map.table("lists"))
    charges = try map.table("charges")
  }

  // MARK: Reading

  func record(of key: Key, _ look: borrowing OrderedMap.ReadTransaction) throws(SystemError) -> KeyRecord? {
    let name = KeyRecord.name(key, key.slot)
    return try Self.decode(look.value(of: name, in: keys), name)
  }

  func indexedKey(_ key: Key, _ look: borrowing OrderedMap.ReadTransaction) throws(SystemError) -> IndexedKey {
    var indexed = IndexedKey(record: try record(of: key, look), listingEntry: try listingEntry(key.bytes, look))
    if indexed.record?.isMarker == true { indexed.deleteMarkerEntry = try listingEntry(key.oldVersionsStem, look) }
    return indexed
  }

  func listingEntry(_ key: [UInt8], _ look: borrowing OrderedMap.ReadTransaction) throws(SystemError)
    -> ListedValue?
  {
    let name = IndexEntry.name(key)
    return try Self.listingEntry(look.value(of: name, in: listing), name)
  }

  static func listingEntry(_ bytes: [UInt8]?, _ name: [UInt8]) throws(SystemError) -> ListedValue? {
    guard let bytes else { return nil }
    return IndexEntry.decode(name, try IndexEntryChecksum.verifiedContent(bytes, name: name))
  }

  /// Visits the records whose names begin with a prefix, until `visit` returns false.
  func forEach<Record: IndexRecord>(
    in table: OrderedMap.Table, prefix: [UInt8], _ visit: (_ name: [UInt8], Record) -> Bool
  ) throws(SystemError) {
    var (lastName, isDamaged) = ([UInt8](), false)
    try map.withReadTransaction { look throws(SystemError) in
      try look.forEach(in: table, from: prefix) { name, bytes in
        // After bit flips in the file, the names may be out of order and the iteration may never end.
        guard lastName.lexicographicallyPrecedes(name), let record: Record = try? Self.decode(bytes, name) else {
          isDamaged = true
          return .stop
        }
        lastName = name
        return name.starts(with: prefix) && visit(name, record) ? .next : .stop
      }
    }
    if isDamaged { throw IndexEntryChecksum.mismatchError }
  }

  static func decode<Record: IndexRecord>(_ bytes: [UInt8]?, _ name: [UInt8]) throws(SystemError) -> Record? {
    guard let bytes else { return nil }
    var reader = ByteReader(try IndexEntryChecksum.verifiedContent(bytes, name: name))
    do { return try Record(named: name, reading: &reader) } catch { throw IndexEntryChecksum.mismatchError }
  }

  // MARK: Writing

  /// Sets all entries of a key, and updates the sums of its slot.
  func set(_ indexed: IndexedKey, of key: Key, _ change: borrowing OrderedMap.WriteTransaction) throws(SystemError) {
    try setListingEntry(indexed.listingEntry, of: key, change)
    let (slot, record) = (key.slot, indexed.record)
    let name = KeyRecord.name(key, slot)
    let old: KeyRecord? = try Self.decode(change.value(of: name, in: keys), name)
    if indexed.deleteMarkerEntry != nil || old?.isMarker == true {
      try setEntry(indexed.deleteMarkerEntry, of: key.oldVersionsStem, change)
    }
    guard old != record else { return }
    try put(record, name, in: keys, change)
    let isTombstone = record?.isTombstone == true
    if isTombstone || old?.isTombstone == true { try put(isTombstone ? record : nil, name, in: deletions, change) }
    var sums = try Self.decode(change.value(of: slot.indexName, in: slots), slot.indexName) ?? SlotRecord()
    if let old { sums.add(old, sign: -1) }
    if let record { sums.add(record, sign: 1) }
    try put(sums == SlotRecord() ? nil : sums, slot.indexName, in: slots, change)
  }

  /// Updates the listing entries of a key whose file cannot be read, from the known effect of its last edit.
  func apply(_ effect: IndexChanges.Listing, toUnreadable key: Key, _ change: borrowing OrderedMap.WriteTransaction)
    throws(SystemError)
  {
    let name = KeyRecord.name(key, key.slot)
    var indexed = IndexedKey(record: try Self.decode(change.value(of: name, in: keys), name))
    switch effect {
    case .unchanged: return
    case .set(let listed): indexed.listingEntry = listed
    case .deleteMarker(let version):
      indexed.deleteMarkerEntry = ListedValue(marker: version, named: key.oldVersionsStem)
    }
    // The record tells later updates whether there is a marker's entry to remove.
    let isMarker = indexed.deleteMarkerEntry != nil
    if indexed.record?.isMarker != isMarker { indexed.record = KeyRecord(unreadable: key, isMarker: isMarker) }
    try set(indexed, of: key, change)
  }

  private func setListingEntry(_ value: ListedValue?, of key: Key, _ change: borrowing OrderedMap.WriteTransaction)
    throws(SystemError)
  {
    let name = IndexEntry.name(key.bytes)
    _ = try change.remove(name, from: partLists)
    guard let entry = try setEntry(value, of: key.bytes, change), let value else { return }
    // A damaged or unreadable file has no checksum here, and may be a part list.
    if value.checksum == nil || PartListMetadata(parsing: value.contentType) != nil {
      try change.put(name, entry, in: partLists)
    }
  }

  /// Sets or removes a `listing` entry, and returns the new entry. All changes of `listing` go through this function,
  /// which keeps `sums` up to date.
  @discardableResult
  private func setEntry(_ value: ListedValue?, of key: [UInt8], _ change: borrowing OrderedMap.WriteTransaction)
    throws(SystemError) -> [UInt8]?
  {
    let name = IndexEntry.name(key)
    let entry = value.map { IndexEntryChecksum.appendingChecksum(IndexEntry.encode($0), name: name) }
    try updatingQuotaCharges(of: key, to: value, change) { () throws(SystemError) in
      if let entry { try change.put(name, entry, in: listing) } else { _ = try change.remove(name, from: listing) }
    }
    return entry
  }

  func contains(_ key: Key, _ change: borrowing OrderedMap.WriteTransaction) throws(SystemError) -> Bool {
    try change.value(of: KeyRecord.name(key, key.slot), in: keys) != nil
  }

  func set(_ record: GroupRecord?, ofGroups numbers: [Int]) throws(SystemError) {
    try map.withWriteTransaction { change throws(SystemError) in
      for number in numbers { try put(record, [UInt8(number)], in: groups, change) }
    }
  }

  func put(
    _ record: (some IndexRecord)?, _ name: [UInt8], in table: OrderedMap.Table,
    _ change: borrowing OrderedMap.WriteTransaction
  ) throws(SystemError) {
    guard let record else { return _ = try change.remove(name, from: table) }
    var writer = ByteWriter()
    record.write(to: &writer)
    try change.put(name, IndexEntryChecksum.appendingChecksum(writer.bytes, name: name), in: table)
  }
}
