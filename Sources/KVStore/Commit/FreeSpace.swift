import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Whether a value fits on the disk, and what gives way to it.
package final class FreeSpace: Sendable {
  let reserve: Reserve
  private let cacheFiles: CacheFiles
  private let syncs: Syncs
  /// Closes large files that have lost their names; nil if the thread that calls may as well wait.
  private let closer: FileCloser?
  private let threads: StoreThreads?

  init(_ reserve: Reserve, _ cacheFiles: CacheFiles, _ syncs: Syncs, closer: FileCloser?, threads: StoreThreads?) {
    (self.reserve, self.cacheFiles, self.syncs) = (reserve, cacheFiles, syncs)
    (self.closer, self.threads) = (closer, threads)
  }

  /// Fails if the disk takes no value of so many bytes, nor will once what was replaced before is gone from it.
  package func checkRoom(for byteCount: Int, of key: Key? = nil) async throws(StoreError) {
    try syncs.checkWritable()
    if key?.mayUseReserve == true || (try? reserve.checkSpace(for: byteCount)) != nil { return }
    try await threads.perform { () throws(StoreError) in try awaitSpace(for: byteCount) }
  }

  /// Why a value of so many bytes does not fit; nil if it does, or the disk has another fault.
  package func lackOfRoom(for byteCount: Int) async -> String? {
    do throws(StoreError) { try await checkRoom(for: byteCount) } catch {
      if case .full = error { return error.reason }
    }
    return nil
  }

  /// How many bytes of values fit above the reserve; nil if not even an empty one does, or the disk does not say.
  package func roomBytes() async -> Int? {
    await threads.perform { (try? reserve.space()).map(reserve.room(in:)).flatMap { $0 > 0 ? $0 : nil } }
  }

  /// The same once what was replaced before takes none any more, and the cache has given way. On the disk threads.
  func awaitSpace(for byteCount: Int) throws(StoreError) {
    do throws(StoreError) { return try reserve.checkSpace(for: byteCount) } catch {
      guard case .full = error else { throw error }
    }
    closer?.finish()
    try makeSpace(for: byteCount)
  }

  /// Removes cached values until so many bytes fit. A value that would not fit without any costs none.
  func makeSpace(for byteCount: Int) throws(StoreError) {
    while true {
      do throws(StoreError) { return try reserve.checkSpace(for: byteCount) } catch {
        cacheFiles.load()
        // Under the lock no file is counted out whose space is not yet free.
        let couldFit = cacheFiles.cache.changing.withLock { _ in
          (try? reserve.checkSpace(for: byteCount - cacheFiles.cache.counts.bytes)) != nil
        }
        guard couldFit || byteCount == 0 || (try? reserve.space()).map(reserve.lacksInodes) == true, cacheFiles.shrink()
        else {
          return try reserve.checkSpace(for: byteCount)
        }
      }
    }
  }

  /// Frees the space of a large file that has lost its name, without a client having to wait for that.
  func free(_ file: Handoff<File>) {
    if let closer { closer.close(file) } else { _ = file.take() }
  }

  /// Runs a call that needs blocks or an inode. If the disk is full, it is repeated once replaced values and the cache are gone.
  func freeingSpace<Result: ~Copyable>(_ call: () throws(SystemError) -> Result) throws(StoreError) -> Result {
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
  /// A full cluster must be able to revoke a key, and to free room by a rule. Their record is one value of 1 MiB at most.
  /// A follower must be able to report that the cluster is full.
  var mayUseReserve: Bool { self == SettingsVersion.key || bytes.starts(with: FollowerReport.keyPrefix) }
}
