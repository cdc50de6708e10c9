import KVCore
import Synchronization

/// The buckets that were seen a moment ago, so that not every write of an object has to ask its bucket's owners.
///
/// A lease runs from the start of the read that found the bucket, and the deletion of a bucket is answered only after a lease's
/// duration. By then no host has one, whether it can be reached or not.
final class BucketLeases: Sendable {
  private static let duration = Duration.milliseconds(100)
  /// A tenth longer, since the clocks of hosts differ in speed.
  static let deletionDelay = duration * 1.1
  private static let countMax = 1024

  private let ends = Mutex<[String: Instant]>([:])

  func covers(_ bucket: String, at now: Instant) -> Bool { ends.withLock { $0[bucket].map { now < $0 } ?? false } }

  func grant(_ bucket: String, askedAt start: Instant) {
    ends.withLock { ends in
      if ends.count >= Self.countMax { ends = [:] }
      ends[bucket] = start.advanced(by: Self.duration)
    }
  }
}
