import KVCluster
import KVCore
import KVLinux
import Synchronization

/// The files of the cache. None is synced: what an earlier process has left is verified before it is used. On the disk threads.
package final class CacheFiles: Sendable {
  private let dataDirectory: DataDirectory
  let cache: ValueCache
  private let reserve: Reserve
  private let threads: StoreThreads?

  init(_ dataDirectory: DataDirectory, _ cache: ValueCache, _ reserve: Reserve, threads: StoreThreads?) {
    (self.dataDirectory, self.cache, self.reserve) = (dataDirectory, cache, reserve)
    self.threads = threads
  }

  /// How many bytes the cache may take now: what is configured, as far as `MinFree=` allows. On any thread.
  package func capacity(_ size: DiskAmount) -> Int {
    guard let space = try? reserve.space() else { return 0 }
    return min(size.bytes(filesystemBytes: space.totalBytes), reserve.room(in: space))
  }

  /// Takes in what an earlier process has left, once, and removes what is incomplete.
  package func load() {
    if cache.isLoaded { return }
    cache.changing.withLock { _ in
      if cache.isLoaded { return }
      // A cache that cannot be read is an empty one; the first fill tells why.
      guard let directory = try? dataDirectory.root.directory(StoreName.cache) else { return cache.load([]) }
      var found: [(value: CachedValue, writtenAtNanoseconds: Int64)] = []
      for name in (try? directory.names()) ?? [] {
        if let trailer = CacheTrailer.read(name, in: directory), let status = try? directory.status(of: name) {
          found.append((CachedValue(trailer.key, trailer.descriptor, name: name), status.modifiedAtNanoseconds))
        } else {
          removeFile(name)
        }
      }
      cache.load(found.sorted { $0.writtenAtNanoseconds < $1.writtenAtNanoseconds }.map(\.value))
    }
  }

  /// Removes outdated files, and others until the cache has that size. Readers under way go on.
  package func trim(to size: DiskAmount) {
    cache.changing.withLock { _ in
      for name in cache.unremoved.withLock({ exchange(&$0, with: []) }) { removeFile(name) }
      trim(toBytes: capacity(size))
    }
  }

  private func trim(toBytes bytesMax: Int) {
    while let value = cache.evict(toBytes: bytesMax, sparingFills: true) { removeFile(value.name) }
  }

  /// What cannot be removed now is tried again when the cache is next trimmed to its size.
  private func removeFile(_ name: String) {
    do throws(SystemError) { _ = try dataDirectory.root.directory(StoreName.cache)?.removeFile(name) } catch {
      cache.unremoved.withLock { if $0.count < ValueCache.countMax { $0.append(name) } }
    }
  }

  /// Frees the space of one cached value at once, for a value that is to be stored; false if none is left. Its readers go on at an
  /// owner.
  func shrink() -> Bool {
    load()
    return cache.changing.withLock { _ in
      guard let value = cache.evict(toBytes: 0, sparingFills: false) else { return false }
      // A write after the file is emptied would leave zeros for readers to find.
      value.output.withLock { $0 = nil }
      try? dataDirectory.root.directory(StoreName.cache)?.emptyFile(value.name)
      removeFile(value.name)
      return true
    }
  }

  /// Makes room for a value, and its file. False if there is none, or the value is outdated.
  package func createFile(of value: CachedValue, within size: DiskAmount) throws(SystemError) -> Bool {
    try cache.changing.withLock { _ throws(SystemError) in
      let othersBytesMax = capacity(size) - value.descriptor.valueBytes
      guard othersBytesMax >= cache.fillingBytes else { return false }
      trim(toBytes: othersBytesMax)
      // Removed files keep their space while they are read.
      guard cache.counts.bytes <= othersBytesMax, (try? reserve.checkSpace(for: value.descriptor.valueBytes)) != nil,
        cache.addFile(of: value)
      else { return false }
      try value.output.withLock { file throws(SystemError) in
        file = try dataDirectory.root.makeAndOpen(StoreName.cache).createFile(value.name)
        _ = try file?.preallocate(byteCount: value.descriptor.valueBytes)
      }
      return true
    }
  }

  /// Closes a file that was being written. A whole one gets its trailer, without which it only does not outlast the process.
  package func closeFile(of value: CachedValue, isWhole: Bool) {
    if isWhole, let fields = value.progress.head?.fields {
      let trailer = CacheTrailer(key: value.key, descriptor: value.descriptor, fields: fields).encoded
      try? trailer.withBytes { try value.write($0, at: value.descriptor.valueBytes) }
    }
    value.output.withLock { $0 = nil }
  }

  /// A value's file for a reader; nil if it is gone or cannot be read.
  package func openFile(of value: CachedValue) async -> Handoff<File>? {
    await threads.perform {
      guard let file = cacheFile(of: value) else { return nil }
      return Handoff(file)
    }
  }

  private func cacheFile(of value: CachedValue) -> File? {
    guard let directory = try? dataDirectory.root.directory(StoreName.cache) else { return nil }
    return try? directory.openFile(value.name)
  }

  /// Reads a value's file and compares it with its checksum. Readers may begin if it is whole.
  package func verify(_ value: CachedValue) async -> CachedValue.Phase {
    await threads.perform {
      guard let directory = try? dataDirectory.root.directory(StoreName.cache),
        let trailer = CacheTrailer.read(value.name, in: directory), let file = cacheFile(of: value)
      else { return .abandoned }
      file.expectSequentialReading()
      let found = try? await PlainReader(nil).checksum(of: file, upTo: value.descriptor.valueBytes)
      guard found == value.descriptor.checksum else { return .damaged }
      value.begin(trailer.fields)
      return .complete
    }
  }
}
