import Glibc

/// Advisory locks on a directory, which also exclude other processes.
extension Directory {
  private static let lockRetryDelayMicroseconds: UInt32 = 1000
  private static let lockRetriesMax = 1000

  /// Takes an exclusive lock, held until the directory is closed or the process exits (flock(2)). Returns false if
  /// another process holds the lock.
  package func lock() throws(SystemError) -> Bool { try tryLock(LOCK_EX) }

  /// Runs `call` under a shared lock, which excludes `withExclusiveLock` on this directory in any process (flock(2)).
  ///
  /// With `waiting`, waits up to one second for the lock. If the lock is not acquired, returns nil without running
  /// `call`.
  package func withSharedLock<Result>(
    waiting: Bool, _ call: () throws(SystemError) -> Result
  ) throws(SystemError) -> Result? {
    try withLock(LOCK_SH, napsMax: waiting ? Self.lockRetriesMax : 0, call)
  }

  /// Runs `call` under an exclusive lock, which excludes all other locks on this directory in any process (flock(2)).
  ///
  /// Waits up to one second for the lock. If the lock is not acquired, returns nil without running `call`.
  package func withExclusiveLock<Result>(_ call: () throws(SystemError) -> Result) throws(SystemError) -> Result? {
    try withLock(LOCK_EX, napsMax: Self.lockRetriesMax, call)
  }

  private func withLock<Result>(
    _ operation: CInt, napsMax: Int, _ call: () throws(SystemError) -> Result
  ) throws(SystemError) -> Result? {
    var naps = 0
    while try !tryLock(operation) {
      guard naps < napsMax else { return nil }
      usleep(Self.lockRetryDelayMicroseconds)
      naps += 1
    }
    // Unlocking is not expected to fail, and closing the directory would release the lock anyway.
    defer { flock(descriptor.number, LOCK_UN) }
    return try call()
  }

  private func tryLock(_ operation: CInt) throws(SystemError) -> Bool {
    do throws(SystemError) {
      _ = try systemCall("flock") { flock(descriptor.number, operation | LOCK_NB) }
      return true
    } catch  where error.code == EWOULDBLOCK {
      return false
    }
  }
}
