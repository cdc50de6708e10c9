import KVCore
import KVLinux
import Synchronization

/// Makes files and directories durable. A sync may take as long as the disk likes, and a request that only reads must not wait
/// behind it: so only a few are done where they are asked for, which saves a change of threads, and all others on threads
/// of their own; also those that would hold up the one thread that others need.
///
/// After a sync has failed, what the kernel dropped is gone and a second one would report success (fsync(2)): so nothing
/// is to be changed any more, and the reason is kept.
package final class Syncs: Sendable {
  private let durability: Durability
  /// Whether changes are made durable before they are acknowledged.
  private let isWantedNow: Atomic<Bool>
  /// The threads; nil if the thread that calls may as well wait itself.
  private let threads: IOExecutor?
  /// Whether a sync takes all earlier changes along, as `Directory.syncsInOrder` tells.
  private let isOrdered: Bool
  private let failure = Mutex<SystemError?>(nil)
  private let count = Atomic<Int>(0)
  private let usualNanoseconds = Atomic<Int64>(0)
  private let inPlaceCount = Atomic<Int>(0)

  /// How many threads may be held up by syncs at once.
  private static let inPlaceMax = 2

  /// Syncs as durable as that, on those threads.
  package init(_ durability: Durability, isOrdered: Bool, threads: IOExecutor?) {
    self.durability = durability
    isWantedNow = Atomic(durability == .full)
    self.isOrdered = isOrdered
    self.threads = threads
  }

  /// Why nothing can be made durable any more, if that is so.
  package var failedReason: String? { failure.withLock { $0.map { "\($0)" } } }

  /// Fails if nothing can be made durable any more.
  func checkWritable() throws(StoreError) {
    if let reason = failedReason { throw .readOnly(reason: reason) }
  }

  /// How many syncs have come back: while it grows, the disk is at work.
  package var finishedCount: Int { count.load(ordering: .relaxed) }

  /// How long the last few syncs have taken, with their wait for a thread.
  package var usualMicroseconds: Int { Int(usualNanoseconds.load(ordering: .relaxed) / 1000) }

  /// Whether changes are made durable before they are acknowledged.
  var isWanted: Bool { isWantedNow.load(ordering: .acquiring) }

  /// Says whether other hosts rely on this disk's votes, which it must not forget in a power cut: then changes are made
  /// durable whatever the setting is. True if earlier ones have yet to be.
  func set(isVoting: Bool) -> Bool {
    guard durability == .relaxed else { return false }
    return !isWantedNow.exchange(isVoting, ordering: .acquiringAndReleasing) && isVoting
  }

  /// Makes a file's content and attributes durable, if that is wanted.
  nonisolated(nonsending) func sync(_ file: borrowing File) async throws(SystemError) {
    try await wait { () throws(SystemError) in try now(file) }
  }

  /// The same at the latest when the directory is durable in which the file gets its name next; never later than that name.
  nonisolated(nonsending) func settle(_ file: borrowing File) async throws(SystemError) {
    guard isOrdered else { return try await sync(file) }
    try await wait { () throws(SystemError) in
      do throws(SystemError) { try file.writeOut() } catch { throw failed(error) }
    }
  }

  /// Makes a directory's entries durable, if that is wanted.
  nonisolated(nonsending) func sync(_ directory: borrowing Directory) async throws(SystemError) {
    try await wait { () throws(SystemError) in
      do throws(SystemError) { try directory.sync() } catch { throw failed(error) }
      count.add(1, ordering: .relaxed)
    }
  }

  /// Makes a file durable on this thread, whatever is wanted.
  func now(_ file: borrowing File) throws(SystemError) {
    do throws(SystemError) { try file.sync() } catch { throw failed(error) }
    count.add(1, ordering: .relaxed)
  }

  /// Makes all changes of a directory's file system durable on this thread, whatever is wanted.
  func all(of directory: borrowing Directory) throws(StoreError) {
    do throws(SystemError) { try directory.syncFileSystem() } catch { throw StoreError(writing: failed(error)) }
  }

  /// Does what waits for the disk where that holds up nothing else.
  private func wait(for call: () throws(SystemError) -> Void) async throws(SystemError) {
    guard isWanted else { return }
    let began = Instant.now
    defer { noteDuration(since: began) }
    guard let threads = takePlace() else {
      defer { leavePlace() }
      return try call()
    }
    try await withTaskExecutorPreference(threads) { () async throws(SystemError) in try call() }
  }

  /// Of two concurrent samples one may be lost, which a mean can afford.
  func noteDuration(since began: Instant) {
    let (usual, taken) = (usualNanoseconds.load(ordering: .relaxed), Instant.now.nanoseconds - began.nanoseconds)
    usualNanoseconds.store(usual == 0 ? taken : usual + (taken - usual) / 8, ordering: .relaxed)
  }

  /// Nil if the sync may be done on this thread, or else where it is to be done.
  private func takePlace() -> IOExecutor? {
    if let threads, IOExecutor.current.isSingle { return threads }
    let isFirst = inPlaceCount.add(1, ordering: .relaxed).newValue <= Self.inPlaceMax
    guard let threads, !isFirst else { return nil }
    leavePlace()
    return threads
  }

  private func leavePlace() { inPlaceCount.subtract(1, ordering: .relaxed) }

  /// Takes note of a sync that has failed.
  func failed(_ error: SystemError) -> SystemError {
    failure.withLock { $0 = $0 ?? error }
    return error
  }
}
