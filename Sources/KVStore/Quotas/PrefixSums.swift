import KVCluster
import KVCore
import KVLinux

/// One disk's usage of each prefix that has a quota. Each sum is computed once from the index, and is then updated with
/// every change of the index.
package struct PrefixSums: Sendable {
  /// The maximum number of entries that are added while holding `ValueIndex.writeLock`, which blocks other index
  /// updates.
  private static let batchEntriesMax = 64

  private let indexer: Indexer

  package init(_ indexer: Indexer) { self.indexer = indexer }

  private var index: ValueIndex { indexer.index }

  /// Maintains sums for exactly these prefixes from now on. The sum of a new prefix must be computed with
  /// `sumNextBatch`.
  package func setTrackedPrefixes(_ prefixes: [[UInt8]]) {
    guard index.use({ $0.sums.withLock { Set($0.keys) } != Set(prefixes) }) == true else { return }
    index.writeLock.withLock { _ in
      index.change { map throws(SystemError) in
        // The charges of uploads were not maintained while there were no sums, so discard them.
        if !map.hasSums {
          try map.map.withWriteTransaction { change throws(SystemError) in try change.empty(map.charges) }
        }
        map.sums.withLock { sums in
          sums = Dictionary(prefixes.map { ($0, sums[$0] ?? PrefixSum()) }) { first, _ in first }
        }
      }
    }
  }

  /// Adds the next batch of entries to a new prefix's sum. Returns false once no entries are left.
  package func sumNextBatch(_ prefix: [UInt8]) -> Bool {
    index.writeLock.withLock { _ in
      index.use { map throws(SystemError) in
        guard let start = map.sums.withLock({ $0[prefix]?.filledUpTo }) else { return false }
        let entries = try map.entriesChargeable(to: prefix, after: start, limit: Self.batchEntriesMax)
        for entry in entries {
          guard let key = try? Key(entry.key),
            let charge = try key.explicitSlot == nil ? map.charge(of: entry) : charge(ofUpload: key, in: map),
            charge.key.starts(with: prefix)
          else { continue }
          map.sums.withLock { $0[prefix]?.add(charge.bytes, at: key.slot) }
        }
        map.sums.withLock { $0[prefix]?.filledUpTo = entries.last.map { IndexEntry.name($0.key) } }
        return !entries.isEmpty
      } ?? false
    }
  }

  /// Returns each prefix's sums, including all changes so far, with nil for a prefix whose sum may be incomplete.
  package func sums(of prefixes: [[UInt8]], in slots: CountedSlots) async -> [OwnerSums?] {
    await indexer.files.perform {
      indexer.update()
      return index.writeLock.withLock { _ in
        let isWhole = !index.needsBuilding && !index.unreadable.hidesKeys
        let map = isWhole ? index.state.withLock { $0.map } : nil
        return prefixes.map { prefix in map?.sums.withLock { $0[prefix]?.sums(of: slots) } }
      }
    }
  }

  private func charge(ofUpload key: Key, in map: IndexMap) throws(SystemError) -> Charge? {
    if let known = try map.charge(ofUpload: key) { return known }
    let read = indexer.files.charge(ofUpload: key)
    index.change { map throws(SystemError) in
      try map.map.withWriteTransaction { change throws(SystemError) in
        try map.updateQuotaCharge(upload: key, to: read, change)
      }
    }
    return try map.charge(ofUpload: key)
  }
}

extension ValueFiles {
  /// Reads the charge of a multipart upload's part or of a resumable upload's record. The index cannot provide it,
  /// because only the file names the client's key.
  func charge(ofUpload key: Key) -> Result<Charge?, StoreError> {
    Result { () throws(StoreError) in
      guard let place = try openPlace(of: key) else { return nil }
      let opened = try StoreError.reading { () throws(SystemError) in try place.directory.openFile(place.path.fileName)
      }
      guard let file = opened else { return nil }
      let status = try StoreError.reading { () throws(SystemError) in try file.status() }
      guard let value = try StoredValue.read(file, status, of: key) else { return nil }
      let head = value.head
      guard UploadRecord.isStored(under: key) else { return Charge(part: head) }
      // A leased upload is not charged here, because the host that receives it has claimed its whole size.
      guard head.fields.contentType != UploadRecord.leaseType, head.byteCount <= UploadRecord.encodedBytesMax else {
        return nil
      }
      let bytes = try DecompressingReader(value.compressionLabel).bytes(value.file, 0..<head.byteCount)
      return (try? UploadRecord(parsing: bytes)).flatMap(Charge.init)
    }
  }
}
