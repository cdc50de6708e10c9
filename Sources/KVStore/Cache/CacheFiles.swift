import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Manages the files in `cache/`, whose table is `ValueCache`. The files are never synced, so those left by an earlier
/// process are verified before use. Unless noted otherwise, the synchronous methods must be called on the disk threads.
package final class CacheFiles: Sendable {
  private let dataDirectory: DataDirectory
  let cache: ValueCache
  private let reserve: Reserve
  private let threads: StoreThreads?

  init(_ dataDirectory: DataDirectory, _ cache: ValueCache, _ reserve: Reserve, threads: StoreThreads?) {
    (self.dataDirectory, self.cache, self.reserve) = (dataDirectory, cache, reserve)
    self.threads = threads
  }

  /// Returns how many bytes the cache may use now: the configured size, reduced as far as `MinFree=` requires. May be
  /// called on any thread.
  package func capacity(_ size: DiskAmount) -> Int {
    guard let space = try? reserve.space() else { return 0 }
    return min(size.bytes(filesystemBytes: space.totalBytes), reserve.availableBytes(in: space))
  }

  /// Adds the files left by an earlier process to the cache, and removes incomplete ones. Only the first call has an
  /// effect.
  package func load() {
    if cache.isLoaded { return }
    cache.fileChangeLock.withLock { _ in
      if cache.isLoaded { return }
      // An unreadable cache counts as empty. The first attempt to fill it reports the error.
      guard let directory = try? dataDirectory.root.directory(StoreName.cache) else { return cache.load([]) }
      var found: [(value: CachedValue, writtenAtNanoseconds: Int64)] = []
      for name in (try? directory.names()) ?? [] {
        if let trailer = CacheTrailer.read(name, in: directory), let status = try? directory.status(of: name) {
          found.append((CachedValue(trailer.key, trailer.registerValue, name: name), status.modifiedAtNanoseconds))
        } else {
          removeFile(name)
        }
      }
      cache.load(found.sorted { $0.writtenAtNanoseconds < $1.writtenAtNanoseconds }.map(\.value))
    }
  }

  /// Removes the files of outdated values, and evicts other values until the cache fits in `size`. Reads in progress
  /// are not affected.
  package func trim(to size: DiskAmount) {
    cache.fileChangeLock.withLock { _ in
      for name in cache.unremovedFileNames.withLock({ exchange(&$0, with: []) }) { removeFile(name) }
      trim(toBytes: capacity(size))
    }
  }

  private func trim(toBytes bytesMax: Int) {
    while let value = cache.evict(toBytes: bytesMax, sparingFills: true) { removeFile(value.name) }
  }

  /// Removes a cache file. If that fails, the next `trim(to:)` retries it.
  private func removeFile(_ name: String) {
    do throws(SystemError) { _ = try dataDirectory.root.directory(StoreName.cache)?.removeFile(name) } catch {
      cache.unremovedFileNames.withLock { if $0.count < ValueCache.countMax { $0.append(name) } }
    }
  }

  /// Evicts one cached value and frees its space immediately, for a value that is about to be stored. Returns false if
  /// nothing is left to evict. Readers of the evicted value continue their read from an owner.
  func shrink() -> Bool {
    load()
    return cache.fileChangeLock.withLock { _ in
      guard let value = cache.evict(toBytes: 0, sparingFills: false) else { return false }
      // Close the output first: a write after the truncation would leave a hole that readers would see as zeros.
      value.output.withLock { $0 = nil }
      try? dataDirectory.root.directory(StoreName.cache)?.emptyFile(value.name)
      removeFile(value.name)
      return true
    }
  }

  /// Evicts other values as needed and creates the file for `value`. Returns false if there is not enough space, or if
  /// the value is already outdated.
  package func createFile(of value: CachedValue, within size: DiskAmount) throws(SystemError) -> Bool {
    try cache.fileChangeLock.withLock { _ throws(SystemError) in
      let othersBytesMax = capacity(size) - value.registerValue.valueBytes
      guard othersBytesMax >= cache.fillingBytes else { return false }
      trim(toBytes: othersBytesMax)
      // A removed file still occupies disk space while it is being read, so check the actual free space too.
      guard cache.counts.bytes <= othersBytesMax, (try? reserve.checkSpace(for: value.registerValue.valueBytes)) != nil,
        cache.addFile(of: value)
      else { return false }
      try value.output.withLock { file throws(SystemError) in
        file = try dataDirectory.root.makeAndOpen(StoreName.cache).createFile(value.name)
        _ = try file?.preallocate(byteCount: value.registerValue.valueBytes)
      }
      return true
    }
  }

  /// Closes a file that was being written, after appending the trailer if the value is complete. A file without a
  /// trailer is usable by this process, but is removed at the next start.
  package func closeFile(of value: CachedValue, isWhole: Bool) {
    if isWhole, let fields = value.progress.head?.fields {
      let trailer = CacheTrailer(key: value.key, registerValue: value.registerValue, fields: fields).encoded
      try? trailer.withBytes { try value.write($0, at: value.registerValue.valueBytes) }
    }
    value.output.withLock { $0 = nil }
  }

  /// Opens a cached value's file for a reader. Returns nil if the file is gone or cannot be opened.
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

  /// Reads a cached value's file, compares it with its checksum, and returns the resulting phase. If the file is
  /// intact, readers receive the value's head.
  package func verify(_ value: CachedValue) async -> CachedValue.Phase {
    await threads.perform {
      guard let directory = try? dataDirectory.root.directory(StoreName.cache),
        let trailer = CacheTrailer.read(value.name, in: directory), let file = cacheFile(of: value)
      else { return .abandoned }
      file.expectSequentialReading()
      let found = try? await DecompressingReader(nil).checksum(of: file, upTo: value.registerValue.valueBytes)
      guard found == value.registerValue.checksum else { return .damaged }
      value.begin(trailer.fields)
      return .complete
    }
  }
}
