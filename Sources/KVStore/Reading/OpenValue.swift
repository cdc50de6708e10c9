import KVCore
import KVLinux
import Synchronization

/// A small, recently read value whose file is kept open, so that further reads need no path lookup.
package final class OpenValue: Sendable {
  package let value: StoredValue
  private let preparedStorage = AtomicLazyReference<PreparedValue>()
  /// When the file was last found unchanged, on the monotonic clock; 0 if it has not been checked since it was cached.
  private let validatedAtNanoseconds = Atomic<Int64>(0)

  init(_ value: consuming StoredValue) { self.value = value }

  /// The value's prepared response data, which is created on first use.
  package var prepared: PreparedValue {
    preparedStorage.load() ?? preparedStorage.storeIfNil(PreparedValue(value))
  }

  /// Returns whether the file is unchanged. Overwriting or deleting a value unlinks its file, and any other change
  /// advances its change time. fstat(2) shows both without disk I/O. After a successful check, further checks are
  /// skipped for the duration `trust`.
  func isCurrent(trust: Duration) -> Bool {
    let now = Instant.now
    let seenAtNanoseconds = validatedAtNanoseconds.load(ordering: .relaxed)
    if seenAtNanoseconds > 0, now.since(Instant(nanoseconds: seenAtNanoseconds)) < trust { return true }
    guard (try? value.file.status()) == value.status else { return false }
    self.validatedAtNanoseconds.store(now.nanoseconds, ordering: .relaxed)
    return true
  }
}

/// The prepared head and bytes for responses about a frequently read value. Without this and the skipped checks in
/// `OpenValue.isCurrent`, small GETs are a third slower.
package final class PreparedValue: Sendable {
  private static let bytesMax = 4096

  package let head: ValueHead
  /// The whole value; nil if it is larger than `bytesMax` or was not in the page cache.
  private let bytes: [UInt8]?

  fileprivate init(_ value: borrowing StoredValue) {
    var head = value.head
    head.cacheHeaderFields(now: .now)
    self.head = head
    bytes = head.byteCount <= Self.bytesMax ? value.cachedBytes(0..<head.byteCount) : nil
  }

  /// Returns the bytes at `offsets`, or nil if the value is not held in memory.
  package func bytes(_ offsets: Range<Int>) -> [UInt8]? {
    bytes.map { offsets.count == $0.count ? $0 : Array($0[offsets]) }
  }
}
