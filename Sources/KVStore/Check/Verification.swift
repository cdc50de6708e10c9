import KVCore
import KVLinux

/// What a node does about a value of which a reader has received wrong bytes, without waiting for the next check.
extension Store {
  /// Reads a version of a key's value from the disk, and moves it to `quarantine/` if it is damaged.
  package func verify(_ version: VersionID, of key: Key) async throws(StoreError) {
    try await perform { () async throws(StoreError) in
      guard let place = try openPlace(of: key), let value = try value(in: place),
        let attribute = value.attribute, attribute.upload == version, try await !value.isIntact(attribute)
      else { return }
      var isMoved = false
      try StoreError.writing { () throws(SystemError) in
        // A check that is at work has claimed the directory. The lock of the value's directory keeps both from moving one file.
        let quarantine = Quarantine(directory: try dataDirectory.root.existing(StoreName.quarantine))
        guard try quarantine.take(place.path.fileName, of: key, in: place.directory, value.file) != nil else { return }
        isMoved = true
        noteMark(of: key)
        try quarantine.directory.sync()
        try place.directory.sync()
      }
      // The file may have a second name. This one leads to a mark by now, which ends the recursion.
      if isMoved, let twin = attribute.versionRecord.flatMap(key.twin) { try? await verify(version, of: twin) }
    }
  }
}

extension StoredValue {
  fileprivate func isIntact(_ attribute: ValueAttribute) async throws(StoreError) -> Bool {
    // The fault may be in the page cache alone.
    file.dropCached()
    do throws(StoreError) { return try await PlainReader(label).checksum(of: file) == attribute.checksum } catch {
      guard case .damaged = error else { throw error }
      return false
    }
  }
}
