import KVCore
import KVLinux
import Synchronization

/// Makes files and directories durable.
///
/// A sync can take arbitrarily long, and read-only requests must not wait behind it. Only a few syncs at a time
/// therefore run on the calling thread, which saves a thread switch. All others run on dedicated threads, as does any
/// sync that would block an executor's only thread.
///
/// After a failed sync, the kernel has dropped the dirty pages and a second sync would report success (see fsync(2)).
/// The store must then accept no more changes, so the error is kept.
package final class Syncs: Sendable {
  private let durability: Durability
  /// Whether changes are made durable before they are acknowledged.
  private let isEnabledNow: Atomic<Bool>
  /// The dedicated sync threads; nil if every sync runs on the calling thread.
  private let threads: IOExecutor?
  /// Whether a sync also makes all earlier changes of the file system durable, as `Directory.syncsInOrder` reports.
  private let isOrdered: Bool
  private let failure = Mutex<SystemError?>(nil)
  private let count = Atomic<Int>(0)
  private let usualNanoseconds = Atomic<Int64>(0)
  private let inPlaceCount = Atomic<Int>(0)

  /// The maximum number of syncs that may run on their callers' threads at the same time.
  private static let inPlaceMax = 2

  package init(_ durability: Durability, isOrdered: Bool, threads: IOExecutor?) {
    self.durability = durability
    isEnabledNow = Atomic(durability == .full)
    self.isOrdered = isOrdered
    self.threads = threads
  }

  /// The error of the first failed sync, after which nothing can be made durable; nil if no sync has failed.
  package var failedReason: String? { failure.withLock { $0.map { "\($0)" } } }

  /// Throws `readOnly` if a sync has failed.
  func checkWritable() throws(StoreError) {
    if let reason = failedReason { throw .readOnly(reason: reason) }
  }

  /// The number of completed syncs. As long as it grows, the disk is making progress.
  package var finishedCount: Int { count.load(ordering: .relaxed) }

  /// The moving average of the duration of recent syncs, including their wait for a thread.
  package var usualMicroseconds: Int { Int(usualNanoseconds.load(ordering: .relaxed) / 1000) }

  /// Whether changes are made durable before they are acknowledged.
  var isEnabled: Bool { isEnabledNow.load(ordering: .acquiring) }

  /// Sets whether other hosts rely on this disk's votes. Votes must survive a power cut, so changes are then made
  /// durable even with `Durability=relaxed`. Returns true if the caller must still sync the earlier changes.
  func set(isVoting: Bool) -> Bool {
    guard durability == .relaxed else { return false }
    return !isEnabledNow.exchange(isVoting, ordering: .acquiringAndReleasing) && isVoting
  }

  /// Makes a file's content and attributes durable, if `isEnabled` is set.
  nonisolated(nonsending) func sync(_ file: borrowing File) async throws(SystemError) {
    try await wait { () throws(SystemError) in try syncNow(file) }
  }

  /// Ensures that a file's content and attributes are durable no later than the name that it gets next, if `isEnabled`
  /// is set. If syncs are ordered, it suffices to write the data out, because the directory's sync covers the rest.
  nonisolated(nonsending) func syncBeforeRename(_ file: borrowing File) async throws(SystemError) {
    guard isOrdered else { return try await sync(file) }
    try await wait { () throws(SystemError) in
      do throws(SystemError) { try file.writeOut() } catch { throw recordFailure(error) }
    }
  }

  /// Makes a directory's entries durable, if `isEnabled` is set.
  nonisolated(nonsending) func sync(_ directory: borrowing Directory) async throws(SystemError) {
    try await wait { () throws(SystemError) in
      do throws(SystemError) { try directory.sync() } catch { throw recordFailure(error) }
      count.add(1, ordering: .relaxed)
    }
  }

  /// Makes a file durable on the calling thread, regardless of `isEnabled`.
  func syncNow(_ file: borrowing File) throws(SystemError) {
    do throws(SystemError) { try file.sync() } catch { throw recordFailure(error) }
    count.add(1, ordering: .relaxed)
  }

  /// Syncs the whole file system of a directory on the calling thread, regardless of `isEnabled`.
  func syncFileSystem(of directory: borrowing Directory) throws(StoreError) {
    do throws(SystemError) { try directory.syncFileSystem() } catch { throw StoreError(writing: recordFailure(error)) }
  }

  /// Runs a blocking sync on a thread where it does not delay other requests. Does nothing unless `isEnabled` is set.
  private func wait(for call: () throws(SystemError) -> Void) async throws(SystemError) {
    guard isEnabled else { return }
    let began = Instant.now
    defer { noteDuration(since: began) }
    guard let threads = acquireInlineSlot() else {
      defer { releaseInlineSlot() }
      return try call()
    }
    try await withTaskExecutorPreference(threads) { () async throws(SystemError) in try call() }
  }

  /// Adds the duration of a sync to the moving average. One of two concurrent samples may be lost, which is acceptable
  /// for an average.
  func noteDuration(since began: Instant) {
    let (usual, taken) = (usualNanoseconds.load(ordering: .relaxed), Instant.now.nanoseconds - began.nanoseconds)
    usualNanoseconds.store(usual == 0 ? taken : usual + (taken - usual) / 8, ordering: .relaxed)
  }

  /// Returns the executor on which a sync must run, or nil if it may run on the calling thread. After nil, the caller
  /// must call `releaseInlineSlot`.
  private func acquireInlineSlot() -> IOExecutor? {
    if let threads, IOExecutor.current.isSingleThreaded { return threads }
    let isFirst = inPlaceCount.add(1, ordering: .relaxed).newValue <= Self.inPlaceMax
    guard let threads, !isFirst else { return nil }
    releaseInlineSlot()
    return threads
  }

  private func releaseInlineSlot() { inPlaceCount.subtract(1, ordering: .relaxed) }

  /// Records a failed sync, which makes the store read-only, and returns the error.
  func recordFailure(_ error: SystemError) -> SystemError {
    failure.withLock { $0 = $0 ?? error }
    return error
  }
}
