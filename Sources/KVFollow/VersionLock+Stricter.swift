import KVCore
import KVS3

extension VersionLock {
  /// Returns the parts of this lock that must be applied to a copy that has the lock `present`. A follower only ever
  /// extends a lock.
  package func parts(stricterThan present: VersionLock, at nowMilliseconds: Int64) -> [S3LockPart] {
    let (old, new) = (present.retention?.untilMilliseconds ?? 0, retention?.untilMilliseconds ?? 0)
    let isHardened = retention?.mode == .compliance && present.retention?.mode != .compliance
    let isSoftened = retention?.mode != .compliance && present.retention?.mode == .compliance && old > nowMilliseconds
    let isStricter = new > nowMilliseconds && !isSoftened && (new > old || new == old && isHardened)
    return (hasLegalHold && !present.hasLegalHold ? [.legalHold] : []) + (isStricter ? [.retention] : [])
  }
}
