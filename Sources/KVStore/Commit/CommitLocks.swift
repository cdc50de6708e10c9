import KVCore
import Synchronization

/// The locks under which a key's value is inspected and then replaced or removed, so that a condition still holds when
/// the change is made.
///
/// The keys are hashed onto a small number of locks. A lock is normally held for a few system calls that do not wait
/// for the disk. It is also held while waiting for a directory that a check has locked, and for the `KeyLog` when an
/// only copy is removed.
final class CommitLocks: Sendable {
  /// A mutex in a class, so that it can be stored in an array.
  private final class Lock: Sendable {
    let mutex = Mutex(())
  }

  private let locks = (0..<64).map { _ in Lock() }

  /// Waits until every lock that is held now has been released.
  func waitForCurrentHolders() { for lock in locks { lock.mutex.withLock { _ in } } }

  /// Runs `body` while holding the key's lock.
  func withLock<Result, Failure: Error>(
    for key: Key, _ body: () throws(Failure) -> Result
  ) throws(Failure) -> Result {
    let index = Int(UInt(bitPattern: key.hashValue) % UInt(locks.count))
    return try locks[index].mutex.withLock { _ throws(Failure) in try body() }
  }
}
