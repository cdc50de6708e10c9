import KVCluster
import KVCore
import KVLinux
import Synchronization

/// A saved copy of a group's listing entries, which speeds up the rebuild of the index after a power cut.
///
/// On ext4, a value's fields are stored in a separate block, which costs a seek, while its ballot is stored in the
/// inode. A file that still has the saved ballot also has the saved fields. A copy of any age is therefore safe to use.
/// The copy needs no sync, because torn entries are ignored.
struct SavedListing {
  static let directoryName = "saved"
  fileprivate static let header = Array("kvnode saved 1\n".utf8)
  /// Enough for a hundred million keys on the disk.
  private static let bytesMax = 64 << 20
  private static let entryBytesMax = 16 << 10

  private var entries: [Key: (ballot: Ballot, bytes: [UInt8])] = [:]

  /// Creates an empty listing.
  init() {}

  /// Reads a group's saved listing, up to the first damaged entry.
  init(group: Int, in place: IndexLocation) {
    guard let directory = try? place.directory.directory(Self.directoryName),
      let bytes = try? directory.contents(of: ValuePath.shards[group], bytesMax: Self.bytesMax),
      bytes.starts(with: Self.header)
    else { return }
    var reader = ByteReader(Array(bytes.dropFirst(Self.header.count)))
    while let sealed = try? reader.bytes(max: Self.entryBytesMax),
      let entry = try? IndexEntryChecksum.verifiedContent(sealed, name: [])
    {
      var fields = ByteReader(entry)
      guard let key = try? Key(fields.bytes(max: Key.bytesMax)), let ballot = try? fields.ballot(),
        let listed = try? fields.bytes(max: Self.entryBytesMax)
      else { return }
      entries[key] = (ballot, listed)
    }
  }

  /// Returns the saved listing entry of a key, or nil if none was saved for this state of its file.
  func listingEntry(_ state: KeyState) -> ListedValue? {
    guard let entry = entries[state.key], entry.ballot == state.ballot, state.hasBytes else { return nil }
    return IndexEntry.decode(IndexEntry.name(state.key.bytes), entry.bytes)
  }

  fileprivate static func write(_ listed: ListedValue, at ballot: Ballot, to writer: inout ByteWriter) {
    var fields = ByteWriter()
    fields.write(listed.key)
    fields.write(ballot)
    fields.write(IndexEntry.encode(listed))
    writer.write(IndexEntryChecksum.appendingChecksum(fields.bytes, name: []))
  }
}

extension Indexer {
  /// A group is saved again once at least this many of its keys, and at least an eighth of them, have changed.
  private static let unsavedCountMin = 64
  /// The minimum age of a saved version. The fields of a younger version may still be changing, or may not be durable.
  private static let savedAgeMicrosecondsMin: UInt64 = 60_000_000

  /// Returns whether enough keys of a group have changed that its listing is worth saving.
  package func isDueForSaving(_ group: Int) -> Bool {
    let unsavedCount = index.state.withLock { $0.groups[group].unsavedCount }
    guard unsavedCount >= Self.unsavedCountMin, let count = indexedCount(of: group) else { return false }
    if count.values < Self.unsavedCountMin { index.state.withLock { $0.groups[group].unsavedCount = 0 } }
    return count.values >= Self.unsavedCountMin && unsavedCount >= count.values / 8
  }

  /// Saves a group's listing from the index, if there is free space. Errors are ignored, because they only make a
  /// rebuild slower.
  package func saveListing(of group: Int, atMicroseconds now: UInt64 = Instant.wallMicroseconds) async {
    guard let place = index.place, (try? reserve.checkSpace(for: 0)) != nil else { return }
    index.state.withLock { $0.groups[group].unsavedCount = 0 }
    do throws(SystemError) {
      let directory = try place.directory.makeAndOpen(SavedListing.directoryName)
      _ = try directory.removeFile(ValuePath.shards[group])
      let file = try directory.createFile(ValuePath.shards[group])
      var (bytes, offset) = (SavedListing.header, 0)
      for slot in Slot.all(inGroup: group) where !Task.isCancelled {
        bytes += savedEntries(of: slot, atMicroseconds: now)
        try bytes.withBytes { bytes throws(SystemError) in try file.write(bytes, at: offset) }
        (bytes, offset) = ([], offset + bytes.count)
        if IOExecutor.isTimeSliceOver { await IOExecutor.pause() }
      }
    } catch {
      return
    }
  }

  private func savedEntries(of slot: Slot, atMicroseconds now: UInt64) -> [UInt8] {
    var (writer, youngCount) = (ByteWriter(), 0)
    _ = index.use { map throws(SystemError) in
      let keys = try map.states(in: map.keys, prefix: slot.indexName).map(\.key)
      try map.map.withReadTransaction { look throws(SystemError) in
        for key in keys {
          let indexed = try map.indexedKey(key, look)
          // A file without a checksum was added by hand, and its ballot does not distinguish its versions.
          guard let state = indexed.record?.state, let listed = indexed.listingEntry, listed.checksum != nil else {
            continue
          }
          if state.ballot.counter < now - min(now, Self.savedAgeMicrosecondsMin) {
            SavedListing.write(listed, at: state.ballot, to: &writer)
          } else {
            youngCount += 1
          }
        }
      }
    }
    index.state.withLock { $0.groups[slot.group].unsavedCount += youngCount }
    return writer.bytes
  }
}
