import KVCore
import Synchronization

/// Short leases on the existence of buckets, so that not every write of an object has to query the owners of the
/// bucket's record.
///
/// A lease runs from the start of the read that found the bucket, and a bucket's deletion is acknowledged only after a
/// lease's duration. By then no host has a lease, whether or not it is reachable.
final class BucketLeases: Sendable {
  private static let duration = Duration.milliseconds(100)
  /// The wait before a deletion is acknowledged: 10 % longer than a lease, to allow for clock drift between hosts.
  static let deletionDelay = duration * 1.1
  private static let countMax = 1024

  private let expiryTimes = Mutex<[String: Instant]>([:])

  func covers(_ bucket: String, at now: Instant) -> Bool {
    expiryTimes.withLock { $0[bucket].map { now < $0 } ?? false }
  }

  func grant(_ bucket: String, askedAt start: Instant) {
    expiryTimes.withLock { ends in
      if ends.count >= Self.countMax { ends = [:] }
      ends[bucket] = start.advanced(by: Self.duration)
    }
  }
}
