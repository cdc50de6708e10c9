import KVCore
import KVHTTP
import KVLinux

/// What the files say, for an index that is made anew.
extension Store {
  private static let readingsMax = 1024

  /// Makes the index anew from the files. One that cannot be read does not keep the others from being listed.
  package func buildIndex() async throws(SystemError) {
    var unreadableShards = 0
    try await index.build { shard, unreadable, take throws(SystemError) in
      let walk: Walk
      do throws(SystemError) { walk = try Walk(values: dataDirectory.values, shard: ValuePath.shards[shard]) } catch {
        unreadableShards += 1
        // If the directory is missing, or none can be read, the disk itself is missing.
        guard !error.isAbsent, unreadableShards < ValuePath.shards.count else { throw error }
        return unreadable.add(["values", ValuePath.shards[shard]], error, hidesKeys: true)
      }
      try read(shard, walk, &unreadable, take)
    }
  }

  private func read(
    _ shard: Int, _ start: Walk, _ unreadable: inout UnreadableFiles,
    _ take: ([ValueIndex.Reading]) throws(SystemError) -> Void
  ) throws(SystemError) {
    var walk = start
    var readings: [ValueIndex.Reading] = []
    while let entry = walk.next() {
      switch entry {
      // A file that was moved to another directory by hand is no value.
      case .value(let key, let place, let name) where key.slot.group == shard:
        if let value = reading(key, place, name, &unreadable) { readings.append((key, value)) }
      case .value, .stray: continue
      case .unreadable(let path, let error): unreadable.add(path, error, hidesKeys: true)
      }
      if readings.count >= Self.readingsMax {
        try take(readings)
        readings = []
      }
    }
    try take(readings)
  }

  /// What a file says of its key; nil if there is no value. One that is damaged or cannot be read is listed too, by what
  /// little can be said of it.
  private func reading(
    _ key: Key, _ place: Walk.Place, _ name: String, _ unreadable: inout UnreadableFiles
  ) -> ListedValue? {
    do throws(SystemError) {
      guard let file = try place.directory.openFile(name) else { return nil }
      let status = try file.status()
      guard status.isRegular else { return nil }
      do throws(StoreError) {
        guard let value = try StoredValue.read(file, status) else { return nil }
        return ListedValue(key: key.bytes, value.head)
      } catch {
        if case .failed(let error) = error { throw error }
        let modifiedAt = HTTPDate(nanosecondsSince1970: status.modifiedAtNanoseconds)
        return ListedValue(damaged: key.bytes, byteCount: status.byteCount, modifiedAt: modifiedAt)
      }
    } catch {
      unreadable.add(place.path + [name], error, hidesKeys: false)
      guard let status = (try? place.directory.status(of: name)) ?? nil, status.isRegular else { return nil }
      return ListedValue(key, status)
    }
  }
}

extension ListedValue {
  /// What a listing tells of a file of which nothing but its name and size is known.
  fileprivate init(_ key: Key, _ status: File.Status) {
    self.init(
      key: key.bytes, byteCount: status.byteCount, checksum: nil,
      modifiedAt: HTTPDate(nanosecondsSince1970: status.modifiedAtNanoseconds))
  }
}
