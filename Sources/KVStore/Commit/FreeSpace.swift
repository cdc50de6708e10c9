import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Decides whether a value fits on the disk, and frees space for it by evicting cached values and closing replaced
/// files.
package final class FreeSpace: Sendable {
  let reserve: Reserve
  private let cacheFiles: CacheFiles
  private let syncs: Syncs
  /// Closes large unlinked files in the background; nil if they are closed on the calling thread.
  private let closer: FileCloser?
  private let threads: StoreThreads?

  init(_ reserve: Reserve, _ cacheFiles: CacheFiles, _ syncs: Syncs, closer: FileCloser?, threads: StoreThreads?) {
    (self.reserve, self.cacheFiles, self.syncs) = (reserve, cacheFiles, syncs)
    (self.closer, self.threads) = (closer, threads)
  }

  /// Throws if the store is read-only, or if a value of this size does not fit even after replaced files are freed and
  /// cached values are evicted.
  package func checkCapacity(for byteCount: Int, of key: Key? = nil) async throws(StoreError) {
    try syncs.checkWritable()
    if key?.mayUseReserve == true || (try? reserve.checkSpace(for: byteCount)) != nil { return }
    try await threads.perform { () throws(StoreError) in try awaitSpace(for: byteCount) }
  }

  /// Returns the reason why a value of this size does not fit. Returns nil if it fits, or if the check fails for
  /// another reason than free space.
  package func reasonForNoSpace(for byteCount: Int) async -> String? {
    do throws(StoreError) { try await checkCapacity(for: byteCount) } catch {
      if case .full = error { return error.reason }
    }
    return nil
  }

  /// Returns how many bytes of values fit above the reserve. Returns nil if there is no free space, or if the disk
  /// fails to report it.
  package func availableBytes() async -> Int? {
    await threads.perform { (try? reserve.space()).map(reserve.availableBytes(in:)).flatMap { $0 > 0 ? $0 : nil } }
  }

  /// Ensures that `byteCount` bytes fit, if necessary by waiting until replaced files are freed and by evicting cached
  /// values. Throws if they still do not fit. Must be called on the disk threads.
  func awaitSpace(for byteCount: Int) throws(StoreError) {
    do throws(StoreError) { return try reserve.checkSpace(for: byteCount) } catch {
      guard case .full = error else { throw error }
    }
    closer?.finish()
    try makeSpace(for: byteCount)
  }

  /// Evicts cached values until `byteCount` bytes fit. Evicts nothing for a value that would not fit even with an empty
  /// cache.
  func makeSpace(for byteCount: Int) throws(StoreError) {
    while true {
      do throws(StoreError) { return try reserve.checkSpace(for: byteCount) } catch {
        cacheFiles.load()
        // While the lock is held, the cache's byte count includes every file whose eviction is still incomplete.
        let couldFit = cacheFiles.cache.fileChangeLock.withLock { _ in
          (try? reserve.checkSpace(for: byteCount - cacheFiles.cache.counts.bytes)) != nil
        }
        guard couldFit || byteCount == 0 || (try? reserve.space()).map(reserve.lacksInodes) == true, cacheFiles.shrink()
        else {
          return try reserve.checkSpace(for: byteCount)
        }
      }
    }
  }

  /// Frees the space of a large unlinked file, in the background if possible, so that no client waits for it.
  func free(_ file: Handoff<File>) {
    if let closer { closer.close(file) } else { _ = file.take() }
  }

  /// Runs a call that needs blocks or an inode. If the disk is full, frees replaced files, empties the cache and
  /// retries once.
  func retryingIfDiskFull<Result: ~Copyable>(_ call: () throws(SystemError) -> Result) throws(StoreError) -> Result {
    try StoreError.writing { () throws(SystemError) in
      do throws(SystemError) { return try call() } catch {
        guard error.isDiskFull else { throw error }
        closer?.finish()
        while cacheFiles.shrink() {}
        return try call()
      }
    }
  }
}

extension Key {
  /// Whether this key may be written below `MinFree=`. A full cluster must still be able to revoke an access key and to
  /// add a rule that frees space; the settings are one value of at most 1 MiB. A follower must be able to report that
  /// the cluster is full.
  var mayUseReserve: Bool { self == SettingsVersion.key || bytes.starts(with: FollowerReport.keyPrefix) }
}
