import KVCore
import KVLinux

/// Keeping the usage of prefixes with a quota consistent with the listing. Callers that make changes must hold
/// `ValueIndex.writeLock`. If a transaction fails, the map is discarded together with its sums.
extension IndexMap {
  var hasSums: Bool { sums.withLock { !$0.isEmpty } }

  /// Runs `edit`, which sets a listing entry to `value` or removes it, and updates the sums.
  func updatingQuotaCharges(
    of storedKey: [UInt8], to value: ListedValue?, _ change: borrowing OrderedMap.WriteTransaction,
    _ edit: () throws(SystemError) -> Void
  ) throws(SystemError) {
    guard hasSums, let clientKey = Charge.clientKey(in: storedKey),
      sums.withLock({ $0.keys.contains { clientKey.starts(with: $0) } }), let key = try? Key(storedKey)
    else { return try edit() }
    // If the current version changes, the old-version keys of the previous and the new one begin or cease to count.
    var affected: Set = [key]
    if let (versioned, number) = key.clientKeyAndVersion ?? (key.isReserved ? nil : (key, nil)), number == nil {
      let versions = [try listingEntry(storedKey, change), value].compactMap { $0?.versionRecord?.number }
      affected.formUnion(versions.compactMap(versioned.oldVersion))
    }
    let before = try affected.map { key throws(SystemError) in (key, try listedCharge(of: key, change)) }
    try edit()
    for (key, old) in before {
      replace(old, by: try listedCharge(of: key, change), IndexEntry.name(key.bytes), key.slot)
    }
  }

  private func listingEntry(_ key: [UInt8], _ change: borrowing OrderedMap.WriteTransaction) throws(SystemError)
    -> ListedValue?
  {
    let name = IndexEntry.name(key)
    return try Self.listingEntry(change.value(of: name, in: listing), name)
  }

  private func listedCharge(of key: Key, _ change: borrowing OrderedMap.WriteTransaction) throws(SystemError) -> Charge?
  {
    guard let entry = try listingEntry(key.bytes, change) else { return nil }
    return try Self.charge(of: entry) { key throws(SystemError) in try listingEntry(key, change) }
  }

  /// Returns the charge of an entry of `entriesChargeable`.
  func charge(of entry: ListedValue) throws(SystemError) -> Charge? {
    try Self.charge(of: entry) { key throws(SystemError) in
      try map.withReadTransaction { look throws(SystemError) in try listingEntry(key, look) }
    }
  }

  /// Returns the charge of a listing entry. The current version may also be stored under its old-version key, before it
  /// is replaced or after it has become current again. That second name of the same bytes is not charged.
  private static func charge(of entry: ListedValue, lookUp: ([UInt8]) throws(SystemError) -> ListedValue?)
    throws(SystemError) -> Charge?
  {
    guard let (key, number) = (try? Key(entry.key))?.clientKeyAndVersion, let number else { return Charge(entry) }
    // The current version is listed under the key if it is a value, and under the stem if it is a delete marker.
    for current in [key.bytes, key.oldVersionsStem] where try lookUp(current)?.versionRecord?.number == number {
      return nil
    }
    return Charge(entry)
  }

  /// Records the charge of an upload's file. Call this after updating its listing entry. If the file could not be read,
  /// its previous charge is kept.
  func updateQuotaCharge(
    upload key: Key, to read: Result<Charge?, StoreError>, _ change: borrowing OrderedMap.WriteTransaction
  )
    throws(SystemError)
  {
    let name = IndexEntry.name(key.bytes)
    let old: Charge? = try Self.decode(change.value(of: name, in: charges), name)
    var new = old
    if case .success(let charge) = read { new = charge }
    // Only listed files may have a charge, because the sum of a new prefix finds the charges through the listing.
    if try change.value(of: name, in: listing) == nil { new = nil }
    guard new != old else { return }
    try put(new, name, in: charges, change)
    replace(old, by: new, name, key.slot)
  }

  func charge(ofUpload key: Key) throws(SystemError) -> Charge? {
    let name = IndexEntry.name(key.bytes)
    return try map.withReadTransaction { look throws(SystemError) in
      try Self.decode(look.value(of: name, in: charges), name)
    }
  }

  /// Returns up to `limit` listing entries after the name `start` that may count towards a prefix's quota.
  func entriesChargeable(to prefix: [UInt8], after start: [UInt8], limit: Int) throws(SystemError) -> [ListedValue] {
    let stems = Charge.storedPrefixes(of: prefix).map(IndexEntry.stem).sorted { $0.lexicographicallyPrecedes($1) }
    var (values, lastName, isDamaged) = ([ListedValue](), [UInt8](), false)
    try map.withReadTransaction { look throws(SystemError) in
      try look.forEach(in: listing, from: start) { name, bytes in
        guard lastName.lexicographicallyPrecedes(name), !name.lexicographicallyPrecedes(start),
          let value = try? Self.listingEntry(bytes, name)
        else {
          isDamaged = true
          return .stop
        }
        lastName = name
        guard stems.contains(where: { name.starts(with: $0) }) else {
          return stems.first { name.lexicographicallyPrecedes($0) }.map(OrderedMap.Step.seek) ?? .stop
        }
        if name != start { values.append(value) }
        return values.count < limit ? .next : .stop
      }
    }
    if isDamaged { throw IndexEntryChecksum.mismatchError }
    return values
  }

  private func replace(_ old: Charge?, by new: Charge?, _ name: [UInt8], _ slot: Slot) {
    sums.withLock { sums in
      for case (let charge?, let sign) in [(old, -1), (new, 1)] {
        for prefix in sums.keys.filter({ charge.key.starts(with: $0) }) where sums[prefix]?.includes(name) == true {
          sums[prefix]?.add(sign * charge.bytes, at: slot)
        }
      }
    }
  }
}

extension Charge: IndexRecord {
  func write(to writer: inout ByteWriter) {
    writer.write(key)
    writer.write(Int64(bytes))
  }

  init(named _: [UInt8], reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    self.init(key: try reader.bytes(max: Key.bytesMax), bytes: Int(try reader.signed64()))
  }
}
