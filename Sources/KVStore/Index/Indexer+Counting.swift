import KVCore
import KVLinux

/// How many values there are, and of how many bytes.
extension Indexer {
  private static let countAttemptsMax = 100

  /// The length of the value under a name, and how much shorter its file is; nil if there is none. To tell a packed file takes a
  /// look into it, which stores without any are spared.
  func size(of name: String, in directory: borrowing Directory, shard: Int) throws(SystemError) -> (
    valueBytes: Int, savedBytes: Int
  )? {
    guard let status = try directory.status(of: name), try !directory.isDeletion(name, status) else { return nil }
    do throws(SystemError) {
      if features.mayHavePacked, let file = try directory.openFile(name) {
        let attribute = try ValueAttribute.read(file)
        if let label = try PackedLabel.read(file, file.status(), attribute) {
          return (label.valueBytes, label.valueBytes - label.fileBytes)
        }
        // Its label may have rotted since it was counted.
        if let attribute, attribute.valueBytes != status.byteCount { usage.noteGuess(shard: shard) }
      }
    } catch {
      // A file that cannot be read is still counted, and can be replaced.
      if error.isDiskFault { usage.noteGuess(shard: shard) }
    }
    return (status.byteCount, 0)
  }

  /// Counts the values of a shard again: by the index, or else by the files.
  package func count(shard number: Int) throws(SystemError) {
    features.mayHavePacked = try DataDirectory.allowsPacked(dataDirectory.root)
    // One that changes all the time is counted again and again, but not for ever.
    for _ in 0..<Self.countAttemptsMax {
      let changeStamp = usage.changeStamp(shard: number)
      let count = if let count = indexedCount(of: number) { count } else { try countFiles(shard: number) }
      if usage.record(shard: number, count, since: changeStamp) { return }
    }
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
        } catch {
          // A bad inode is reported as such, and must not keep its disk from being emptied.
          files.readFailures.note(.failed(error), of: key)
          guard files.readFailures.isBad(key) else { throw error }
        }
      case .stray: continue
      case .unreadable(let path, let error): throw error.naming(path)
      }
    }
    return count
  }
}
