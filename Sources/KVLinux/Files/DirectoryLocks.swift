import Glibc

/// Locks of a directory, which other processes see too.
extension Directory {
  private static let lockNapMicroseconds: UInt32 = 1000
  private static let lockNapsMax = 1000

  /// Takes a lock that ends with the process, or says that another process holds it (flock(2)).
  package func lock() throws(SystemError) -> Bool { try tryLock(LOCK_EX) }

  /// Runs a call while nothing else runs one under `withExclusiveLock` of the directory, in whatever process (flock(2)).
  ///
  /// Where something does, it is waited for, a second at most, or not at all; then nothing is called, and nil returned.
  package func withSharedLock<Result>(
    waiting: Bool, _ call: () throws(SystemError) -> Result
  ) throws(SystemError) -> Result? {
    try withLock(LOCK_SH, napsMax: waiting ? Self.lockNapsMax : 0, call)
  }

  /// Runs a call while nothing else runs one under a lock of the directory, in whatever process (flock(2)).
  ///
  /// Where something does, it is waited for, a second at most; then nothing is called, and nil returned.
  package func withExclusiveLock<Result>(_ call: () throws(SystemError) -> Result) throws(SystemError) -> Result? {
    try withLock(LOCK_EX, napsMax: Self.lockNapsMax, call)
  }

  private func withLock<Result>(
    _ operation: CInt, napsMax: Int, _ call: () throws(SystemError) -> Result
  ) throws(SystemError) -> Result? {
    var naps = 0
    while try !tryLock(operation) {
      guard naps < napsMax else { return nil }
      usleep(Self.lockNapMicroseconds)
      naps += 1
    }
    // Unlocking has no reason to fail, and closing the directory would do it too.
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
