import KVCore
import KVLinux

/// Counting the values of a store and their bytes.
extension Indexer {
  private static let countAttemptsMax = 100

  /// Returns the length of the value in a file and the bytes that compression saves, or nil if there is no value.
  /// Recognizing a compressed file requires opening it, which is skipped if the store cannot have any.
  func size(of name: String, in directory: borrowing Directory, shard: Int) throws(SystemError) -> (
    valueBytes: Int, savedBytes: Int
  )? {
    guard let status = try directory.status(of: name), try !directory.isDeletion(name, status) else { return nil }
    do throws(SystemError) {
      if features.mayHaveCompressedFiles, let file = try directory.openFile(name) {
        let attribute = try ValueAttribute.read(file)
        if let label = try CompressedFileHeader.read(file, file.status(), attribute) {
          return (label.valueBytes, label.valueBytes - label.fileBytes)
        }
        // The file may be a compressed one whose label was damaged after it was counted.
        if let attribute, attribute.valueBytes != status.byteCount { usage.markInexact(shard: shard) }
      }
    } catch {
      // An unreadable file is still counted, and can still be replaced.
      if error.isDiskFault { usage.markInexact(shard: shard) }
    }
    return (status.byteCount, 0)
  }

  /// Recounts the values of a shard from the index, or from the files if the index cannot answer.
  package func count(shard number: Int) throws(SystemError) {
    features.mayHaveCompressedFiles = try StoreFormat(in: dataDirectory.root).files >= .compressed
    // A shard that changes during the count is counted again, up to a limit.
    for _ in 0..<Self.countAttemptsMax {
      let changeStamp = usage.changeStamp(shard: number)
      let count = if let count = countIndex(shard: number) { count } else { try countFiles(shard: number) }
      if usage.record(shard: number, count, since: changeStamp) { return }
    }
  }

  private func countIndex(shard number: Int) -> StoreUsage.Count? {
    guard var count = indexedCount(of: number), let records = indexedInternalRecordCount(of: number) else { return nil }
    count.internalRecords = records
    return count
  }

  private func countFiles(shard number: Int) throws(SystemError) -> StoreUsage.Count {
    var count = StoreUsage.Count()
    var walk = try Walk(values: dataDirectory.values, shard: ValuePath.shards[number])
    while let entry = walk.next() {
      switch entry {
      case .value(let key, let place, let name):
        do throws(SystemError) {
          guard let size = try size(of: name, in: place.directory, shard: number) else { continue }
          count.add(StoreUsage.Count(of: key, bytes: size.valueBytes, savedBytes: size.savedBytes))
          if key.isInternalRecord { count.internalRecords += 1 }
        } catch {
          // A bad inode is reported through `readFailures`, and must not prevent its disk from being emptied.
          files.readFailures.note(.failed(error), of: key)
          guard files.readFailures.isPersistentlyUnreadable(key) else { throw error }
        }
      case .stray: continue
      case .unreadable(let path, let error): throw error.addingPath(path)
      }
    }
    return count
  }
}
